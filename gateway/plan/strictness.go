package plan

import (
	"grapevine/gateway/auth/accessrule"
	"grapevine/gateway/auth/jwtauth"
	"grapevine/gateway/spec"
)

// Demands returns what a route demands of its requests, without requirements. nil stands for a route without restrictions.
func (p *Plan) Demands(r *Route) accessrule.Set {
	d := accessrule.None()
	if r != nil {
		d = accessrule.Set{Route: r.Spec, Tokens: r.Tokens, Restricted: r.Restricted, Invalid: r.Invalid, Refused: accessrule.Closes(r.Spec)}
	}
	d.Tenant = p.NeedsTenant(d.Route)
	return d
}

// bypasses reports whether r must not get requests of another route.
func (p *Plan) bypasses(r, other *Route) bool {
	// A route for all requests only sets the restrictions that more specific routes need.
	if other.Restricted && isSpecific(other.Spec) {
		return true
	}
	return accessrule.Lost(p.Demands(other), p.Demands(r), accessrule.ForAPITokens) != 0
}

// isSpecific reports whether a route names hosts or paths.
func isSpecific(r *spec.Route) bool {
	return len(r.Hosts) > 0 || r.NamesPaths()
}

// MoreOpen reports whether r may admit a request that another route rejects, if the conditions of both are met. If r is
// nil, it stands for a route without restrictions.
func (p *Plan) MoreOpen(r, other *Route) bool {
	return accessrule.Lost(p.Demands(other), p.Demands(r), accessrule.ForProxy) != 0
}

// requires reports whether the route rejects all callers without the token that a rule requires. rule may be nil.
func (r *Route) requires(rule *jwtauth.Rule) bool {
	wanted := accessrule.Set{Route: r.Spec, Tokens: rule}
	own := accessrule.Set{Route: r.Spec, Tokens: r.Tokens}
	return accessrule.Lost(wanted, own, accessrule.WholeToken) == 0
}

// NeedsTenant reports whether a route refuses requests without a tenant.
func (p *Plan) NeedsTenant(r *spec.Route) bool {
	if r.RequireTenant != nil {
		return *r.RequireTenant
	}
	return p.Settings.Tenancy != nil && p.Settings.Tenancy.Required
}
