package plan

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"grapevine/gateway/spec"
)

// maxQuotaNotices ends the search for notices, which may compare each written consumer with many routes.
const maxQuotaNotices = 20

// QuotaNotices returns a notice for each quota or plan that a change ends, lets begin at zero or leaves without callers, and for
// each stricter limit of a route that a plan newly lifts.
func QuotaNotices(before, after *Plan) spec.Faults {
	q := &quotaChange{before: before, after: after}
	for c := range after.Since(before) {
		switch {
		case len(q.notices) >= maxQuotaNotices:
			return q.notices
		case strings.HasPrefix(c.Key, RoutePrefix):
			q.checkRoute(c.Key, c.Old.configuredRoute(), c.Now.configuredRoute())
		case strings.HasPrefix(c.Key, PolicyPrefix):
			q.checkPolicy(c.Key)
		case strings.HasPrefix(c.Key, TenantPrefix) && c.Old != nil && c.Now != nil:
			q.checkQuotas(c.Key, "limits.rate", policyOfTenant(c.Old.Tenant), policyOfTenant(c.Now.Tenant))
		case strings.HasPrefix(c.Key, ConsumerPrefix) && c.Now != nil:
			q.checkHolders(c.Key)
		}
	}
	if before.Settings.Auth != after.Settings.Auth {
		q.checkHolders(authKey)
		q.checkProviders()
	}
	q.checkQuotas(configPrefix+"edge", "rate", []spec.Name{lowerName(before.Settings.Edge.Rate)}, []spec.Name{lowerName(after.Settings.Edge.Rate)})
	return q.notices
}

// configuredRoute returns the route of a key or a file, even if an announced one replaces it. v may be nil.
func (v *Verdict) configuredRoute() *Route {
	if v == nil {
		return nil
	}
	return cmp.Or(v.Replaced, v.Route)
}

func policyOfTenant(t *Tenant) []spec.Name {
	if t == nil || t.Spec == nil || t.Spec.Limits == nil {
		return nil
	}
	return []spec.Name{lowerName(t.Spec.Limits.Rate)}
}

type quotaChange struct {
	before, after *Plan
	notices       spec.Faults
	limited       []*Route // see routesLimitingCallers
}

func (q *quotaChange) add(key, field, format string, args ...any) {
	q.notices = append(q.notices, spec.Fault{Key: key, Field: field, Problem: fmt.Sprintf(format, args...)})
}

// checkQuotas compares the policies that a field named before with those that it names now.
func (q *quotaChange) checkQuotas(key, field string, old, now []spec.Name) {
	added := slices.IndexFunc(now, func(name spec.Name) bool { return !slices.Contains(old, name) && q.after.hasQuota(name) })
	for _, name := range old {
		switch {
		case slices.Contains(now, name) || !q.before.hasQuota(name):
		case added >= 0:
			q.add(key, field, "the quota of policy %s has its own counts, so what was used of %s doesn't count there", now[added], name)
		default:
			q.add(key, field, "the quota of policy %s no longer limits or counts these requests", name)
		}
	}
}

func (q *quotaChange) checkRoute(key string, old, now *Route) {
	if now == nil || now.Blocked {
		return
	}
	q.checkQuotas(key, "limits", policiesOf(old), policiesOf(now))
	q.notices = append(q.notices, q.after.UncountedQuotas(now)...)
	countsCallers := slices.ContainsFunc(q.after.QuotasOf(now), func(name spec.Name) bool { return q.after.Policy(name).By == "caller" })
	if countsCallers && len(q.before.QuotasOf(old)) > 0 && namesCallers(old) && namesCallers(now) && sourceOf(old) != sourceOf(now) {
		q.add(key, "", "its callers are now named by another service, header or provider, so their counts in quotas begin at zero")
	}
	if !slices.Equal(policiesOf(old), policiesOf(now)) {
		q.checkLiftedOn(now)
	}
}

// sourceOf describes who names the users of a route. Quotas count the users of each source separately.
func sourceOf(r *Route) (source [3]string) {
	if f := r.Spec.ForwardAuth; f != nil && f.PrincipalHeader != "" {
		address, _ := f.URL.Split()
		source[0] = cmp.Or(string(f.Cluster), string(address))
		source[1] = strings.ToLower(string(f.PrincipalHeader))
	}
	if identifiesByToken(r) {
		source[2] = r.Tokens.Provider
	}
	return source
}

func (q *quotaChange) checkPolicy(key string) {
	name := spec.Name(IDOf(key))
	old, now := q.before.Policy(name), q.after.Policy(name)
	switch {
	case old == nil || old.Quota == nil:
	case now == nil || now.Quota == nil:
		q.add(key, "quota", "is gone, so requests are no longer limited or counted by it")
	case old.By != now.By || (old.Quota.Period == "day") != (now.Quota.Period == "day"):
		q.add(key, "quota", "its counts begin at zero, because by or the period has changed")
	}
	wasPlan, isPlan := old != nil && old.By == "caller", now != nil && now.By == "caller"
	for _, h := range q.after.holdersAt(authKey) {
		if wasPlan && !isPlan && slices.Contains(h.plans, name) {
			q.add(key, "", "was a plan in %s; now only the policies of the routes limit its users", h.field)
		}
	}
	if !isPlan || now.Quota == nil || (wasPlan && old.Quota != nil) {
		return
	}
	for user := range q.after.Users.Under(dependencyOnPolicy(string(name)) + " " + RoutePrefix) {
		_, route, _ := strings.Cut(user, " ")
		if r := q.after.Verdicts.Get(route).GetRoute(); r != nil && len(q.notices) < maxQuotaNotices {
			q.notices = append(q.notices, q.after.UncountedQuotas(r)...)
		}
	}
}

// checkHolders compares the plans of a consumer, or those of the providers.
func (q *quotaChange) checkHolders(key string) {
	before := map[string][]spec.Name{}
	for _, h := range q.before.holdersAt(key) {
		before[h.field] = h.plans
	}
	for _, h := range q.after.holdersAt(key) {
		old := before[h.field]
		delete(before, h.field)
		if slices.Equal(old, h.plans) {
			continue
		}
		q.checkQuotas(key, h.field, old, h.plans)
		q.notices = append(q.notices, q.after.unusedPlan(h)...)
		h.plans = slices.DeleteFunc(h.plans, func(name spec.Name) bool { return slices.Contains(old, name) })
		q.checkLifted(key, h, q.routesLimitingCallers())
	}
	for field, old := range before {
		q.checkQuotas(key, field, old, nil)
	}
}

// checkProviders finds a provider whose users get other identities.
func (q *quotaChange) checkProviders() {
	old, now := q.before.Settings.Auth, q.after.Settings.Auth
	if old == nil || now == nil {
		return
	}
	for _, policy := range q.after.Policies() {
		if policy.Quota == nil || policy.By != "caller" {
			continue
		}
		for name, provider := range old.Providers {
			kept := now.Providers[name]
			if kept == nil || (kept.Authority != provider.Authority && len(kept.Issuers) > 0) {
				q.add(authKey, "providers."+string(name), "quotas count users by the name and the issuer of their provider, so the counts of these may begin at zero")
			}
		}
		return
	}
}

// routesLimitingCallers returns the routes with a policy that a plan would replace.
func (q *quotaChange) routesLimitingCallers() []*Route {
	if q.limited == nil {
		q.limited = []*Route{}
		for r := range q.after.routes {
			if slices.ContainsFunc(policiesOf(r), q.after.isReplaceable) {
				q.limited = append(q.limited, r)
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
	if !slices.ContainsFunc(policiesOf(r), q.after.isReplaceable) {
		return
	}
	for _, h := range q.after.holdersAt(authKey) {
		if q.checkLifted(r.Key, h, []*Route{r}) {
			return
		}
	}
	for key := range q.after.Verdicts.Under(ConsumerPrefix) {
		for _, h := range q.after.holdersAt(key) {
			if q.checkLifted(r.Key, h, []*Route{r}) {
				return
			}
		}
	}
}

// checkLifted adds a notice about key for each stricter policy of the routes that the holder's plans replace. It reports whether
// there is one.
func (q *quotaChange) checkLifted(key string, h planHolder, routes []*Route) bool {
	var named []spec.Name
	for _, r := range routes {
		for _, own := range policiesOf(r) {
			if !q.after.isReplaceable(own) || slices.Contains(named, own) || !h.uses(r) {
				continue
			}
			i := slices.IndexFunc(h.plans, func(plan spec.Name) bool { return lifts(q.after.Policy(plan), q.after.Policy(own)) })
			if i >= 0 {
				named = append(named, own)
				q.add(key, "", "the plan %s replaces the stricter policy %s on route %s; to apply both, set keepWithPlan in %s%[2]s", h.plans[i], own, r.ID, PolicyPrefix)
			}
		}
	}
	return named != nil
}

// lifts reports whether a plan, which may be nil, admits more than a route's policy.
func lifts(plan, own *spec.Policy) bool {
	if plan == nil || plan.By != "caller" {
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
