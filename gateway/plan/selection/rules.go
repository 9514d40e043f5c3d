package selection

import (
	"cmp"
	"slices"

	"grapevine/gateway/plan"
	"grapevine/gateway/routing"
)

// The rules of Decide, in their order. Each one first checks cheaply whether the plan has a route that it is about.

// claim returns the configured route that keeps generated routes away from a request, or nil. matched may be nil. See
// docs/design/kubernetes.md#namespaces.
func (t *Table) claim(q *routing.Request, matched *routing.Rule) *plan.Route {
	// A generated route must not come between an announced route and its guard either.
	if matched == nil || (!matched.Managed && !matched.Inherits()) {
		return nil
	}
	if owner := t.ownerOfHost(q, matched); owner != nil {
		return owner
	}
	mayRestrict := t.Plan.Counts.Guarding > 0 || t.OpenAPI != nil || t.Plan.Settings.Tenancy != nil
	if t.Plan.Counts.Generated == 0 || !mayRestrict {
		return nil
	}
	q.WithoutManaged = true
	defer func() { q.WithoutManaged = false }()
	found := t.Served.Claim(q, t.Replaced, func(rule *routing.Rule) bool {
		return rule.Restricted || (matched.Managed && t.moreOpen(RouteOf(matched), RouteOf(rule)))
	})
	if found == nil && t.Plan.Counts.WithListeners > 0 {
		found, _ = t.Served.Reservation(q, t.Replaced, t.foldedPrivate)
	}
	if found == nil {
		found = t.preferRestrictedOpenAPI(q, routing.Match{}).Rule
	}
	return RouteOf(found)
}

// ownerOfHost returns a configured route that names the host of a request, if a generated route would get it only through a
// wildcard, or because it has no hosts. A listener from the store is not shared: it belongs to one Gateway.
func (t *Table) ownerOfHost(q *routing.Request, matched *routing.Rule) *plan.Route {
	isRequested := func(host string) bool { return host == string(q.Host) }
	if !matched.Managed || slices.ContainsFunc(matched.Hosts, isRequested) || t.Plan.Settings.Listeners[q.Listener].Stored {
		return nil
	}
	return t.configuredHosts()[hostAt{string(q.Host), unlessDefault(q.Listener)}]
}

// replacedGuard returns the replaced, restricted route that would get a request before the configured route of r, or nil.
func (t *Table) replacedGuard(q *routing.Request, r *Result) (*plan.Route, error) {
	if t.Plan.Counts.RestrictedReplaced == 0 || r.Route == t.Plan.Settings.OpenAPIRoute {
		return nil, nil
	}
	return t.guard(q, r.Rule)
}

// reservation returns the route of another listener that reserves the request's host and path, or nil.
func (t *Table) reservation(q *routing.Request, service *routing.Rule) *plan.Route {
	if t.Plan.Counts.WithListeners == 0 {
		return nil
	}
	private, byError := t.Served.Reservation(q, t.Replaced, t.foldedPrivate)
	if byError {
		guard, _ := t.guard(q, service) // after an error there is none, and the request stays reserved
		if guard != nil && guard.Spec.RejectsAll() {
			return nil // the next rule refuses it with the operator's own response
		}
	}
	return RouteOf(private)
}

// guard returns the restricted route that would get a request without announcements, or nil.
func (t *Table) guard(q *routing.Request, taken *routing.Rule) (*plan.Route, error) {
	found := t.Served.Guard(q, taken, t.Replaced)
	if taken.Inherits() {
		found = t.preferRestrictedOpenAPI(q, found)
	}
	switch {
	case found.Err != nil:
		return nil, found.Err
	case found.Rule != nil:
		return RouteOf(found.Rule), nil
	case t.Plan.Counts.RestrictedReplaced == 0:
		return nil, nil
	}
	if own := replacedBy(taken); own != nil && own.Restricted { // its rules hold for the service under any path
		return own, nil
	}
	return nil, nil
}

// quotaRoute returns the route whose quotas and unlimitedClients apply to a request for a service, or nil. If no
// route has a quota, unlimitedClients still matter for plans. guard may be nil.
func (t *Table) quotaRoute(q *routing.Request, service *routing.Rule, guard *plan.Route) *plan.Route {
	if !t.Metered {
		return nil
	}
	candidates := [...]*plan.Route{guard, RouteOf(t.Served.Hidden(q, service, t.Replaced)), t.hiddenWithQuota(q, service), replacedBy(service)}
	for _, r := range candidates {
		if r != nil && t.Plan.HasQuota(r) {
			return r
		}
	}
	for _, r := range candidates {
		if r != nil && !r.Invalid && len(r.Spec.UnlimitedClients) > 0 {
			return r
		}
	}
	return nil
}

// hiddenWithQuota returns the route behind a service if it has a quota, or nil. It looks past the routes with inheritAccess
// that have none.
func (t *Table) hiddenWithQuota(q *routing.Request, service *routing.Rule) *plan.Route {
	if !t.Metered || t.Plan.Counts.Inheriting == 0 {
		return nil
	}
	counts := func(rule *routing.Rule) bool { return !rule.InheritAccess || t.Plan.HasQuota(RouteOf(rule)) }
	if r := RouteOf(t.Served.HiddenFunc(q, service, t.Replaced, counts)); r != nil && t.Plan.HasQuota(r) {
		return r
	}
	return nil
}

// guardWithQuota returns the last guard of a decision that has a quota, or nil.
func (t *Table) guardWithQuota(d Decision) (found *plan.Route) {
	for guard := range d.Guards() {
		if t.Metered && t.Plan.HasQuota(guard) {
			found = guard
		}
	}
	return found
}

// standbys returns Decision.Standbys. Standbys with further access rules are only chosen while no other instances can serve,
// because these rules don't apply to the others. Nor are they chosen for the trial of an elected instance, which would never
// recover if these rules rejected all its clients. Standbys with a different prefix come last.
func (t *Table) standbys(q *routing.Request, r *Result) uint64 {
	ref := r.Route.Cluster
	if ref == nil || !ref.HasSubsets || t.Plan.Counts.WithStandby == 0 || t.HealthOf == nil {
		return 0
	}
	all, health := t.Plan.Resolve(ref).Standbys(), t.HealthOf(r.Rule)
	if all == nil || health == nil {
		return 0
	}
	var covered, stricter, ownPrefix uint64
	for i, s := range all {
		if s.HasOwnPrefix() {
			ownPrefix |= 1 << i
		}
		switch {
		case !health.CanUse(s) || !s.Matches(q):
		case s.IsCoveredBy(r.Route):
			covered |= 1 << i
		case !health.CanUse(nil) && !health.AwaitsTrial():
			stricter |= 1 << i
		}
	}
	return cmp.Or(covered&^ownPrefix, stricter&^ownPrefix, covered, stricter)
}

// vacatedService returns the rule of a stopped service that has yielded a request to r, if r is more open. It returns nil otherwise.
func (t *Table) vacatedService(q *routing.Request, r *Result) *routing.Rule {
	if t.Plan.Counts.Inactive == 0 || r.Err != nil {
		return nil
	}
	return t.Served.Vacated(q, r.Rule, func(service *routing.Rule) bool {
		taker := t.Effective(r.Decision)
		if replaced := replacedBy(service); replaced != nil && t.moreOpen(taker, replaced) {
			return true
		}
		return t.Plan.OpensService(taker, RouteOf(service))
	})
}

// inactiveRoute returns a guard of r that is outside its schedule, or else a stricter route that the request has passed
// only because of its schedule. It returns nil if there is neither.
func (t *Table) inactiveRoute(q *routing.Request, r *Result) *plan.Route {
	for guard := range r.Guards() {
		if !isActive(guard, q) {
			return guard
		}
	}
	if q.At.IsZero() { // the request has met no schedule
		return nil
	}
	isOpenAPI := r.Route != nil && r.Route == t.Plan.Settings.OpenAPIRoute
	return RouteOf(t.Served.Inactive(q, r.Rule, t.Replaced, func(inactive *routing.Rule) bool {
		precedes := !isOpenAPI || RouteOf(inactive).Spec.NamesPaths()
		return precedes && t.moreOpen(t.Effective(r.Decision), RouteOf(inactive))
	}))
}

// isActive is true for an invalid route, because its schedule may be incomplete.
func isActive(r *plan.Route, q *routing.Request) bool {
	if r.Invalid || !r.Spec.IsScheduled() {
		return true
	}
	schedule := routing.Schedule{From: r.Spec.ActiveFrom.Time, Until: r.Spec.ActiveUntil.Time}
	return schedule.Active(q.Now())
}
