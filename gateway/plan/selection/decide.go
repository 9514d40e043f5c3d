// Package selection decides which route gets a request. The proxy, explanations and the review of changes all call Decide.
// docs/design/security.md#who-gets-a-request explains the rules and their order. They share one aim: no route lifts a restriction of the
// operator's routes, unless an operator has said so.
//
//   - A configured route is from the store or a file, an announced route from a service's instances, and a generated route from
//     the Kubernetes controller.
//   - The guard of a request is a restricted route whose checks apply although another route serves it: one that protects its
//     path, or one that would get it if there were no announcements.
//   - If the instances of a service announce different definitions, one definition is elected. Each other one is a standby.
package selection

import (
	"cmp"

	"grapevine/gateway/plan"
	"grapevine/gateway/routing"
)

// Closure is the reason why a request gets 404 although a route matches it.
type Closure uint8

const (
	// Open means that the request is served.
	Open Closure = iota
	// Reserved means that Decision.Guard serves the request's path only on a private listener (rule 3).
	Reserved
	// Replaced means that the request matches Decision.Guard, a file's route that a service with the same id has replaced (rule 2).
	Replaced
	// Inactive means that Decision.Route restricts access, and is outside its schedule.
	Inactive
	// Protected means that Decision.Guard protects the path, and doesn't exist for this request (rule 10).
	Protected
)

// Decision says how a request is served. Requests with equal decisions are served in the same way.
type Decision struct {
	// Route is nil if no route gets the request.
	Route *plan.Route
	// Guard is the restricted route whose access rules apply too, or nil.
	Guard *plan.Route
	// further has the other guards, if the request has several. Guards yields them all.
	further *guardList
	// Quota is the route whose quotas and unlimitedClients apply too, or nil.
	Quota *plan.Route
	// Standbys has a bit for each standby of Route that may get the request.
	Standbys uint64
	Closed   Closure
	// Withholds is set if the headers that Table.Withheld returns must be removed.
	Withholds bool
	// Overruled has the kinds of the checks of Route that don't apply, because guards with deeper paths replace them. guardOverruled
	// is the same for Guard.
	Overruled, guardOverruled plan.Kinds
}

// DecisionKey identifies a Decision in a map. It has no padding, so the runtime hashes it as one block and not field by field.
type DecisionKey struct {
	route, guard, quota       *plan.Route
	further                   *guardList
	standbys                  uint64
	closed, withholds         uint16
	overruled, guardOverruled uint16
}

// Key returns a value that is equal for equal decisions.
func (d Decision) Key() DecisionKey {
	key := DecisionKey{
		route: d.Route, guard: d.Guard, quota: d.Quota, further: d.further, standbys: d.Standbys,
		closed: uint16(d.Closed), overruled: uint16(d.Overruled), guardOverruled: uint16(d.guardOverruled),
	}
	if d.Withholds {
		key.withholds = 1
	}
	return key
}

// IsPlain reports whether Route serves the request just as it is written.
func (d Decision) IsPlain() bool {
	return d.Guard == nil && d.Quota == nil && d.Standbys == 0 && d.Closed == Open && !d.Withholds // the other fields need a Guard
}

// Result is a Decision with its reasons.
type Result struct {
	Decision
	// Rule is the rule of Route, or nil.
	Rule *routing.Rule
	// Protector is the guard that only rule 10 has added, or nil. Of several, it is the one with the widest path.
	Protector *plan.Route
	// Claim is a configured route that has priority over all generated routes for this request (rule 1), or nil.
	Claim *plan.Route
	// Evading is the more open route that matches the path as it is spelled, if the decision was made for the path in lower case.
	Evading *plan.Route
	// Err is set if servers may read the request in different ways, see routing.Match. It must then be refused.
	Err error
}

// replace discards the decision of r for another one.
func (r *Result) replace(rule *routing.Rule, d Decision) {
	r.Rule, r.Decision = rule, d
	r.Protector = nil
}

// Decide returns how a request is served, given m, the route that matches it. Schedules are compared with q.Now(). It applies
// ten rules, which the comments below refer to by number. In the examples, a configured route protects /admin/{**rest}.
//
//  1. Generated routes, whose rules are marked as Managed, get no requests for the hosts or restricted paths of configured routes.
//  2. If /admin is in a file, and a service with the same id announces /shop instead, /admin gets 404 and not a catch-all's response.
//  3. If /admin is only on a private listener, a service that announces /{**rest} doesn't get /admin on the public one.
//  4. A service that announces /admin/reports gets these requests, but with the restrictions of /admin.
//  5. That service also gets the quotas of the route that would have had the request.
//  6. If a standby serves the request, the access rules in the standby's definition apply too.
//  7. If a protected service has stopped, its requests stay with it, and don't go to a more open catch-all.
//  8. If /admin has a schedule, its requests get 404 outside that schedule, and don't go to a more open catch-all.
//  9. /ADMIN/users goes to /admin, and not to an open catch-all with the same backend.
//  10. /admin/export gets the checks of /admin, and so does a catch-all that forwards /admin/users to the same backend.
func (t *Table) Decide(q *routing.Request, m routing.Match) Result {
	r := t.decideAsSpelled(q, m)

	// 9. Capital letters don't evade a stricter route to the same backend.
	if hasCapitals(q.Path) {
		t.preferLowerCase(q, &r)
	}
	return r
}

// decideAsSpelled applies all rules except rule 9.
func (t *Table) decideAsSpelled(q *routing.Request, m routing.Match) (r Result) {
	// 1. A configured route keeps generated routes away from its host and its restricted paths.
	r.Claim = t.claim(q, m.Rule)
	if r.Claim != nil {
		q.WithoutManaged = true
		defer func() { q.WithoutManaged = false }()
		m = t.Match(q)
	}
	r.Rule, r.Err = m.Rule, m.Err
	r.Route = RouteOf(m.Rule)

	for r.Rule != nil && r.Err == nil {
		// 2. to 6. An announcement lifts no rule of the configured routes that it hides.
		t.inherit(q, &r)

		// 10. A protected path stays protected.
		if t.Protections.Any() && r.Err == nil && r.Closed == Open {
			e := t.exposureOf(r.Rule)
			r.Withholds = e.withholds
			if e.meetsGuards {
				t.protect(q, &r, e, true)
			}
		}

		// 7. The requests of a stopped service don't go to a more open route. Rules 2 to 6 then apply to that service.
		service := t.vacatedService(q, &r)
		if service == nil {
			break
		}
		r.replace(service, Decision{Route: RouteOf(service)})
	}
	if r.Err != nil || r.Closed == Protected {
		return r
	}

	// 8. A restricted route that is outside its schedule closes its paths.
	if inactive := t.inactiveRoute(q, &r); inactive != nil {
		r.replace(nil, Decision{Route: inactive, Closed: Inactive})
	}
	return r
}

// inherit applies the rules 2 to 6 to the route of r.Rule, and sets the fields of r accordingly.
func (t *Table) inherit(q *routing.Request, r *Result) {
	if !r.Rule.Inherits() {
		// 2. A configured route has matched. It may only have done so because a service has replaced a file's restricted route.
		r.Guard, r.Err = t.replacedGuard(q, r)
		if r.Guard != nil {
			r.Closed = Replaced
		}
		return
	}

	// 3. A service gets no path that a route has on another listener.
	r.Guard = t.reservation(q, r.Rule)
	if r.Guard != nil {
		r.Closed = Reserved
		return
	}

	// 4. It inherits the restrictions of the route that would get the request without announcements.
	r.Guard, r.Err = t.guard(q, r.Rule)
	t.addInheritingGuards(q, r)
	if r.Err != nil {
		return
	}
	if !r.Rule.Announced { // a configured route with inheritAccess: it has no standbys, and inherits only real quotas
		r.Quota = cmp.Or(t.guardWithQuota(r.Decision), t.hiddenWithQuota(q, r.Rule))
		return
	}

	// 5. It inherits that route's quotas too, even from an open route.
	r.Quota = t.quotaRoute(q, r.Rule, r.Guard)

	// 6. A standby that gets the request adds its own access rules.
	r.Standbys = t.standbys(q, r)
}
