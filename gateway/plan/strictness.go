package plan

import (
	"reflect"
	"slices"

	"grapevine/gateway/spec"
	"grapevine/gateway/tokens"
)

// bypasses reports whether r must not get requests of another route.
func (p *Plan) bypasses(r, other *Route) bool {
	if p.asksLess(r, other) {
		return true
	}
	if !other.Restricted {
		return false
	}
	// A route for all requests only sets the restrictions that more specific routes need.
	if other.Blocked || isSpecific(other.Spec) {
		return true
	}
	return !checksAsMuch(r.Spec, *other.Spec)
}

// isSpecific reports whether a route names hosts or paths.
func isSpecific(r *spec.Route) bool {
	return len(r.Hosts) > 0 || r.PathRegex != "" || r.Path.Template().Literals() > 0
}

// MoreOpen reports whether r may admit a request that another route rejects, if the conditions of both hold. If r is
// nil, it stands for a route without restrictions.
func (p *Plan) MoreOpen(r, other *Route) bool {
	if r == nil {
		r = &Route{Spec: &spec.Route{}}
	}
	if p.asksLess(r, other) || (other.Restricted && other.Blocked) {
		return true
	}
	if other.Spec.RejectsAll() && !r.Spec.RejectsAll() {
		return true
	}
	wanted := *other.Spec
	wanted.Clients, wanted.Listeners = r.Spec.Clients, r.Spec.Listeners
	return other.Restricted && !checksAsMuch(r.Spec, wanted)
}

// asksLess reports whether r does without a token or a tenant that another route needs. Sections can require both.
func (p *Plan) asksLess(r, other *Route) bool {
	return !r.requires(other.Tokens) || (p.NeedsTenant(other.Spec) && !p.NeedsTenant(r.Spec))
}

// checksAsMuch is like spec.AsStrict, but ignores which requests the routes select.
func checksAsMuch(s *spec.Route, wanted spec.Route) bool {
	wanted.ActiveFrom = s.ActiveFrom
	wanted.ActiveUntil = s.ActiveUntil
	wanted.ExactPath = s.ExactPath
	wanted.Path = s.Path
	wanted.PathRegex = s.PathRegex
	wanted.Order = s.Order
	wanted.CaseInsensitive = s.CaseInsensitive
	wanted.CORS = s.CORS
	wanted.Hosts = s.Hosts
	wanted.Methods = s.Methods
	wanted.Headers = s.Headers
	wanted.Query = s.Query
	return spec.AsStrict(s, &wanted)
}

// requires reports whether the route rejects all callers without the token that a rule requires. rule may be nil.
func (r *Route) requires(rule *tokens.Rule) bool {
	if rule == nil || rule.Mode != spec.ModeRequired {
		return true
	}
	return r.Tokens != nil && r.Tokens.Mode == spec.ModeRequired && r.Tokens.Provider == rule.Provider && hasClaims(r.Tokens, rule.Claims) &&
		(r.Tokens.RequireProof || !rule.RequireProof)
}

func hasClaims(rule *tokens.Rule, claims []spec.Claim) bool {
	return !slices.ContainsFunc(claims, func(needed spec.Claim) bool {
		return !slices.ContainsFunc(rule.Claims, func(claim spec.Claim) bool { return reflect.DeepEqual(claim, needed) })
	})
}

// NeedsTenant reports whether a route refuses requests without a tenant.
func (p *Plan) NeedsTenant(r *spec.Route) bool {
	if r.RequireTenant != nil {
		return *r.RequireTenant
	}
	return p.Settings.Tenancy != nil && p.Settings.Tenancy.Required
}
