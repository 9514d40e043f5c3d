package plan

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"grapevine/gateway/routing"
	"grapevine/gateway/spec"
	"grapevine/gateway/tokens"
)

// Intrusions is Writer.Intrusions for a writer without hosts and paths.
func Intrusions(before, after *Plan, owns func(key string) bool) spec.Faults {
	return Writer{Owns: owns}.Intrusions(before, after)
}

// Intrusions returns a fault for each route or tenant that w writes, and that takes requests from a restricted
// route or a tenant of someone else. A route that already takes such
// requests can still be changed, unless it then selects other requests or admits more. A cluster that receives a
// secret of someone else is a fault too.
func (w Writer) Intrusions(before, after *Plan) (faults spec.Faults) {
	owns := w.Owns
	var others []*routing.Rule
	for c := range after.Since(before) {
		if !owns(c.Key) {
			continue
		}
		if problem := cmp.Or(after.foreignHost(c), divertedSecret(before, after, c.Key, owns), divertedAuth(before, after, c.Key, owns)); problem != "" {
			faults = append(faults, spec.Fault{Key: c.Key, Problem: problem})
		}
		r, old := after.storedRoute(c.Key), before.storedRoute(c.Key)
		if r == nil || old != nil && spec.SameRequests(r.Spec, old.Spec) && spec.AsStrict(r.Spec, old.Spec) && r.requires(old.Tokens) {
			continue
		}
		if others == nil {
			others = after.rulesWithout(owns)
		}
		if guard := after.intruded(r, others); guard != nil {
			problem := fmt.Sprintf("would take requests from %s, which restricts access; choose other paths or hosts, or let an administrator write it first", guard.Key)
			faults = append(faults, spec.Fault{Key: c.Key, Problem: problem})
		}
	}
	return faults
}

// storedRoute returns the valid and enabled route that the store has for a key, or nil. Other nodes may serve it even
// if this one can't. It then has no Tokens.
func (p *Plan) storedRoute(key string) *Route {
	v := p.Versions.Get(key)
	if v == nil || len(v.Faults) > 0 {
		return nil
	}
	stored, ok := v.Value.(*spec.Route)
	if !ok || !stored.IsEnabled() {
		return nil
	}
	if served := p.Verdicts.Get(key).GetRoute(); served != nil && served.Spec == stored {
		return served
	}
	return &Route{ID: IDOf(key), Key: key, Layer: LayerOperator, Spec: stored}
}

// rulesWithout returns the rules of all routes, except those whose keys are left out.
func (p *Plan) rulesWithout(leftOut func(key string) bool) []*routing.Rule {
	rules := []*routing.Rule{}
	for key, v := range p.Verdicts.Under(RoutePrefix) {
		for _, r := range []*Route{v.Route, v.Replaced} {
			if r != nil && !leftOut(key) {
				rules = append(rules, r.Rules(r)...)
			}
		}
	}
	return rules
}

// lastOrder is above the maximum of spec.Route's order.
const lastOrder = -firstOrder + 1

// intruded returns a route whose restrictions r would bypass, or nil.
func (p *Plan) intruded(r *Route, others []*routing.Rule) *Route {
	rule := routing.NewRule(r.ID, r.Spec, nil)
	for _, guard := range others {
		route := guard.Value.(*Route)
		if len(route.Spec.Clients)+len(route.Spec.Listeners) > 0 && rule.Path.Literals() >= guard.Path.Literals() { // other clients get a later route
			last := *guard
			last.Order, guard = lastOrder, &last
		}
		if !p.bypasses(r, route) || !rule.Opens(guard) {
			continue
		}
		// Requests for which an open route comes first never reach the guard.
		if !slices.ContainsFunc(others, func(open *routing.Rule) bool {
			return !open.Announced && !open.Managed && open.Shields(rule, guard) && !p.bypasses(r, open.Value.(*Route))
		}) {
			return route
		}
	}
	// The built-in route yields to every route that names its paths.
	if own := p.Settings.OpenAPIRoute; own != nil && (rule.Regex != nil || rule.Path.Literals() > 0) && !r.requires(own.Tokens) {
		for _, path := range []spec.Path{"/openapi.json", "/openapi.yaml"} {
			if rule.Opens(routing.NewRule(own.ID, &spec.Route{Path: path, Hosts: own.Spec.Hosts, Order: lastOrder}, nil)) {
				return own
			}
		}
	}
	return nil
}

// bypasses reports whether r must not get requests of another route.
func (p *Plan) bypasses(r, other *Route) bool {
	if p.asksLess(r, other) {
		return true
	}
	if !other.Restricted {
		return false
	}
	// A route for all requests only sets the restrictions that more specific routes need.
	wanted := *other.Spec
	if other.Blocked || len(wanted.Hosts) > 0 || wanted.PathRegex != "" || wanted.Path.Template().Literals() > 0 {
		return true
	}
	return !checksAsMuch(r.Spec, wanted)
}

// MoreOpen reports whether r may admit a request that another route rejects, if the conditions of both hold. If r is
// nil, it stands for a route without restrictions.
func (p *Plan) MoreOpen(r, other *Route) bool {
	if r == nil {
		r = &Route{Spec: &spec.Route{}}
	}
	if p.asksLess(r, other) || other.Restricted && other.Blocked || other.Spec.RejectsAll() && !r.Spec.RejectsAll() {
		return true
	}
	wanted := *other.Spec
	wanted.Clients, wanted.Listeners = r.Spec.Clients, r.Spec.Listeners
	return other.Restricted && !checksAsMuch(r.Spec, wanted)
}

// asksLess reports whether r does without a token or a tenant that another route needs. Sections can require both.
func (p *Plan) asksLess(r, other *Route) bool {
	return !r.requires(other.Tokens) || p.needsTenant(other.Spec) && !p.needsTenant(r.Spec)
}

// checksAsMuch is like spec.AsStrict, but ignores which requests the routes select.
func checksAsMuch(s *spec.Route, wanted spec.Route) bool {
	wanted.ActiveFrom, wanted.ActiveUntil, wanted.ExactPath = s.ActiveFrom, s.ActiveUntil, s.ExactPath
	wanted.Path, wanted.PathRegex, wanted.Order, wanted.CaseInsensitive, wanted.CORS = s.Path, s.PathRegex, s.Order, s.CaseInsensitive, s.CORS
	wanted.Hosts, wanted.Methods, wanted.Headers, wanted.Query = s.Hosts, s.Methods, s.Headers, s.Query
	return spec.AsStrict(s, &wanted)
}

// requires reports whether the route rejects all callers without the token that a rule requires. rule may be nil.
func (r *Route) requires(rule *tokens.Rule) bool {
	if rule == nil || rule.Mode != spec.ModeRequired {
		return true
	}
	return r.Tokens != nil && r.Tokens.Mode == spec.ModeRequired && r.Tokens.Provider == rule.Provider && hasClaims(r.Tokens, rule.Claims)
}

func hasClaims(rule *tokens.Rule, claims []spec.Claim) bool {
	return !slices.ContainsFunc(claims, func(needed spec.Claim) bool {
		return !slices.ContainsFunc(rule.Claims, func(claim spec.Claim) bool { return reflect.DeepEqual(claim, needed) })
	})
}

func (p *Plan) needsTenant(r *spec.Route) bool {
	if r.RequireTenant != nil {
		return *r.RequireTenant
	}
	return p.Settings.Tenancy != nil && p.Settings.Tenancy.Required
}

// foreignHost describes a new host of a tenant that takes requests from other tenants, or returns "".
func (p *Plan) foreignHost(c Change) string {
	if c.Now == nil || c.Now.Tenant == nil {
		return ""
	}
	t := c.Now.Tenant
	for _, host := range t.Hosts {
		if c.Old != nil && slices.Contains(c.Old.Tenant.Hosts, host) {
			continue
		}
		if tenancy := p.Settings.Tenancy; tenancy != nil && tenancy.Domain != "" && string(host) != t.ID+"."+string(tenancy.Domain) {
			if subdomains := "*." + tenancy.Domain; within(host, subdomains) || within(subdomains, host) {
				return fmt.Sprintf("would take requests for %s from the tenants that the subdomains of %s name", host, tenancy.Domain)
			}
		}
		for _, domain, more := strings.Cut(string(host), "."); more; _, domain, more = strings.Cut(domain, ".") {
			wildcard := "*." + domain
			for entry := range p.names.Under(wildcard + " ") {
				key := strings.TrimPrefix(entry, wildcard+" ")
				if key != c.Key && slices.Contains(p.Verdicts.Get(key).Tenant.Hosts, spec.Host(wildcard)) {
					return fmt.Sprintf("would take requests for %s from %s", host, key)
				}
			}
		}
	}
	return ""
}

// within reports whether pattern is a wildcard that matches all names of host.
func within(host, pattern spec.Host) bool {
	domain, wildcard := pattern.Wildcard()
	return wildcard && strings.HasSuffix(string(host), "."+domain)
}
