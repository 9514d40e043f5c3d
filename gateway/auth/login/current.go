package login

import (
	"cmp"
	"time"

	"grapevine/gateway/exchange"
)

// current returns the valid session of a request, or nil. It renews the session if that is due. access is true if the
// request needs the access token.
func (s *Sessions) current(x *exchange.Exchange, p *provider, had cookies, access bool) *session {
	found, first := s.open(p, p.session(&x.Request, had))
	now := s.now()
	switch {
	case found == nil || !now.Before(p.ends(found)):
		return nil
	case isLoggedOut(found, had), !found.began().After(s.revoked.SessionsUntil(p.Name, found.identity.Subject, found.SID)):
		p.deleteParts(x, 0, had)
		return nil
	case x.DryRun != nil:
		return found
	}
	next := found
	if found.Refresh != "" && p.due(found, access, now) {
		old := *found
		old.Origin = cmp.Or(old.Origin, origin(&x.Request)) // the cookies of earlier releases have none
		renewed := s.renew(x.Context(), p, &old, access)
		if next = renewed.session; renewed.ended {
			p.deleteParts(x, 0, had)
			return nil
		}
	}
	if access && next.Refresh == "" && !next.hasAccess(now) { // only a new login gets one
		p.deleteParts(x, 0, had)
		return nil
	}
	// Without first, the cookie has a key that will be removed.
	changed, used := next.Round != found.Round || next.Renew != found.Renew, !first || now.Sub(time.Unix(found.Seen, 0)) >= p.seenEvery()
	if changed && !s.write(x, p, next.seen(now), had) || !changed && used {
		s.write(x, p, found.seen(now), had)
	}
	return next
}

// write sets the cookies of a session. It returns false if the session is too large.
func (s *Sessions) write(x *exchange.Exchange, p *provider, session *session, had cookies) bool {
	text, err := session.encode()
	if err == nil && p.setSession(x, s.box.seal(p.purpose+purposeSession, text), p.ends(session).Sub(s.now()), had) {
		return true
	}
	s.logger.Warn("session is too large for cookies: choose the claims to keep", "provider", p.Name, "bytes", len(text), x.LogIDs())
	return false
}

// forwardAccess puts the session's access token into the request. It refuses the request if the token has expired
// because the provider is down.
func forwardAccess(x *exchange.Exchange, s *session, now time.Time) bool {
	switch {
	case x.DryRun != nil:
		x.DryRun.Note("the backend gets the session's access token")
	case !s.hasAccess(now):
		return unavailable(x, "The provider can't renew the access token at the moment.")
	default:
		x.Request.Fields.Set("Authorization", x.Keep(append(append(x.Scratch(), "Bearer "...), s.Access...)))
	}
	return true
}
