package plan

import (
	"cmp"
	"slices"
	"time"

	"grapevine/gateway/spec"
)

// This file warns when a change lets a plan lift the limit of a route. Here, a plan is the policy of a consumer, or of a provider's
// users, and not the type Plan. For these callers, it replaces each policy of a route that has by=caller and lacks keepWithPlan. It
// lifts the limit if it admits more than the policy that it replaces.
//
// For example, the route for /login allows each caller 5 requests a minute, and a consumer gets a plan with 1,000 a minute. That
// consumer may then try 1,000 logins a minute.
//
// A holder is a consumer or a provider that has plans. The parameter isNew selects the pairs of a plan and a route's policy that the
// change concerns.

// routesLimitingCallers returns the routes with a policy that a plan would replace.
func (q *quotaChange) routesLimitingCallers() []*Route {
	if q.limited == nil {
		q.limited, q.users = []*Route{}, map[spec.Name]int{}
		for r := range q.after.routes {
			if slices.ContainsFunc(policiesOf(r), q.after.isReplaceable) {
				q.limited = append(q.limited, r)
				for _, name := range policiesOf(r) {
					q.users[name]++
				}
			}
		}
	}
	return q.limited
}

// isReplaceable reports whether a caller's plan replaces the policy with this name.
func (p *Plan) isReplaceable(name spec.Name) bool {
	policy := p.Policy(name)
	return policy != nil && policy.By == "caller" && !policy.KeepWithPlan
}

// checkLiftedOn adds notices for the first holder whose plan lifts a limit of the route r.
func (q *quotaChange) checkLiftedOn(r *Route) {
	if slices.ContainsFunc(policiesOf(r), q.after.isReplaceable) {
		q.checkFirstLifted(r.Key, []*Route{r}, func(_, _ spec.Name) bool { return true })
	}
}

// checkLiftedBy adds notices if the change of the policy with this key and name makes a plan lift a limit. The changed policy may be
// the plan, or the route's policy that the plan replaces.
func (q *quotaChange) checkLiftedBy(key string, name spec.Name) {
	isNew := func(plan, routePolicy spec.Name) bool {
		return (plan == name || routePolicy == name) && q.after.lifts(plan, routePolicy) && !q.before.lifts(plan, routePolicy)
	}
	for other := range q.after.Policies() {
		if isNew(name, spec.Name(other)) || isNew(spec.Name(other), name) {
			q.checkFirstLifted(key, q.routesLimitingCallers(), isNew)
			return
		}
	}
}

// checkFirstLifted calls checkLifted for the providers and then for the consumers, and stops at the first holder with a notice.
func (q *quotaChange) checkFirstLifted(key string, routes []*Route, isNew func(plan, routePolicy spec.Name) bool) {
	for _, h := range q.after.holdersAt(authKey) {
		if q.checkLifted(key, h, routes, isNew) {
			return
		}
	}
	harmless := map[spec.Name]bool{} // plans that lift nothing on any of the routes, so that most consumers cost little
	for holder := range q.after.Results.Under(ConsumerPrefix) {
		for _, h := range q.after.holdersAt(holder) {
			plan := h.plans[0]
			if _, known := harmless[plan]; !known {
				harmless[plan] = !slices.ContainsFunc(routes, func(r *Route) bool {
					return slices.ContainsFunc(policiesOf(r), func(routePolicy spec.Name) bool { return isNew(plan, routePolicy) && q.after.lifts(plan, routePolicy) })
				})
			}
			if !harmless[plan] && q.checkLifted(key, h, routes, isNew) {
				return
			}
		}
	}
}

// checkLifted adds a notice about key for each stricter policy of the routes that the holder's plans newly replace. It reports
// whether there is one.
func (q *quotaChange) checkLifted(key string, h planHolder, routes []*Route, isNew func(plan, routePolicy spec.Name) bool) bool {
	var named []spec.Name
	for _, r := range routes {
		for _, routePolicy := range policiesOf(r) {
			i := slices.IndexFunc(h.plans, func(plan spec.Name) bool { return isNew(plan, routePolicy) && q.after.lifts(plan, routePolicy) })
			if i >= 0 && !slices.Contains(named, routePolicy) && h.uses(r) && !q.isUpgrade(h.plans[i], routePolicy) {
				named = append(named, routePolicy)
				q.add(key, "", "the plan %s replaces the stricter policy %s on route %s; if a limit must hold for every plan, give that route a policy of its own with keepWithPlan",
					h.plans[i], routePolicy, r.ID)
			}
		}
	}
	return named != nil
}

// isUpgrade reports whether replacing routePolicy is what the plan is meant for, and needs no notice. That is so if both have a
// quota, and all routes with a replaceable policy have routePolicy, which thus serves as the default plan.
func (q *quotaChange) isUpgrade(plan, routePolicy spec.Name) bool {
	routes := q.routesLimitingCallers()
	return q.after.hasQuota(plan) && q.after.hasQuota(routePolicy) && q.users[routePolicy] == len(routes)
}

// lifts reports whether a plan replaces a route's policy, and admits more.
func (p *Plan) lifts(planName, policyName spec.Name) bool {
	plan, routePolicy := p.Policy(planName), p.Policy(policyName)
	if plan == nil || plan.By != "caller" || !p.isReplaceable(policyName) {
		return false
	}
	moreInWindow := routePolicy.Limit > 0 && (plan.Limit == 0 || plan.Limit > routePolicy.Limit || perSecond(plan) > perSecond(routePolicy))
	moreInPeriod := routePolicy.Quota != nil && (plan.Quota == nil || perMonth(plan.Quota) > perMonth(routePolicy.Quota))
	return moreInWindow || moreInPeriod
}

// perSecond returns the policy's rate limit in requests per second.
func perSecond(p *spec.Policy) float64 {
	return float64(p.Limit) / cmp.Or(time.Duration(p.Window), spec.DefaultRateWindow).Seconds()
}

// perMonth returns how many requests the quota allows in a month of 31 days.
func perMonth(q *spec.Quota) int64 {
	if q.Period == "day" {
		return 31 * int64(q.Limit)
	}
	return int64(q.Limit)
}
