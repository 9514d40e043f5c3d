package gateway

import (
	"slices"

	"grapevine/gateway/auth/jwtauth"
	"grapevine/gateway/auth/login"
	"grapevine/gateway/exchange"
	"grapevine/gateway/spec"
	"grapevine/internal/base/userinput"
)

// This file connects browser logins (package login) to routes. On a route with auth.login, a user logs in at an OpenID Connect provider,
// and the browser then keeps an encrypted session in cookies. Routes without a login remove these cookies from their requests.

// loginFeature returns the hooks that pass each table's providers to the sessions. It must be called after tokensFeature, whose state it
// uses.
func (g *Gateway) loginFeature() feature {
	g.logins = login.New(&g.keys, g.refreshKeys, g.tokens, g.logger)
	g.logins.UseRevocations(&g.revoked)
	g.logins.UseClock(g.options.Now)
	return feature{
		begin: func(c *compiler) { c.hasLogins = len(c.logins()) > 0 || c.hasInvalidAuth() },
		install: func(t *Table) {
			if !t.hasInvalidAuth() { // otherwise the previous providers stay in use, so that backends still don't get the session cookies
				g.logins.Use(t.logins())
			}
		},
	}
}

// SetSessionKeys replaces the keys that encrypt the sessions of browsers. The first key encrypts, and all keys
// decrypt. Gateways with the same keys accept each other's sessions. Until SetSessionKeys is called, a gateway uses
// a random key, and all sessions end with the process.
func (g *Gateway) SetSessionKeys(keys [][32]byte) { g.logins.SetKeys(keys) }

// Sessions returns the sessions of browsers, so that a node can connect them to its cluster.
func (g *Gateway) Sessions() *login.Sessions { return g.logins }

// logins returns the providers that browsers can use to log in.
func (t *Table) logins() (list []login.Provider) {
	auth := t.plan.Settings.Auth
	if auth == nil {
		return nil
	}
	providers := t.providers()
	for name, s := range auth.Providers {
		if s.Login != nil {
			settings := s.Login.WithDefaults(name)
			settings.Claims = t.sessionClaims(s)
			list = append(list, login.Provider{
				Name: string(name), Issuer: providers[string(name)], Login: settings, ImpliedScopes: &s.ImpliedScopes,
				Secret: userinput.SecretText(t.plan.Material(spec.TLSRef(s.Login.ClientSecret))),
			})
		}
	}
	return list
}

// sessionClaims returns the names of the claims that a provider's sessions keep, or nil if they keep all. To the configured claims it
// adds the claims for the caller's plan and tenant. Without these, a caller would get another plan, or the tenant that the URL names.
func (t *Table) sessionClaims(p *spec.Provider) []string {
	if len(p.Login.Claims) == 0 || t.plan.Settings.TenancyBroken {
		return nil
	}
	claims := slices.Clip(p.Login.Claims)
	if p.Plans != nil {
		claims = append(claims, p.Plans.Claim)
	}
	if t.tenancy != nil {
		claims = append(claims, t.tenancy.Claim())
	}
	return claims
}

// hasInvalidAuth reports whether gateway/config/auth has a fault. Its providers are then unknown.
func (t *Table) hasInvalidAuth() bool {
	return t.plan.Settings.Auth == nil && t.plan.Results.Get(authKey) != nil
}

// login returns the step that checks the sessions of browsers, or the zero Step if the route uses no login.
func (c *compiler) login(s *spec.Route, rule *jwtauth.Rule) exchange.Step {
	if !usesLogin(s) || rule == nil {
		return exchange.Step{}
	}
	if s.Auth.ForwardAccessToken {
		return c.gateway.logins.ForwardingStep(rule.Provider, rule.Mode != spec.ModeRequired)
	}
	return c.gateway.logins.Step(rule.Provider, rule.Mode != spec.ModeRequired)
}

// forwardAuthorization returns whether a route forwards the header Authorization, or nil if the default applies. Unless the route sets
// forwardAuthorization itself, a login with forwardAccessToken turns it on.
func forwardAuthorization(s *spec.Route) *bool {
	if s.ForwardAuthorization == nil && usesLogin(s) && s.Auth.ForwardAccessToken {
		return &s.Auth.ForwardAccessToken
	}
	return s.ForwardAuthorization
}

// stripSessions returns the step that removes session cookies from the requests of a route without logins. If
// there are no logins at all, it returns the zero Step.
func (c *compiler) stripSessions(s *spec.Route) exchange.Step {
	if usesLogin(s) || !c.hasLogins {
		return exchange.Step{}
	}
	return c.gateway.logins.Strip()
}

// loginCookies returns the step that sets session cookies.
func loginCookies(s *spec.Route) exchange.Step {
	if !usesLogin(s) {
		return exchange.Step{}
	}
	return exchange.Step{Name: "login cookies", Response: login.AddCookies}
}

func usesLogin(s *spec.Route) bool { return s.Auth != nil && s.Auth.Login }
