package login

import (
	"bytes"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"golang.org/x/oauth2"

	"grapevine/gateway/errcode"
	"grapevine/gateway/exchange"
)

// The hint is the ID token, with which the provider logs out the right user without asking. Browsers send it only to the
// logout path.

func (p *provider) hintName(r *exchange.Request) string {
	if r.Scheme == "https" { // hostPrefix would need the path /
		return securePrefix + string(p.Cookie) + ".hint"
	}
	return string(p.Cookie) + ".hint"
}

// keepHint sets the cookie with the hint. If the token is too large, the provider asks the user.
func (s *Sessions) keepHint(x *exchange.Exchange, p *provider, token *oauth2.Token) {
	id, _ := token.Extra("id_token").(string)
	if value := s.box.seal(p.purpose+purposeHint, []byte(id)); len(value) <= partSize {
		p.setAt(x, string(p.LogoutPath), p.hintName(&x.Request), value, time.Duration(p.Lifetime))
	}
}

// endedSuffix names the cookie with the id of the session that the user has logged out of. A request that was in progress
// during the logout can set the session's cookie again.
const endedSuffix = ".ended"

// isLoggedOut reports whether the browser has logged out of a session.
func isLoggedOut(s *session, had cookies) bool {
	return slices.ContainsFunc(had, func(c cookie) bool { return string(c.value) == s.ID && bytes.HasSuffix(c.name, []byte(endedSuffix)) })
}

// logOut ends the session, and sends the browser to the provider's logout page, if there is one.
func (s *Sessions) logOut(x *exchange.Exchange, p *provider) {
	if !allow(x, http.MethodGet, http.MethodPost) {
		return
	}
	if !isOwnRequest(&x.Request) || x.Request.Method == http.MethodGet && !isPageView(&x.Request) {
		x.Fail(errcode.LogoutRefused.Problem("To log out, open a link or send a form on a page of this host."))
		return
	}
	had := s.settings.Load().take(x)
	if ended, _ := s.open(p, p.session(&x.Request, had)); ended != nil {
		p.set(x, p.cookieName(&x.Request)+endedSuffix, ended.ID, ended.identity.Expires.Sub(s.now()))
	}
	p.deleteParts(x, 0, had)
	p.dropAttempts(x, had, 0)
	after := origin(&x.Request) + string(p.AfterLogout)
	hint := had.get(p.hintName(&x.Request))
	if hint != nil {
		p.setAt(x, string(p.LogoutPath), p.hintName(&x.Request), "", 0)
	}
	document := s.documents.Get(p.Name, p.Issuer.Authority)
	if document == nil || document.EndSessionEndpoint == "" {
		redirect(x, after)
		return
	}
	query := url.Values{"client_id": {p.ClientID}, "post_logout_redirect_uri": {after}}
	if id, _ := s.box.open(p.purpose+purposeHint, hint); id != nil {
		query.Set("id_token_hint", string(id))
	}
	separator := "?"
	if strings.Contains(document.EndSessionEndpoint, "?") {
		separator = "&"
	}
	redirect(x, document.EndSessionEndpoint+separator+query.Encode())
}

// isOwnRequest reports whether a request comes from a page of the same host, or from the user directly. Otherwise any
// site could log out its visitors.
func isOwnRequest(r *exchange.Request) bool {
	if site := r.Fields.Get("Sec-Fetch-Site"); site != nil {
		return string(site) == "same-origin" || string(site) == "none"
	}
	from := r.Fields.Get("Origin")
	if from == nil {
		from = r.Fields.Get("Referer")
	}
	rest, ok := strings.CutPrefix(string(from), origin(r))
	return ok && (rest == "" || rest[0] == '/')
}
