// Package accessrule describes what a route demands of its requests, and what is lost when another route gets them. The proxy, the
// check of API tokens and the review of changes all call Lost. They differ only in the losses that they count.
package accessrule

import (
	"slices"
	"strings"

	"grapevine/gateway/auth/jwtauth"
	"grapevine/gateway/spec"
)

// Set is what a request must prove to its route, and to the requirements that With has added. Copies are independent.
type Set struct {
	// Route has the route's own fields. It is required.
	Route *spec.Route
	// Tokens is the route's rule for tokens, which may come from a provider or an announcement. It may be nil.
	Tokens *jwtauth.Rule
	// Tenant is set if requests need a tenant.
	Tenant bool
	// Restricted is set for a configured route that restricts access, and Invalid for a route without a valid version.
	Restricted, Invalid bool
	// Refused is set if the request is refused whatever it proves, for example because the route Closes its paths.
	Refused bool

	requirements []*spec.Requirement
}

// None returns the demands of an open route.
func None() Set { return Set{Route: &open} }

var open spec.Route

// Closes reports whether a route exists to refuse its requests. A 404 for all paths is only a default response.
func Closes(r *spec.Route) bool {
	if r.Respond == nil {
		return false
	}
	status := r.Respond.Status
	hides := status == 404 && r.NamesPaths()
	return status == 401 || status == 403 || hides
}

// With adds the demands of a requirement that the route can meet.
func (s Set) With(r *spec.Requirement) Set {
	s.requirements = append(slices.Clip(s.requirements), r)
	return s
}

// Private reports whether no request is admitted on a default listener.
func (s Set) Private() bool {
	return !s.Route.OnDefaultListener() || slices.ContainsFunc(s.requirements, func(r *spec.Requirement) bool {
		return r.Listeners != nil && !slices.ContainsFunc(r.Listeners, spec.ListenerName.IsDefault)
	})
}

// Checks returns a new route with only the fields that refuse a request which the route has got. Its token is always spelled
// as auth. A new field that restricts access is included by its tag.
func (s Set) Checks() *spec.Route {
	checks := open.WithRestrictionsOf(s.Route)
	checks.Clients, checks.Listeners = nil, nil
	checks.ActiveFrom, checks.ActiveUntil = spec.Time{}, spec.Time{}
	checks.ForwardAuthorization, checks.PathPolicy = nil, nil
	checks.RequireTenant = nil // Set.Tenant records this demand
	checks.RequireAuth, checks.Auth = false, nil
	if token := s.token(); token.Mode == spec.ModeRequired {
		checks.Auth = &spec.RouteAuth{Provider: spec.Name(token.Provider), Claims: token.Claims, RequireProof: token.RequireProof}
	}
	return checks
}

// token returns the zero Rule if a request needs no token.
func (s Set) token() (rule jwtauth.Rule) {
	if s.Tokens == nil {
		return rule
	}
	if s.Tokens.Mode == spec.ModeRequired {
		rule = *s.Tokens
	}
	for _, r := range s.requirements {
		if needsToken(r) {
			rule.Provider, rule.Mode = s.Tokens.Provider, spec.ModeRequired
			rule.Claims = slices.Concat(rule.Claims, r.Claims)
			rule.RequireProof = rule.RequireProof || r.RequireProof
		}
	}
	return rule
}

func needsToken(r *spec.Requirement) bool {
	isOther := func(way spec.Authenticator) bool { return !strings.HasPrefix(string(way), "provider:") }
	onlyProviders := r.AuthenticatedBy != nil && !slices.ContainsFunc(r.AuthenticatedBy, isOther)
	return onlyProviders || r.RequireProof || r.Claims != nil
}

// networks returns lists that must all contain the client's address.
func (s Set) networks() (lists [][]spec.CIDR) {
	if s.Route.IPAllowList != nil {
		lists = append(lists, s.Route.IPAllowList)
	}
	for _, r := range s.requirements {
		if r.IPAllowList != nil {
			lists = append(lists, r.IPAllowList)
		}
	}
	return lists
}

// authenticators returns lists that must each contain one that has authenticated the caller.
func (s Set) authenticators() (lists [][]spec.Authenticator) {
	add := func(name string) { lists = append(lists, []spec.Authenticator{spec.Authenticator(name)}) }
	if token := s.token(); token.Mode == spec.ModeRequired {
		add("provider:" + token.Provider)
	}
	if c := s.Route.Credentials; c != nil && c.Users == "" {
		add("consumer:*")
	}
	if auth := s.Route.ForwardAuth; auth != nil {
		add("forwardAuth:" + string(auth.URL) + string(auth.Cluster) + string(auth.Path))
	}
	for _, r := range s.requirements {
		if r.AuthenticatedBy != nil {
			lists = append(lists, r.AuthenticatedBy)
		}
	}
	return lists
}
