package plan

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"grapevine/gateway/spec"
)

// This file warns about changes that affect quotas in ways that are easy to miss. For example, a quota is counted under the name of
// its policy. If a route changes limits.rate from free to basic, every caller begins the month at zero again.
//
// In this file, a caller's plan is the policy of a consumer, or of a provider's users, which replaces the policies of routes for
// these callers. A holder is a consumer or a provider that has plans. Each method whose name begins with check adds its findings to
// quotaChange.notices.

// maxQuotaNotices is the number of notices at which the search stops, because it may compare each written consumer with many routes.
const maxQuotaNotices = 20

// QuotaNotices compares the configuration before and after a change. It returns a notice for each quota or caller's plan that no
// longer applies, begins to count at zero again, or counts nobody. It also returns a notice for each limit of a route that a
// caller's plan newly replaces with a more generous limit.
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

// policyOfEdge returns the name of the policy in the limits for all routes (gateway/config/edge) as a list for checkQuotas, or nil
// if these limits are disabled.
func policyOfEdge(e *spec.Edge) []spec.Name {
	if e.Enabled != nil && !*e.Enabled {
		return nil
	}
	return []spec.Name{lowerName(e.Rate)}
}

// policyOfListener returns the name of the policy that limits all requests on the listener with this key. The listener's field edge
// has precedence over gateway/config/edge.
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

// policyOfTenant returns the name of the policy of the tenant in v as a list for checkQuotas, or nil. v may be nil.
func policyOfTenant(v *Result) []spec.Name {
	if v == nil || v.Tenant == nil || v.Tenant.Spec == nil || v.Tenant.Spec.Limits == nil {
		return nil
	}
	return []spec.Name{lowerName(v.Tenant.Spec.Limits.Rate)}
}

// quotaChange compares the quotas before and after a change, and collects the notices.
type quotaChange struct {
	before, after *Plan
	notices       spec.Faults
	limited       []*Route          // caches the result of routesLimitingCallers
	users         map[spec.Name]int // how many of those routes have each policy, by its name
}

func (q *quotaChange) add(key, field, format string, args ...any) {
	q.notices = append(q.notices, spec.Fault{Key: key, Field: field, Problem: fmt.Sprintf(format, args...)})
}

// checkQuotas adds a notice for each policy with a quota that a field no longer names. old and now are the policies that the field
// names before and after the change.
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

// checkRoute compares the quotas of a route before and after the change. old and now are nil if the route doesn't exist or is
// disabled.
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
	if countsCallers && len(q.before.QuotasOf(old)) > 0 && namesCallers(old) && namesCallers(now) && identitySourceOf(old) != identitySourceOf(now) {
		q.add(key, "", "its callers are now named by another service, header or provider, so their counts in quotas begin at zero")
	}
	if !slices.Equal(policiesOf(old), policiesOf(now)) {
		q.checkLiftedOn(now)
	}
}

// checkDeletedRoute adds notices for the quotas of a deleted route. If the change also creates a route with the same policy, it
// assumes that the route was renamed.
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

// checkExemptions adds a notice if a route's quota counts by tenant although there is no tenancy, or if the change adds clients to
// the route's unlimitedClients.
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

// identitySourceOf returns what identifies the callers of a route: the forwardAuth service, its principalHeader, and the provider of
// tokens. Unused parts are empty. Quotas count the callers of each source separately.
func identitySourceOf(r *Route) (source [3]string) {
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

// checkPolicy compares the policy with this key before and after the change.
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

// checkHolders compares the plans that a key defines before and after the change. key is a consumer's key, or gateway/config/auth
// for the providers.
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

// quotasWithoutPlan returns the names of the routes' policies whose quotas would apply to the holder's callers if they had no plan.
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

// checkProviders adds a notice for each provider that was removed, or whose users may now have another issuer, if any quota counts
// by caller. Such users are counted as new callers.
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
