package plan

import (
	"cmp"
	"slices"
	"strings"

	"grapevine/gateway/auth/jwtauth"
	"grapevine/gateway/spec"
	"grapevine/internal/base/xslices"
)

// This file sorts the checks of a route into kinds. Checks of different kinds add up. Within a kind, the check of an inner route
// replaces that of an outer one.

// Kinds is a set of kinds of checks.
type Kinds uint8

const (
	// Who asks who the caller is.
	Who Kinds = 1 << iota
	// Where asks where the caller comes from.
	Where
	// ClientCertificate and CustomSteps are kinds of their own, so that a key never replaces them.
	ClientCertificate
	CustomSteps

	allKinds = Who | Where | ClientCertificate | CustomSteps
)

// Check is a field of a route that turns strangers away. Filters, such as httpsOnly and ipDenyList, are none.
type Check struct {
	Field string
	Kind  Kinds
	isSet func(*spec.Route) bool
}

var checks = []Check{
	{"credentials", Who, func(s *spec.Route) bool { return s.Credentials != nil }},
	{"forwardAuth", Who, func(s *spec.Route) bool { return s.ForwardAuth != nil }},
	{"requireAuth", Who, func(s *spec.Route) bool { return s.RequireAuth }},
	{"auth", Who, func(s *spec.Route) bool { return s.Auth != nil && s.NeedsToken() }},
	{"respond", Who, (*spec.Route).RejectsAll},
	{"ipAllowList", Where, func(s *spec.Route) bool { return len(s.IPAllowList) > 0 }},
	// Beside a redirect or a fixed response, the field only says who gets that answer.
	{"clients", Where, func(s *spec.Route) bool { return len(s.Clients) > 0 && s.Redirect == nil && s.Respond == nil }},
	{"clientCertificate", ClientCertificate, func(s *spec.Route) bool {
		return s.ClientCertificate != nil && cmp.Or(s.ClientCertificate.Mode, "required") == "required"
	}},
	{"steps", CustomSteps, func(s *spec.Route) bool { return len(s.Steps) > 0 }},
}

// Checks returns the checks in the route's own fields.
func (r *Route) Checks() []Check {
	return xslices.Without(checks, func(c Check) bool { return !c.isSet(r.Spec) })
}

// Kinds returns the kinds of the route's Checks. If one of its access rules is unreadable, it may have had any.
func (r *Route) Kinds() (kinds Kinds) {
	if concernsAccess(r.parts().faults) {
		return allKinds
	}
	for i := range checks {
		if checks[i].isSet(r.Spec) {
			kinds |= checks[i].Kind
		}
	}
	return kinds
}

// HasCheck reports whether the route has a check of any kind.
func (r *Route) HasCheck() bool { return r.Kinds() != 0 }

// IsPublic reports whether an operator has made the route an exception to the checks around it.
func (r *Route) IsPublic() bool {
	s := r.Spec
	hasOptionalToken := s.Auth != nil && s.Auth.Mode == spec.ModeOptional
	return r.Layer != LayerAnnounced && (s.AllowAnonymous || hasOptionalToken || r.servesChallenges())
}

// servesChallenges reports whether a configured route is for the challenges of ACME. A check there would be noticed only months
// later, when a certificate can't be renewed.
func (r *Route) servesChallenges() bool {
	return r.Layer != LayerAnnounced && strings.HasPrefix(string(r.Spec.Path), "/.well-known/acme-challenge/")
}

// Without returns a copy of a route without its checks of some kinds, or r itself if kinds is empty.
func (r *Route) Without(kinds Kinds) *Route {
	if kinds == 0 {
		return r
	}
	rest, s := new(*r), new(*r.Spec)
	rest.Spec = s
	if kinds&Who != 0 {
		s.Credentials, s.ForwardAuth, s.Auth, s.RequireAuth, s.Respond = nil, nil, nil, false, nil
		rest.Auth, rest.Tokens = nil, nil
	}
	if kinds&Where != 0 {
		s.IPAllowList, s.Clients = nil, nil
	}
	if kinds&ClientCertificate != 0 {
		s.ClientCertificate = nil
	}
	if kinds&CustomSteps != 0 {
		s.Steps = nil
		rest.Steps = xslices.Without(r.Steps, func(step Step) bool { return !step.Factory.NoAccessControl })
	}
	return rest
}

// HasAnnouncedTokens reports whether the instances behind a route require a token, for all requests or for some endpoints.
func (p *Plan) HasAnnouncedTokens(r *Route) bool { return p.announcedTokens(r).Mode != spec.ModeOff }

// announcedTokens returns the rule that the instances behind a route need, without a provider.
func (p *Plan) announcedTokens(r *Route) jwtauth.Rule {
	rule := r.requiredBy(p.ClustersOf(r))
	if rule.Mode == spec.ModeOff && slices.ContainsFunc(r.Forwards(), (*ClusterRef).ProtectsEndpoints) {
		rule.Mode = spec.ModeOptional
	}
	return rule
}

// Serving is like Without for the route that forwards a request. The copy still requires the tokens that its instances announce, also
// if the route's own token has stood in for them.
func (p *Plan) Serving(r *Route, without Kinds) *Route {
	rest := r.Without(without)
	if without&Who == 0 || r.Tokens == nil {
		return rest
	}
	if rule := p.announcedTokens(r); rule.Mode != spec.ModeOff {
		rule.Provider = cmp.Or(string(p.Settings.Auth.Default()), r.Tokens.Provider)
		rest.Tokens, rest.defaultTokens = &rule, false
	}
	return rest
}
