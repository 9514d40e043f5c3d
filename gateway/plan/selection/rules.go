package selection

import (
	"cmp"
	"slices"

	"grapevine/gateway/plan"
	"grapevine/gateway/routing"
)

// This file has the rules of Decide, in their order. They run for each request, so each first checks in Plan.Counts whether the
// plan has any route that it applies to.

// claim returns a configured route that keeps generated routes from getting a request, or nil. That is a route that names the
// request's host, or that restricts its path. matched is the rule that matches the request, and may be nil.
// docs/design/kubernetes.md#namespaces has the reasons.
func (t *Table) claim(q *routing.Request, matched *routing.Rule) *plan.Route {
	// A generated route must not come between an announced route and its guard either.
	if matched == nil || (!matched.Managed && !matched.Inherits()) {
		return nil
	}
	if owner := t.ownerOfHost(q, matched); owner != nil {
		return owner
	}
	mayRestrict := t.Plan.Counts.Rejecting > 0 || t.OpenAPI != nil || t.Plan.Settings.Tenancy != nil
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

// replacedGuard returns a file's restricted route that would get the request if a service hadn't replaced it, or nil. For
// example, the file protects /reports, and a service with the same id announces /stats. Requests for /reports must not fall to a
// catch-all.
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

// guard returns the restricted route that would get a request if there were no announcements, or nil. taken is the rule that gets
// it now.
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

// hiddenWithQuota returns the route that would get a request without the service, if that route has a quota, or nil. It skips the
// routes with inheritAccess that have none.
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

// standbys returns the bits for Decision.Standbys: the standbys that may get a request. It prefers those that need no further
// access rules and have the same path prefix as the elected instances.
//
// A standby with further access rules is chosen only while no elected instance can serve, because its rules then apply to the
// whole request. It is not chosen while an elected instance waits for a trial request either. That instance would never recover
// if these rules rejected all its clients.
func (t *Table) standbys(q *routing.Request, r *Result) uint64 {
	ref := r.Route.Cluster
	if ref == nil || !ref.HasSubsets || t.Plan.Counts.WithStandby == 0 || t.HealthOf == nil {
		return 0
	}
	c := t.Plan.Resolve(ref)
	all, health := c.Standbys(), t.HealthOf(r.Rule)
	if all == nil || health == nil || c.SideOf(r.Route) != nil {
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

// vacatedService returns the rule of a stopped service that used to get the request, if the route of r is more open than that
// service. The request then stays with the service. Otherwise it returns nil.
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

// inactiveRoute returns a route that closes the request because it is outside its schedule, or nil. That is a guard of r, or a
// stricter route that would get the request during its schedule.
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

// isActive reports whether a route is within its schedule. It is true for an invalid route, whose schedule may be incomplete.
func isActive(r *plan.Route, q *routing.Request) bool {
	if r.Invalid || !r.Spec.IsScheduled() {
		return true
	}
	schedule := routing.Schedule{From: r.Spec.ActiveFrom.Time, Until: r.Spec.ActiveUntil.Time}
	return schedule.Active(q.Now())
}
