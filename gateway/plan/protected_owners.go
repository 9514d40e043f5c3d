package plan

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"grapevine/gateway/routing"
	"grapevine/gateway/spec"
	"grapevine/internal/base/xslices"
)

// This file keeps a token with prefixes from protecting the paths of other owners. It could otherwise close them, or get their
// cookies through forwardAuth. Nor may it make an exception for them.

// protectionProblem names a route of another owner that the written key would newly bind or make public.
func (c *writeCheck) protectionProblem(written string) string {
	was, is := c.before.Results.Get(written), c.after.Results.Get(written)
	isBackend := is.GetCluster() != nil || is.GetRoute() != nil
	if !maps.Equal(was.Replacements(), is.Replacements()) || (isBackend && c.after.ConcernsTenants(IDOf(written))) {
		if problem := c.tenantsProblem(); problem != "" {
			return problem
		}
	}
	for _, key := range append(slices.Collect(c.after.RoutesUsing(written)), written) {
		r := c.after.Results.Get(key).OperatorsRoute()
		if r == nil || (!r.Protects() && !c.Owns(key)) || c.decidedAlready(r) {
			continue
		}
		var other *Route
		switch {
		case !c.Owns(key):
			other = c.boundAtNewBackends(r)
		case r.Protects() || (r.StatesAccess() && c.isException(r)):
			other = cmp.Or(c.boundBy(r), c.boundThrough(r), c.releasedBySite(r))
		default:
			other = cmp.Or(c.boundThrough(r), c.releasedBySite(r))
		}
		if other != nil {
			return bindingProblem(r, other)
		}
	}
	return ""
}

func bindingProblem(guard, other *Route) string {
	if len(other.Spec.Hosts) > 0 && !ShareHosts(other.FoldedRule(false).Hosts, guard.FoldedRule(false).Hosts) {
		const text = "would close its path on the hosts of %s, which has the same backend; let an administrator first give " +
			"that path a route on those hosts, with the checks that it has there or else allowAnonymous"
		return fmt.Sprintf(text, other.Key)
	}
	return fmt.Sprintf("would decide who may use paths of %s; choose another path or backend, or let an administrator write it first", other.Key)
}

// tenantsProblem names a route of another owner that a guard newly binds, because the clusters of tenants make their backends the same.
func (c *writeCheck) tenantsProblem() string {
	if c.comparedTenants {
		return ""
	}
	c.comparedTenants = true
	for guard, other := range c.joinedByTenants {
		if c.Owns(other.Key) || other.Key == guard.Key || !other.HasContent() || c.sharedBackend(guard.Key, other.Key) {
			continue
		}
		binds := bindsAtBackend(guard, other) || isExposedInside(other, guard, guard.FoldedRule(false), other.FoldedRule(false))
		if binds && !c.isStatedFor(other, guard) {
			const text = "would give %s the same backend as %s, which protects paths of it; choose another cluster, or let an administrator write it"
			return fmt.Sprintf(text, other.Key, guard.Key)
		}
	}
	return ""
}

// joinedByTenants yields the guards and routes of which the write makes one's backend a tenant's replacement for that of the other.
func (c *writeCheck) joinedByTenants(yield func(guard, r *Route) bool) {
	for key, v := range c.after.Results.Under(RoutePrefix) {
		old := c.before.Results.Get(key)
		if guard := v.OperatorsRoute(); guard.Protects() {
			added := c.newlyReplaced(c.before.Deliveries(old.OperatorsRoute(), Configured).Listed(), c.after.Deliveries(guard, Configured).Listed())
			for other := range c.after.RoutesTo(added) {
				if r := c.after.Results.Get(other).GetRoute(); r != nil && !yield(guard, r) {
					return
				}
			}
		}
		added := c.newlyReplaced(c.before.Deliveries(old.GetRoute(), Direct).Reached(), c.after.Deliveries(v.Route, Direct).Reached())
		for other := range c.after.RestrictedAt(added) {
			if guard := c.after.Results.Get(other).OperatorsRoute(); guard.Protects() && !yield(guard, v.Route) {
				return
			}
		}
	}
}

// newlyReplaced returns the backends that the write adds to the Replaced ones of a route, given its backends before and after.
func (c *writeCheck) newlyReplaced(before, after []string) []string {
	known := c.before.Replaced(before)
	return c.after.WithClusters(xslices.Without(c.after.Replaced(after), func(backend string) bool { return slices.Contains(known, backend) }))
}

// sharedBackend reports whether the guard and the route with these keys had the same backend before the write.
func (c *writeCheck) sharedBackend(guard, key string) bool {
	p := c.before
	listed, deliveries := p.Deliveries(p.Results.Get(guard).OperatorsRoute(), Configured).Listed(), p.Deliveries(p.Results.Get(key).GetRoute(), Direct)
	isListed := func(backend string) bool { return slices.Contains(listed, backend) }
	isReplaced := func(id string) bool { return slices.Contains(p.Replaced(listed), id) }
	return deliveries.Reaches(listed) || slices.ContainsFunc(p.Replaced(deliveries.Reached()), isListed) || slices.ContainsFunc(deliveries.IDs(), isReplaced)
}

// isException reports whether a public route has a path that another owner protects on one of its hosts, or at the same backend.
func (c *writeCheck) isException(r *Route) bool {
	own := r.FoldedRule(true)
	for key := range c.after.RoutesTo(c.after.ProtectedBackends(r)) {
		guard := c.after.Results.Get(key).OperatorsRoute()
		if guard.Protects() && !c.Owns(key) && own.Outline().Overlaps(guard.FoldedRule(true).Outline()) {
			return true
		}
	}
	return slices.ContainsFunc(c.writtenRouteOf(r).rivals, func(rule *routing.Rule) bool { return rule.Value.(*Route).Protects() })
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
	return guard.ForwardedPath().Shape() == old.ForwardedPath().Shape() && slices.Equal(c.after.ProtectedBackends(guard), c.before.ProtectedBackends(old))
}

// boundBy returns a route of another owner whose requests guard may close or check, or nil.
func (c *writeCheck) boundBy(guard *Route) *Route {
	sent := guard.FoldedRule(false)
	backends := c.after.ProtectedBackends(guard)
	sites := c.sitesAt(backends, guard)
	for _, rule := range c.writtenRouteOf(guard).rivals {
		other := rule.Value.(*Route)
		if other.HasContent() && isExposedInside(other, guard, sent, sites...) {
			return other
		}
	}
	return c.boundAt(guard, backends, nil)
}

// sitesAt returns the rules of the configured routes with hosts at the backends of a guard. A guard without hosts binds the routes
// inside it on their hosts.
func (c *writeCheck) sitesAt(backends []string, guard *Route) (sites []*routing.Rule) {
	if len(guard.Spec.Hosts) > 0 {
		return nil
	}
	for key := range c.after.RoutesTo(c.after.WithClusters(backends)) {
		if r := c.after.Results.Get(key).GetRoute(); r != nil && len(r.Spec.Hosts) > 0 && r.Layer != LayerAnnounced && r.HasContent() {
			sites = append(sites, r.FoldedRule(false))
		}
	}
	return sites
}

// boundThrough returns a route of another owner whose protection r changes although r needs no check for that, or nil. r may bring a
// guard without hosts to the hosts of that route, or repeat the path of a guard that is closed to its clients.
func (c *writeCheck) boundThrough(r *Route) *Route {
	if !r.HasContent() {
		return nil
	}
	own := r.FoldedRule(false)
	rivals := sync.OnceValue(func() []*routing.Rule { return c.writtenRouteOf(r).rivals })
	backends := append(c.after.ProtectedBackends(r), c.after.Deliveries(r, Direct).Reached()...)
	for key := range c.after.RestrictedAt(c.after.WithClusters(backends)) {
		guard := c.after.Results.Get(key).OperatorsRoute()
		if !guard.Protects() || key == r.Key {
			continue
		}
		sent := guard.FoldedRule(false)
		mayJoin := len(sent.Hosts) == 0 && len(own.Hosts) > 0
		mayRepeat := len(guard.Spec.Listeners)+len(guard.Spec.Clients) > 0 && own.Depth() == sent.Depth() && own.Depth() > 0
		if !mayJoin && !mayRepeat {
			continue
		}
		for _, rule := range rivals() {
			other := rule.Value.(*Route)
			isJoined := mayJoin && isExposedInside(other, guard, sent, own) && !isExposedInside(other, guard, sent)
			isOpened := mayRepeat && other.ChangesPath() && rule.Outline().Overlaps(own.Outline())
			if other.HasContent() && (isOpened || (isJoined && !c.after.Deliveries(other, Direct).Reaches(backends))) {
				return other
			}
		}
	}
	return nil
}

// releasedBySite returns a service of another owner that a guard without hosts would leave alone, because r makes its host a site
// with other backends, or nil.
func (c *writeCheck) releasedBySite(r *Route) *Route {
	if len(r.Spec.Hosts) == 0 {
		return nil
	}
	own, rivals := r.FoldedRule(false), c.writtenRouteOf(r).rivals
	services := xslices.Without(rivals, func(rule *routing.Rule) bool { return !rule.Announced || len(rule.Hosts) == 0 })
	for _, rule := range rivals {
		guard := c.after.Results.Get(rule.Value.(*Route).Key).OperatorsRoute()
		if len(services) == 0 || !guard.Protects() || len(guard.Spec.Hosts) > 0 {
			continue
		}
		sent, backends := guard.FoldedRule(false), c.after.Deliveries(guard, Configured).Listed()
		if !own.Outline().Overlaps(sent.Outline()) || c.after.Deliveries(r, Direct).Reaches(backends) {
			continue
		}
		for _, rule := range services {
			other := rule.Value.(*Route)
			if isExposedInside(other, guard, sent) && own.Outline().Overlaps(rule.Outline()) && !c.after.Deliveries(other, Direct).Reaches(backends) {
				return other
			}
		}
	}
	return nil
}

// boundAtNewBackends is like boundBy for another owner's guard, whose cluster the write gives further destinations.
func (c *writeCheck) boundAtNewBackends(guard *Route) *Route {
	known := c.before.ProtectedBackends(guard)
	added := xslices.Without(c.after.ProtectedBackends(guard), func(backend string) bool {
		_, isKnown := slices.BinarySearch(known, backend)
		return isKnown
	})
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
		if bindsAtBackend(guard, other) && !c.isStatedFor(other, guard) {
			return other
		}
	}
	return nil
}

// isStatedFor reports whether a guard of other hosts leaves r alone, because each host of r has a route that states the access to the
// guard's path at that backend.
func (c *writeCheck) isStatedFor(r, guard *Route) bool {
	protected, own := guard.FoldedRule(true), r.FoldedRule(true)
	if guard.TrustedHeaders() != nil || len(own.Hosts) == 0 || ShareHosts(own.Hosts, protected.Hosts) {
		return false
	}
	var stated []string
	for key := range c.after.RoutesTo(c.after.Deliveries(r, Direct).Reached()) {
		other := c.after.Results.Get(key).OperatorsRoute()
		if other == nil || !other.StatesAccess() || !other.Spec.IsEnabled() || !other.changesPathLike(r) {
			continue
		}
		rule := other.FoldedRule(true)
		isSamePath := rule.Regex == nil && rule.Path.Shape() == protected.Path.Shape()
		isInside := key == r.Key && rule.Depth() >= protected.Depth()
		if isInside || (isSamePath && routing.NewConditions(other.Spec) == nil) {
			stated = append(stated, rule.Hosts...)
		}
	}
	return !slices.ContainsFunc(own.Hosts, func(host string) bool { return !slices.Contains(stated, host) })
}

func (r *Route) changesPathLike(other *Route) bool {
	a, b := r.Spec, other.Spec
	return a.PathRemovePrefix == b.PathRemovePrefix && a.PathPrefix == b.PathPrefix && a.Rewrite == nil && b.Rewrite == nil
}

// isExposedInside reports whether r is inside guard and would inherit its checks, whatever their backends are. sent is the guard's
// FoldedRule, and sites are those of routes with hosts at its backends.
func isExposedInside(r, guard *Route, sent *routing.Rule, sites ...*routing.Rule) bool {
	own := r.FoldedRule(false)
	refuses := guard.Spec.RejectsAll()
	isOtherSite := len(sent.Hosts) == 0 && len(own.Hosts) > 0 && !refuses && r.Layer != LayerAnnounced &&
		!slices.ContainsFunc(sites, func(site *routing.Rule) bool {
			return ShareHosts(site.Hosts, own.Hosts) && site.Outline().Overlaps(own.Outline())
		})
	isInside := own.Depth() >= sent.Depth() || refuses || (r.Layer == LayerAnnounced && !takesAll(guard, r))
	isExempt := own.Depth() >= sent.Depth() && r.replacesChecksOf(guard)
	return isInside && !isOtherSite && !isExempt && own.Outline().Overlaps(sent.Outline()) && ShareHosts(own.Hosts, sent.Hosts)
}

// takesAll reports whether a guard itself gets all requests for its paths that a service would get.
func takesAll(guard, service *Route) bool {
	s := guard.Spec
	return s.IsEnabled() && s.Path.Template().CatchAll() && len(s.Clients) == 0 && !service.Rules(nil)[0].Opens(routing.NewRule(guard.ID, s, nil))
}

// replacesChecksOf reports whether r gets no check of a guard around it, on any host.
func (r *Route) replacesChecksOf(guard *Route) bool {
	isAsExact := len(guard.Spec.Hosts) == 0 || slices.Equal(r.Spec.Hosts, guard.Spec.Hosts) ||
		(len(r.Spec.Hosts) > 0 && !slices.ContainsFunc(r.Spec.Hosts, func(h spec.Host) bool { return strings.HasPrefix(string(h), "*") }))
	hasAllKinds := r.HasCheck() && cmp.Or(guard.Kinds(), Who)&^r.Kinds() == 0
	return !r.InheritsAccess() && isAsExact && (r.IsPublic() || hasAllKinds)
}

// bindsAtBackend reports whether guard may affect requests of r that it wouldn't get anyway, given that they share a backend.
func bindsAtBackend(guard, r *Route) bool {
	if guard.TrustedHeaders() != nil {
		return true
	}
	protected, own := guard.FoldedRule(true), r.FoldedRule(true)
	if protected.Depth() == 0 { // it binds only the requests that it matches
		protected, own = guard.FoldedRule(false), r.FoldedRule(false)
		isExempt := r.replacesChecksOf(guard) && own.Depth() >= protected.Depth()
		mayWin := !guard.Spec.IsEnabled() || routing.NewRule(r.ID, r.Spec, nil).Opens(routing.NewRule(guard.ID, guard.Spec, nil))
		return mayWin && !isExempt && ShareHosts(own.Hosts, protected.Hosts) && own.Outline().Overlaps(protected.Outline())
	}
	if !own.Outline().Overlaps(protected.Outline()) {
		return ShareHosts(own.Hosts, protected.Hosts) && r.FoldedRule(false).Outline().Overlaps(guard.FoldedRule(false).Outline())
	}
	isPublicPath := guard.Spec.OnDefaultListener() && guard.Spec.PathRegex == "" && !guard.ChangesPath() && !r.ChangesPath()
	if isPublicPath && slices.Equal(own.Hosts, protected.Hosts) && own.Depth() < protected.Depth() && r.Spec.Order >= guard.Spec.Order {
		return false // routeProblem decides whether the writer may take this path from a broader route
	}
	return guard.Protects() || ShareHosts(own.Hosts, protected.Hosts) // an exception holds only on its own hosts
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
	return guard.Protects() && !c.check.Owns(guard.Key) && ShareHosts(c.rule.Hosts, guard.FoldedRule(false).Hosts) && c.plan.bypasses(c.route, guard)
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
	isExempt := other.replacesChecksOf(guard) && other.FoldedRule(true).Depth() >= guard.FoldedRule(true).Depth()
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
