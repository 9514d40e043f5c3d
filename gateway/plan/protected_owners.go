package plan

import (
	"fmt"
	"slices"

	"grapevine/gateway/routing"
	"grapevine/internal/base/xslices"
)

// This file keeps a token with prefixes from protecting the paths of other owners. It could otherwise close them, or get their
// cookies through forwardAuth. Nor may it make an exception for them.

// protectionProblem names a route of another owner that the written route, or a route of the written cluster, would newly bind or
// make public.
func (c *writeCheck) protectionProblem(written string) string {
	for _, key := range append(slices.Collect(c.after.RoutesUsing(written)), written) {
		r := c.after.Results.Get(key).OperatorsRoute()
		if r == nil || !(r.Protects() || r.StatesAccess()) || c.decidedAlready(r) {
			continue
		}
		var other *Route
		switch {
		case !c.Owns(key) && r.Protects():
			other = c.boundAtNewBackends(r)
		case c.Owns(key) && (r.Protects() || c.isException(r)):
			other = c.boundBy(r)
		}
		if other != nil {
			return fmt.Sprintf("would decide who may use paths of %s; choose another path or backend, or let an administrator write it first", other.Key)
		}
	}
	return ""
}

// isException reports whether a public route has a path that another owner protects at the same backend.
func (c *writeCheck) isException(r *Route) bool {
	own := r.FoldedRule(true)
	for key := range c.after.RoutesTo(c.after.Deliveries(r, Configured).Listed()) {
		guard := c.after.Results.Get(key).OperatorsRoute()
		if guard.Protects() && !c.Owns(key) && own.Depth() >= guard.FoldedRule(true).Depth() && own.Outline().Overlaps(guard.FoldedRule(true).Outline()) {
			return true
		}
	}
	return false
}

// decidedAlready reports whether a route has protected the same paths before the write, or made them public. An administrator may
// have written it.
func (c *writeCheck) decidedAlready(guard *Route) bool {
	old := c.before.Results.Get(guard.Key).OperatorsRoute()
	if old == nil || old.Protects() != guard.Protects() || old.StatesAccess() != guard.StatesAccess() {
		return false
	}
	if !keepsAccess(guard, old) || (old.Spec.IsEnabled() && !guard.Spec.IsEnabled()) {
		return false
	}
	return guard.ForwardedPath().Shape() == old.ForwardedPath().Shape() && slices.Equal(c.after.Deliveries(guard, Configured).Listed(), c.before.Deliveries(old, Configured).Listed())
}

// boundBy returns a route of another owner whose requests guard may close or check, or nil.
func (c *writeCheck) boundBy(guard *Route) *Route {
	sent := guard.FoldedRule(false)
	for _, rule := range c.writtenRouteOf(guard).rivals {
		other := rule.Value.(*Route)
		if other.HasContent() && isExposedInside(other, guard, sent) {
			return other
		}
	}
	return c.boundAt(guard, c.after.Deliveries(guard, Configured).Listed(), nil)
}

// boundAtNewBackends is like boundBy for another owner's guard, whose cluster the write gives further destinations.
func (c *writeCheck) boundAtNewBackends(guard *Route) *Route {
	known := c.before.Deliveries(guard, Configured).Listed()
	added := xslices.Without(c.after.Deliveries(guard, Configured).Listed(), func(backend string) bool { return slices.Contains(known, backend) })
	return c.boundAt(guard, added, known)
}

// boundAt returns a route of another owner that the guard may bind at one of the backends, and that reaches none of the
// excepted backends.
func (c *writeCheck) boundAt(guard *Route, backends, except []string) *Route {
	for key := range c.after.RoutesTo(c.after.WithClusters(backends)) {
		other := c.after.Results.Get(key).GetRoute()
		if c.Owns(key) || other.Forwards() == nil || c.after.Deliveries(other, Direct).Reaches(except) {
			continue
		}
		if bindsAtBackend(guard, other) {
			return other
		}
	}
	return nil
}

// isExposedInside reports whether r is inside guard and would inherit its checks, whatever their backends are. sent is the guard's
// FoldedRule.
func isExposedInside(r, guard *Route, sent *routing.Rule) bool {
	own := r.FoldedRule(false)
	isExempt := r.StatesAccess() && !r.InheritsAccess()
	sharesPattern := len(own.Hosts)+len(sent.Hosts) == 0 || slices.ContainsFunc(own.Hosts, func(host string) bool { return slices.Contains(sent.Hosts, host) })
	isInside := guard.Spec.NamesPaths() && own.Depth() >= sent.Depth() && own.Outline().Overlaps(sent.Outline())
	return isInside && sharesPattern && !isExempt
}

// bindsAtBackend reports whether guard may affect requests of r that it wouldn't get anyway, given that they share a backend.
func bindsAtBackend(guard, r *Route) bool {
	if guard.TrustedHeaders() != nil {
		return true
	}
	protected, own := guard.FoldedRule(true), r.FoldedRule(true)
	if protected.Depth() == 0 { // it binds only the requests that it matches
		protected, own = guard.FoldedRule(false), r.FoldedRule(false)
		isExempt := r.StatesAccess() && !r.InheritsAccess() && own.Depth() >= protected.Depth()
		mayWin := !guard.Spec.IsEnabled() || routing.NewRule(r.ID, r.Spec, nil).Opens(routing.NewRule(guard.ID, guard.Spec, nil))
		return mayWin && !isExempt && shareHosts(own.Hosts, protected.Hosts) && own.Outline().Overlaps(protected.Outline())
	}
	if !own.Outline().Overlaps(protected.Outline()) {
		return false
	}
	isPublicPath := guard.Spec.OnDefaultListener() && guard.Spec.PathRegex == "" && !guard.ChangesPath() && !r.ChangesPath()
	if isPublicPath && slices.Equal(own.Hosts, protected.Hosts) && own.Depth() < protected.Depth() && r.Spec.Order >= guard.Spec.Order {
		return false // routeProblem decides whether the writer may take this path from a broader route
	}
	isOtherSite := len(own.Hosts) > 0 && r.Layer != LayerAnnounced && !shareHosts(own.Hosts, protected.Hosts)
	return !isOtherSite || !guard.Spec.OnDefaultListener()
}

// protectedRival returns a route of another owner from which the written route would take requests that a third route protects, or
// nil. bypassedRoute finds only the routes that restrict access themselves.
func (c writtenRoute) protectedRival() *Route {
	var guards []*Route
	for _, rule := range c.rivals {
		if guard := c.plan.Results.Get(rule.Value.(*Route).Key).OperatorsRoute(); c.mustRespect(guard) {
			guards = append(guards, guard)
		}
	}
	for _, rule := range c.rivals {
		other := rule.Value.(*Route)
		if !other.HasContent() || (guards == nil && !other.ChangesPath()) || !c.rule.Opens(rule) {
			continue
		}
		bindsOther := func(guard *Route) bool { return c.takesProtected(other, guard) }
		isProtected := slices.ContainsFunc(guards, bindsOther) || (other.ChangesPath() && slices.ContainsFunc(c.guardsAtBackendsOf(other), bindsOther))
		if isProtected && c.takes(rule, func(*Route) bool { return true }) && !c.writerAlreadyTakes(rule) {
			return other
		}
	}
	return nil
}

// mustRespect reports whether guard, which may be nil, is another owner's protected route that the written route would bypass.
func (c writtenRoute) mustRespect(guard *Route) bool {
	return guard.Protects() && !c.check.Owns(guard.Key) && shareHosts(c.rule.Hosts, guard.FoldedRule(false).Hosts) && c.plan.bypasses(c.route, guard)
}

func (c writtenRoute) guardsAtBackendsOf(r *Route) (guards []*Route) {
	for key := range c.plan.RoutesTo(c.plan.Deliveries(r, Direct).Reached()) {
		if guard := c.plan.Results.Get(key).OperatorsRoute(); c.mustRespect(guard) {
			guards = append(guards, guard)
		}
	}
	return guards
}

// takesProtected reports whether the guard may bind requests of the other route that the written route matches.
func (c writtenRoute) takesProtected(other, guard *Route) bool {
	sent := guard.FoldedRule(false)
	isExempt := other.StatesAccess() && !other.InheritsAccess() && other.FoldedRule(true).Depth() >= guard.FoldedRule(true).Depth()
	if other.Key == guard.Key || isExempt {
		return false
	}
	sharesBackend := c.plan.Deliveries(other, Direct).Reaches(c.plan.Deliveries(guard, Configured).Listed())
	if c.rule.Outline().Overlaps(sent.Outline()) && (sharesBackend || isExposedInside(other, guard, sent)) {
		return true
	}
	taken := *other.Spec // the requests of the written route, as other has forwarded them
	taken.Path, taken.PathRegex = c.route.Spec.Path, c.route.Spec.PathRegex
	return sharesBackend && (&Route{Spec: &taken}).ForwardedPath().Overlaps(guard.FoldedRule(true).Outline()) && guard.FoldedRule(true).Depth() > 0
}
