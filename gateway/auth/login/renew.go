package login

import (
	"context"
	"errors"
	"time"

	"golang.org/x/oauth2"

	"grapevine/gateway/auth/keyset"
	"grapevine/gateway/exchange"
)

const (
	// minRetry and maxRetry limit the time between two attempts to renew a session during an outage.
	minRetry, maxRetry = 2 * time.Second, 30 * time.Second
	// renewalTimeout limits a renewal. It is much longer than requests wait, because a late response may contain the only
	// refresh token that is still valid.
	renewalTimeout = time.Minute
	// hungWait is how long a request waits for a renewal if the previous one took longer than requestTimeout.
	hungWait = time.Second
	// doubtTime is how long a session continues after a rejection, if another node may have used its refresh token.
	doubtTime = time.Minute
)

// renew returns the newest state of a session whose renewal is due. access is true if the request needs the access token.
func (s *Sessions) renew(ctx context.Context, p *provider, old *session, access bool) outcome {
	key := p.key(old)
	known := s.renewals.newest(key, old)
	if known.ended || !p.due(known.session, access, s.now()) {
		return known
	}
	exchange.WillBlock(ctx)
	o, alone := s.renewInCluster(ctx, p, known.session, access)
	if !o.ended || alone {
		s.renewals.learn(key, o)
	} else if now := s.now(); now.Unix() < old.Confirmed && now.Before(time.Unix(old.Renew, 0).Add(doubtTime)) {
		s.renewals.forget(key)
		return outcome{session: old} // the browser may be getting a new cookie from the other node
	}
	return o
}

// renewHere renews a session on this node, once for all requests.
func (s *Sessions) renewHere(ctx context.Context, p *provider, old *session, access bool) outcome {
	known, running := s.renewals.start(p.key(old), old, func(each *session) bool { return p.due(each, access, s.now()) }, func(newest *session) outcome {
		return s.refresh(p, newest, access)
	})
	if running == nil {
		return known
	}
	wait := requestTimeout
	if p.hung.Load() {
		wait = hungWait
	}
	select {
	case <-running.done:
		return running.result
	case <-time.After(wait):
		p.hung.Store(true)
	case <-ctx.Done():
	}
	return known
}

// refresh asks the provider for new tokens.
func (s *Sessions) refresh(p *provider, old *session, access bool) outcome {
	ctx, cancel := context.WithTimeout(context.WithValue(context.Background(), oauth2.HTTPClient, p.http), renewalTimeout)
	defer cancel()
	next, began := *old, time.Now()
	next.KeepsAccess = old.KeepsAccess || access
	err := s.update(ctx, p, &next)
	p.hung.Store(time.Since(began) >= requestTimeout)
	now := s.now()
	if next.Failing == 0 || next.Failing > now.Unix() {
		next.Failing = now.Unix()
	}
	failing := now.Sub(time.Unix(next.Failing, 0))
	switch {
	case err == nil:
		next.Failing = 0
	case is[rejection](err):
		s.logger.Info("the provider has ended a session", "provider", p.Name, "code", codeOf(err), "err", describe(err))
		return outcome{session: &next, ended: true}
	case failing >= time.Duration(p.OutageGrace):
		return outcome{session: &next, ended: true}
	default:
		if last := p.warned.Load(); now.Sub(time.Unix(last, 0)) >= maxRetry && p.warned.CompareAndSwap(last, now.Unix()) {
			s.logger.Warn("sessions can't be renewed", "provider", p.Name, "code", codeOf(err), "err", describe(err))
		}
		next.Renew = now.Add(min(max(failing, minRetry), maxRetry)).Unix()
	}
	return outcome{session: &next}
}

// rejection is an error with which the provider ends one session. All other errors are outages.
type rejection struct{ error }

func (r rejection) Unwrap() error { return r.error }

// invalidIDToken is the error for a renewal whose claims can't be trusted.
type invalidIDToken struct{ error }

// update gives a session new tokens and claims. It may have new tokens in spite of an error.
func (s *Sessions) update(ctx context.Context, p *provider, next *session) error {
	document := s.endpoints(ctx, p)
	if document == nil {
		return errors.New("the provider's token endpoint is not known, or the gateway has no access to its client secret")
	}
	token, err := p.tokens(document, func(c *oauth2.Config) (*oauth2.Token, error) {
		return c.TokenSource(ctx, &oauth2.Token{RefreshToken: next.Refresh}).Token()
	})
	if err != nil {
		if p.rejectsGrant(ctx, document, next, err) {
			return rejection{err}
		}
		return err
	}
	identity, err := s.identify(ctx, p, token)
	next.Round++
	p.setTokens(next, token, identity, s.now()) // also after an error, so that the new refresh token is not lost
	if err != nil {
		return invalidIDToken{err}
	}
	if identity != nil && identity.Subject != next.identity.Subject {
		return rejection{errors.New("the new ID token is for another user")}
	}
	return s.setClaims(ctx, p, document, next, token, identity)
}

// rejectsGrant reports whether an error of the token endpoint is about the refresh token or its user. Providers don't
// agree on the code for that: Dex uses invalid_request, Auth0 unauthorized, and others send none. The same responses can
// be about the gateway's secret or the whole provider, or come from a proxy. Then a request with a code gets them too.
func (p *provider) rejectsGrant(ctx context.Context, d *keyset.Document, s *session, err error) bool {
	refused, ok := errors.AsType[*oauth2.RetrieveError](err)
	if !ok || refused.ErrorCode == "invalid_grant" {
		return ok
	}
	if !isRefusal(err) {
		return false
	}
	tried := p.tryClient(ctx, d, s.Origin) // it also finds the right place for the secret
	other, _ := errors.AsType[*oauth2.RetrieveError](tried)
	differs := isRefusal(tried) && !refusesClient(tried) && other.ErrorCode != "" &&
		(other.ErrorCode != refused.ErrorCode || other.ErrorDescription != refused.ErrorDescription)
	return refused.ErrorCode != "invalid_client" && (provesClient(tried) || differs)
}
