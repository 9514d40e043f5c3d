package plan

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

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
		case strings.HasPrefix(c.Key, TenantPrefix):
			q.checkQuotas(c.Key, "limits.rate", policyOfTenant(c.Old), policyOfTenant(c.Now))
		case strings.HasPrefix(c.Key, ListenerPrefix):
			q.checkQuotas(c.Key, "edge.rate", before.policyOfListener(c.Key), after.policyOfListener(c.Key))
		case strings.HasPrefix(c.Key, ConsumerPrefix) && c.Now != nil:
			q.checkHolders(c.Key)
		}
	}
	if before.Settings.Auth != after.Settings.Auth {
		q.checkHolders(authKey)
		q.checkProviders()
	}
	q.checkQuotas(configPrefix+"edge", "rate", policyOfEdge(&before.Settings.Edge), policyOfEdge(&after.Settings.Edge))
	return q.notices
}

func policyOfEdge(e *spec.Edge) []spec.Name {
	if e.Enabled != nil && !*e.Enabled {
		return nil
	}
	return []spec.Name{lowerName(e.Rate)}
}

// policyOfListener returns the policy of the edge that applies on the listener with a key.
func (p *Plan) policyOfListener(key string) []spec.Name {
	if l := p.Settings.Listeners[spec.ListenerName(IDOf(key))].Spec; l != nil && l.Edge != nil {
		return policyOfEdge(l.Edge)
	}
	return policyOfEdge(&p.Settings.Edge)
}

// configuredRoute returns the route of a key or a file, even if an announced one replaces it. v may be nil.
func (v *Result) configuredRoute() *Route {
	if v == nil {
		return nil
	}
	return cmp.Or(v.Replaced, v.Route)
}

func policyOfTenant(v *Result) []spec.Name {
	if v == nil || v.Tenant == nil || v.Tenant.Spec == nil || v.Tenant.Spec.Limits == nil {
		return nil
	}
	return []spec.Name{lowerName(v.Tenant.Spec.Limits.Rate)}
}

type quotaChange struct {
	before, after *Plan
	notices       spec.Faults
	limited       []*Route          // the routes with a policy that a caller's plan would replace
	users         map[spec.Name]int // how many of these have a policy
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
	if now == nil {
		q.checkDeletedRoute(key, old)
		return
	}
	if now.Invalid {
		return
	}
	q.checkExemptions(key, old, now)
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

// checkDeletedRoute takes a new route with the same policy for the old one under another name.
func (q *quotaChange) checkDeletedRoute(key string, old *Route) {
	for _, name := range q.before.QuotasOf(old) {
		isRenamed := q.after.hasRoute(func(r *Route) bool {
			return q.before.Results.Get(r.Key) == nil && slices.Contains(q.after.QuotasOf(r), name)
		})
		if !isRenamed {
			q.add(key, "", "the quota of policy %s no longer limits or counts its requests, even if another route takes them", name)
		} else if q.after.Policy(name).By == "route" {
			q.add(key, "", "the quota of policy %s counts by the route's name, so a renamed route begins at zero", name)
		}
	}
}

// checkExemptions finds requests of a route that its quotas leave out.
func (q *quotaChange) checkExemptions(key string, old, now *Route) {
	for _, name := range q.after.QuotasOf(now) {
		if q.after.Policy(name).By == "tenant" && q.after.Settings.Tenancy == nil {
			q.add(key, "limits", "the quota of policy %s counts nobody, because there are no tenants without %stenancy", name, configPrefix)
		}
		if old == nil {
			continue
		}
		for _, client := range now.Spec.UnlimitedClients {
			if !slices.Contains(old.Spec.UnlimitedClients, client) {
				q.add(key, "unlimitedClients", "the quota of policy %s doesn't count the requests of these clients", name)
				break
			}
		}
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
		q.add(key, "quota", "is gone, so no request is limited or counted by it any more")
	case old.By != now.By || (old.Quota.Period == "day") != (now.Quota.Period == "day"):
		q.add(key, "quota", "its counts begin at zero, because by or the period has changed")
	}
	wasPlan := old != nil && old.By == "caller"
	isPlan := now != nil && now.By == "caller"
	for _, h := range q.after.holdersAt(authKey) {
		if wasPlan && !isPlan && slices.Contains(h.plans, name) {
			q.add(key, "", "was a plan in %s; now only the policies of the routes limit its users", h.field)
		}
	}
	q.checkLiftedBy(key, name)
	if !isPlan || now.Quota == nil || (wasPlan && old.Quota != nil) {
		return
	}
	for user := range q.after.Users.Under(dependencyOnPolicy(string(name)) + " " + RoutePrefix) {
		_, route, _ := strings.Cut(user, " ")
		if r := q.after.Results.Get(route).GetRoute(); r != nil && len(q.notices) < maxQuotaNotices {
			q.notices = append(q.notices, q.after.UncountedQuotas(r)...)
		}
	}
}

// checkHolders compares the plans of a consumer, or the plans of the providers.
func (q *quotaChange) checkHolders(key string) {
	before := map[string]planHolder{}
	for _, h := range q.before.holdersAt(key) {
		before[h.field] = h
	}
	for _, h := range q.after.holdersAt(key) {
		old, had := before[h.field]
		delete(before, h.field)
		if had && old.claim != h.claim && slices.ContainsFunc(old.plans, q.before.hasQuota) {
			q.add(key, h.field+".claim", "users whose tokens lack the new claim lose their plan and its quota")
		}
		if slices.Equal(old.plans, h.plans) {
			continue
		}
		if had {
			q.checkQuotas(key, h.field, old.plans, h.plans)
		} else if q.before.Results.Get(key) != nil && !slices.ContainsFunc(h.plans, q.after.hasQuota) {
			q.checkQuotas(key, h.field, q.quotasWithoutPlan(h), h.plans)
		}
		q.notices = append(q.notices, q.after.unusedPlan(h)...)
		q.checkLifted(key, h, q.routesLimitingCallers(), func(plan, _ spec.Name) bool { return !slices.Contains(old.plans, plan) })
	}
	for field, old := range before {
		q.checkQuotas(key, field, old.plans, q.quotasWithoutPlan(old))
	}
}

// quotasWithoutPlan returns the routes' quotas that a holder's plans replace.
func (q *quotaChange) quotasWithoutPlan(h planHolder) (names []spec.Name) {
	for _, r := range q.routesLimitingCallers() {
		for _, name := range q.after.QuotasOf(r) {
			if q.after.isReplaceable(name) && !slices.Contains(names, name) && h.uses(r) {
				names = append(names, name)
			}
		}
	}
	return names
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
