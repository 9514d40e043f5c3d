package plan

import (
	"cmp"
	"net/netip"
	"reflect"
	"slices"

	"grapevine/gateway/spec"
)

// This file combines the restrictions of a route with inheritAccess and of its guard, the restricted route that would otherwise get
// the request. A request must pass both. For example:
//
//	guard:  {path: "/admin/{**rest}", ipAllowList: [10.0.0.0/8]}
//	route:  {path: /admin/db, inheritAccess: true, ipAllowList: [10.1.0.0/16, 192.168.0.0/16]}
//
// The route admits only 10.1.0.0/16, which is in both lists. An announced route needs none of this: it can only require a token, so
// the guard's other restrictions are simply copied to it.

// InheritsAccess reports whether the route is subject to guards: it is announced, or has inheritAccess.
func (r *Route) InheritsAccess() bool { return r.Layer == LayerAnnounced || r.Spec.InheritAccess }

// inheritFromFile adds the restrictions of the file's route with the same id to a stored route with inheritAccess. As for an
// announced route, they apply under any path. static may be nil.
func (p *planner) inheritFromFile(key string, static *spec.Route, v *Result) {
	if static == nil || v.Route == nil || !v.Route.Spec.InheritAccess {
		return
	}
	p.validateReplacedRoute(key, static, v)
	if v.Replaced.Restricted {
		v.Route = v.Route.WithRestrictionsOf(v.Replaced)
	}
	v.Replaced = nil
}

// conflictWith returns the name of a field whose values in r and in guard can't be combined, such as two different services for
// forwardAuth. It returns "" if there is none.
func (r *Route) conflictWith(guard *Route) string {
	own, other := r.Spec, guard.Spec
	switch {
	case differ(own.Credentials, other.Credentials):
		return "credentials"
	case differ(own.ForwardAuth, other.ForwardAuth):
		return "forwardAuth"
	case differ(own.ClientCertificate, other.ClientCertificate):
		return "clientCertificate"
	case len(own.Listeners) > 0 && len(commonListeners(own, other)) == 0:
		return "listeners"
	case r.needsOtherProvider(guard) && guard.Tokens.Mode == spec.ModeRequired:
		return "auth.provider"
	}
	return ""
}

// differ reports whether both values are set, and are not equal.
func differ[T any](a, b *T) bool { return a != nil && b != nil && !reflect.DeepEqual(a, b) }

// needsOtherProvider reports whether r's own fields require a token, and the guard checks the tokens of another provider.
func (r *Route) needsOtherProvider(guard *Route) bool {
	isOwnRule := requiresToken(cmp.Or(r.parts().settings, r).Spec) // an announcement can't name a provider
	required := isOwnRule && r.Tokens != nil && r.Tokens.Mode == spec.ModeRequired
	return required && guard.Tokens != nil && guard.Tokens.Provider != r.Tokens.Provider
}

// keepRestrictions adds the restrictions of the route own back to r. r is the result of own.withFieldsOf(guard), in which the
// guard's restrictions have replaced them.
func (r *Route) keepRestrictions(own, guard *Route) {
	r.Auth = cmp.Or(guard.Auth, own.Auth)
	r.Steps = slices.Concat(guard.Steps, own.Steps)
	switch {
	case own.needsOtherProvider(guard): // the guard's token is optional, or conflictWith would have found a conflict
		r.Tokens = own.Tokens
		r.Spec.Auth = own.Spec.Auth
	case guard.Tokens != nil && !identifiesByToken(own): // claims that are only observed must not become required
		r.Tokens = guard.Tokens
	}
	if r.Spec.Auth != own.Spec.Auth { // a guard doesn't decide whether the rules of endpoints apply
		r.Spec.Auth = new(*r.Spec.Auth)
		r.Spec.Auth.OverrideEndpoints = own.OverridesEndpoints()
		if r.Spec.Auth.Mode == spec.ModeObserve {
			r.Spec.Auth.Mode = spec.ModeOptional
		}
	}
	keepFields(r.Spec, own.Spec, guard.Spec)
}

// keepFields does the part of keepRestrictions that concerns the configured fields. merged begins with the guard's restrictions, and
// ends with the restrictions of both routes: deny lists are joined, and allow lists and active periods are intersected.
func keepFields(merged, own, guard *spec.Route) {
	merged.Steps = slices.Concat(guard.Steps, own.Steps)
	merged.CORS = cmp.Or(guard.CORS, own.CORS)
	merged.IPDenyList = slices.Concat(guard.IPDenyList, own.IPDenyList)
	narrowRanges(merged, &merged.IPAllowList, own.IPAllowList)
	narrowRanges(merged, &merged.Clients, own.Clients)
	if len(own.Listeners) > 0 {
		merged.Listeners = commonListeners(own, guard)
	}
	if own.ActiveFrom.After(merged.ActiveFrom.Time) {
		merged.ActiveFrom = own.ActiveFrom
	}
	if !own.ActiveUntil.IsZero() && own.ActiveUntil.Before(merged.ActiveUntil.Time) {
		merged.ActiveUntil = own.ActiveUntil
	}
	if own.ForwardAuthorization != nil && !*own.ForwardAuthorization {
		merged.ForwardAuthorization = own.ForwardAuthorization
	}
	if own.PathPolicy != nil && guard.PathPolicy != nil {
		merged.PathPolicy.Refuse = slices.Concat(guard.PathPolicy.Refuse, own.PathPolicy.Refuse)
	}
	if guard.RejectsAll() {
		merged.Redirect = nil
		merged.Redirects = nil
	}
}

// commonListeners returns the listeners of own that the guard's list doesn't exclude.
func commonListeners(own, guard *spec.Route) []spec.ListenerName {
	return slices.DeleteFunc(slices.Clone(own.Listeners), func(name spec.ListenerName) bool {
		return len(guard.Listeners) > 0 && !slices.Contains(guard.Listeners, name)
	})
}

// narrowRanges reduces list, a field of r, to the addresses that are also in own. It does nothing if own is empty. If the lists have
// no address in common, it makes r deny all addresses.
func narrowRanges(r *spec.Route, list *[]spec.CIDR, own []spec.CIDR) {
	if len(own) == 0 || slices.Equal(*list, own) {
		return
	}
	common := commonRanges(*list, own)
	if common == nil { // an empty list would admit everyone
		r.IPDenyList = []spec.CIDR{"0.0.0.0/0", "::/0"}
		return
	}
	*list = common
}

// commonRanges returns the addresses that are in both lists.
func commonRanges(a, b []spec.CIDR) []spec.CIDR {
	return append(rangesWithin(a, b), rangesWithin(b, a)...)
}

// rangesWithin returns the ranges of inner that a range of outer contains. Its time is linear, because a request waits for it.
func rangesWithin(inner, outer []spec.CIDR) (within []spec.CIDR) {
	isOuter := map[netip.Prefix]bool{}
	for _, c := range outer {
		isOuter[c.Prefix().Masked()] = true
	}
	for _, c := range inner {
		own := c.Prefix()
		for bits := range own.Bits() + 1 {
			if isOuter[netip.PrefixFrom(own.Addr(), bits).Masked()] {
				within = append(within, c)
				break
			}
		}
	}
	return within
}
