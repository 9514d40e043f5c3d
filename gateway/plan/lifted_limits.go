package plan

import (
	"cmp"
	"slices"
	"time"

	"grapevine/gateway/spec"
)

// This file finds the limits of routes that a change lets a plan lift.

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

func (p *Plan) isReplaceable(name spec.Name) bool {
	policy := p.Policy(name)
	return policy != nil && policy.By == "caller" && !policy.KeepWithPlan
}

// checkLiftedOn finds the first plan that lifts a limit of a route.
func (q *quotaChange) checkLiftedOn(r *Route) {
	if slices.ContainsFunc(policiesOf(r), q.after.isReplaceable) {
		q.checkFirstLifted(r.Key, []*Route{r}, func(_, _ spec.Name) bool { return true })
	}
}

// checkLiftedBy finds the first plan that lifts a limit since a policy has changed, which may be either of the two.
func (q *quotaChange) checkLiftedBy(key string, name spec.Name) {
	isNew := func(plan, own spec.Name) bool {
		return (plan == name || own == name) && q.after.lifts(plan, own) && !q.before.lifts(plan, own)
	}
	for other := range q.after.Policies() {
		if isNew(name, spec.Name(other)) || isNew(spec.Name(other), name) {
			q.checkFirstLifted(key, q.routesLimitingCallers(), isNew)
			return
		}
	}
}

func (q *quotaChange) checkFirstLifted(key string, routes []*Route, isNew func(plan, own spec.Name) bool) {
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
					return slices.ContainsFunc(policiesOf(r), func(own spec.Name) bool { return isNew(plan, own) && q.after.lifts(plan, own) })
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
func (q *quotaChange) checkLifted(key string, h planHolder, routes []*Route, isNew func(plan, own spec.Name) bool) bool {
	var named []spec.Name
	for _, r := range routes {
		for _, own := range policiesOf(r) {
			i := slices.IndexFunc(h.plans, func(plan spec.Name) bool { return isNew(plan, own) && q.after.lifts(plan, own) })
			if i >= 0 && !slices.Contains(named, own) && h.uses(r) && !q.isUpgrade(h.plans[i], own) {
				named = append(named, own)
				q.add(key, "", "the plan %s replaces the stricter policy %s on route %s; if a limit must hold for every plan, give that route a policy of its own with keepWithPlan",
					h.plans[i], own, r.ID)
			}
		}
	}
	return named != nil
}

// isUpgrade reports whether a plan with a quota replaces the default plan: a quota of all routes that limit callers.
func (q *quotaChange) isUpgrade(plan, own spec.Name) bool {
	routes := q.routesLimitingCallers()
	return q.after.hasQuota(plan) && q.after.hasQuota(own) && q.users[own] == len(routes)
}

// lifts reports whether a plan replaces a route's policy, and admits more.
func (p *Plan) lifts(planName, ownName spec.Name) bool {
	plan, own := p.Policy(planName), p.Policy(ownName)
	if plan == nil || plan.By != "caller" || !p.isReplaceable(ownName) {
		return false
	}
	moreInWindow := own.Limit > 0 && (plan.Limit == 0 || plan.Limit > own.Limit || perSecond(plan) > perSecond(own))
	moreInPeriod := own.Quota != nil && (plan.Quota == nil || perMonth(plan.Quota) > perMonth(own.Quota))
	return moreInWindow || moreInPeriod
}

func perSecond(p *spec.Policy) float64 {
	return float64(p.Limit) / cmp.Or(time.Duration(p.Window), spec.DefaultRateWindow).Seconds()
}

func perMonth(q *spec.Quota) int64 {
	if q.Period == "day" {
		return 31 * int64(q.Limit)
	}
	return int64(q.Limit)
}
