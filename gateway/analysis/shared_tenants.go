package analysis

import (
	"maps"
	"slices"
	"strings"

	"grapevine/gateway/plan"
	"grapevine/gateway/spec"
	"grapevine/internal/base/finding"
	"grapevine/internal/base/xslices"
)

// This file compares the clusters to which the samples of tenants go before and after a change.

// maxTenants is how many tenants a finding looks for.
const maxTenants = 100

// sharedTenants finds the routes that send a tenant to a shared cluster, which has had its own for the same requests. That is critical if
// one route does both, and a warning if the requests pass to another route, as to that of a new service.
func sharedTenants(c *Change) (found []effect) {
	if c.Before.Settings.Tenancy == nil {
		return nil
	}
	s := newSampler(c)
	moved := map[[2]string][]sharedTenant{} // by the clusters of two routes
	reported := map[[2]string]bool{}
	for _, p := range c.samples().list {
		from, to := p.before.Route, p.route
		if from == nil || reported[[2]string{from.Key, to.Key}] || !s.mayShare(from, to) {
			continue
		}
		clusters := [2]string{strings.Join(c.Before.Deliveries(from, plan.Direct).IDs(), " "), strings.Join(c.After.Deliveries(to, plan.Direct).IDs(), " ")}
		if _, isKnown := moved[clusters]; !isKnown {
			moved[clusters] = nil
			for t, cluster := range plan.NewlyShared(c.Before, c.After, from, to) {
				moved[clusters] = append(moved[clusters], sharedTenant{t, cluster})
			}
		}
		if e := s.sharing(p, moved[clusters]); e.Key != "" {
			reported[[2]string{from.Key, to.Key}] = true
			found = append(found, e)
		}
	}
	return found
}

// sharedTenant is a tenant before a change, and the id of the shared cluster that it may reach afterwards.
type sharedTenant struct {
	*plan.Tenant
	cluster string
}

// sharing returns the finding for those of some tenants that can send a sample, or the zero effect if none can.
func (s *sampler) sharing(p sample, tenants []sharedTenant) (e effect) {
	var ids []string
	own := ruleOf(p.route)
	for _, t := range tenants {
		for _, host := range s.hostsOfTenant(t.Tenant, p) {
			q := *p.Request
			q.Host = sampleHost(host)
			if len(own.Hosts) > 0 && own.HostRank(q.Host) == 0 {
				continue
			}
			sent := s.decide(&q, p.other)
			if !sameKey(sent.before.Route, p.before.Route) || !sameKey(sent.route, p.route) || !isServed(sent.before) || !isServed(sent.after) {
				continue
			}
			ids = append(ids, t.ID)
			if len(ids) <= maxPlaces {
				e.opens = append(e.opens, sent.place())
			}
			break
		}
		if len(ids) == maxTenants {
			break
		}
	}
	if ids == nil {
		return e
	}
	first := tenants[slices.IndexFunc(tenants, func(t sharedTenant) bool { return t.ID == ids[0] })]
	e.Key, e.opens = p.route.Key, slices.Compact(e.opens)
	e.Problem, e.remedy = plan.SharedUse(ids, first.cluster)
	e.Problem += ", such as those for " + placeOn(p.Request, e.opens[0].Host)
	if s.After.Settings.Tenancy == nil || s.After.Results.Get(plan.TenantPrefix+first.ID) == nil {
		e.remedy = "keep the tenant and " + plan.TenancyKey + "; to refuse its requests, give the tenant enabled=false"
	}
	if !sameKey(p.before.Route, p.route) {
		e.severity = finding.Warning
	}
	return e
}

// hostsOfTenant returns the hosts on which a sample may be a tenant's: the tenant's own, and any if a token, a header or the path can name it.
func (s *sampler) hostsOfTenant(t *plan.Tenant, p sample) (hosts []spec.Host) {
	tenancy := s.Before.Settings.Tenancy
	before := linter{Change: s.Change, plan: s.Before}
	for _, source := range tenancy.Sources() {
		switch source {
		case spec.TenantByHost:
			hosts = append(hosts, t.Hosts...)
		case spec.TenantBySubdomain:
			for _, name := range append([]spec.TenantID{spec.TenantID(t.ID)}, t.Aliases...) {
				hosts = append(hosts, spec.Host(name)+"."+tenancy.Domain)
			}
		default:
			if before.canNameTenant(source, nil, s.RoutesBefore.Effective(p.before.Decision)) {
				hosts = append(hosts, spec.Host(p.Host))
			}
		}
	}
	return hosts
}

// mayShare returns false if no tenant leaves its own cluster when requests pass from one route to another.
func (s *sampler) mayShare(from, to *plan.Route) bool {
	if s.Before.Settings.Tenancy == nil {
		return false
	}
	ids := s.Before.Deliveries(from, plan.Direct).IDs()
	isChanged := !slices.Equal(ids, s.After.Deliveries(to, plan.Direct).IDs()) || s.changesTenants
	return isChanged && slices.ContainsFunc(ids, s.Before.ConcernsTenants)
}

// routesOfRemappedTenants returns the keys of the routes whose cluster a tenant no longer replaces.
func (c *Change) routesOfRemappedTenants() (keys []string) {
	ids := map[string]bool{}
	for change := range c.tenantChanges {
		for id := range change.Old.Replacements() {
			ids[id] = ids[id] || change.Now.Replacements()[id] == ""
		}
	}
	for id, isRemoved := range ids {
		if isRemoved {
			keys = slices.AppendSeq(keys, c.Before.RoutesUsing(plan.ClusterPrefix+id))
		}
	}
	return xslices.Distinct(keys)
}

// tenantChanges yields the changes of the tenants that get other clusters. If tenancy begins or ends, that includes all tenants.
func (c *Change) tenantChanges(yield func(plan.Change) bool) {
	hadTenancy, hasTenancy := c.Before.Settings.Tenancy != nil, c.After.Settings.Tenancy != nil
	changes := c.changes
	if c.all || (!hadTenancy && !hasTenancy) {
		return
	}
	if hadTenancy != hasTenancy {
		changes = nil
		for key, v := range c.Before.Results.Under(plan.TenantPrefix) {
			changes = append(changes, plan.Change{Key: key, Old: v})
		}
	}
	for _, change := range changes {
		if !maps.Equal(change.Old.Replacements(), change.Now.Replacements()) && !yield(change) {
			return
		}
	}
}

// besideTenantClusters returns the searches for the routes that meet other guards, because a tenant's cluster counts as the one that it
// replaces.
func (c *Change) besideTenantClusters() pathSearches {
	searches, seen := pathSearches{}, map[[2]string]bool{}
	for change := range c.tenantChanges {
		for _, replacements := range []map[string]string{change.Old.Replacements(), change.Now.Replacements()} {
			for shared, key := range replacements {
				pair := [2]string{shared, plan.IDOf(key)}
				if !seen[pair] && change.Old.Replacements()[shared] != change.Now.Replacements()[shared] {
					seen[pair] = true
					c.addRestrictedPaths(searches, pair[0], pair[1])
					c.addRestrictedPaths(searches, pair[1], pair[0])
				}
			}
		}
	}
	return searches
}

// addRestrictedPaths adds the searches at one cluster for the paths that are protected at another one. Both are ids.
func (c *Change) addRestrictedPaths(searches pathSearches, cluster, protected string) {
	backendsOf := func(id string) []string {
		return c.After.WithClusters(append(c.After.Results.Get(plan.ClusterPrefix+id).GetCluster().ListedEndpoints(), id))
	}
	backends := backendsOf(cluster)
	if !c.After.HasRoutesAt(backends, "") {
		return
	}
	for key := range c.After.RestrictedAt(backendsOf(protected)) {
		for _, guard := range c.After.Results.Get(key).Routes() {
			searches.add(backends, restrictedStarts(guard))
		}
	}
}
