package analysis

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"sync"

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
	s, arrivals := newSampler(c), sync.OnceValue(c.arrivals)
	moved := map[[2]string][]arrival{} // by the clusters of two routes
	reported := map[[2]string]bool{}
	for _, p := range c.samples().list {
		from, to := p.before.Route, p.route
		if from == nil || reported[[2]string{from.Key, to.Key}] || !s.mayShare(from, to) {
			continue
		}
		clusters := [2]string{strings.Join(c.Before.Deliveries(from, plan.Direct).IDs(), " "), strings.Join(c.After.Deliveries(to, plan.Direct).IDs(), " ")}
		if _, isKnown := moved[clusters]; !isKnown {
			moved[clusters] = xslices.Without(arrivals(), func(a arrival) bool { return plan.NewlyShared(a.old, a.now, from, to) == "" })
		}
		if e := s.sharing(p, moved[clusters]); e.Key != "" {
			reported[[2]string{from.Key, to.Key}] = true
			found = append(found, e)
		}
	}
	return found
}

// arrival is a way in which requests get a tenant with own clusters before a change.
type arrival struct {
	host spec.Host // "" if a token, a header or the path names the tenant
	// old is that tenant, and now the one that these requests have after the change, or nil.
	old, now *plan.Tenant
}

// arrivals returns the arrivals whose requests are still served after the change, sorted by tenant.
func (c *Change) arrivals() (all []arrival) {
	tenancy, owners := c.After.Settings.Tenancy, map[spec.Host]*plan.Tenant{}
	if tenancy != nil && c.changesTenants {
		for _, v := range c.After.Results.Under(plan.TenantPrefix) {
			for _, host := range hostsOfTenant(tenancy, v.Tenant) {
				owners[host] = v.Tenant
			}
		}
	}
	for old := range c.Before.IsolatedTenants {
		for _, host := range append(hostsOfTenant(c.Before.Settings.Tenancy, old), "") {
			a := arrival{host, old, old}
			if c.changesTenants && host != "" {
				a.now = owners[host]
			} else if v := c.After.Results.Get(plan.TenantPrefix + old.ID); tenancy != nil && v != nil {
				a.now = v.Tenant
			} else {
				a.now = nil
			}
			if old.Spec.IsEnabled() && c.serves(a) {
				all = append(all, a)
			}
		}
	}
	return all
}

// serves reports whether the requests of an arrival are served after the change.
func (c *Change) serves(a arrival) bool {
	tenancy := c.After.Settings.Tenancy
	switch {
	case tenancy == nil:
		return !c.After.Settings.TenancyBroken
	case a.now != nil:
		return !a.now.Invalid && a.now.Spec.IsEnabled()
	case a.host == "" || (slices.Contains(tenancy.Sources(), spec.TenantBySubdomain) && strings.HasSuffix(string(a.host), "."+string(tenancy.Domain))):
		return tenancy.AcceptUnknown
	}
	return !tenancy.Required
}

// hostsOfTenant returns the hosts whose requests are those of a tenant. t may be nil.
func hostsOfTenant(tenancy *spec.Tenancy, t *plan.Tenant) (hosts []spec.Host) {
	if t != nil && slices.Contains(tenancy.Sources(), spec.TenantByHost) {
		hosts = append(hosts, t.Hosts...)
	}
	if t != nil && slices.Contains(tenancy.Sources(), spec.TenantBySubdomain) {
		for _, name := range append([]spec.TenantID{spec.TenantID(t.ID)}, t.Aliases...) {
			hosts = append(hosts, spec.Host(name)+"."+tenancy.Domain)
		}
	}
	return hosts
}

// sharing returns the finding for those of some arrivals that a sample can have, or the zero effect if it can have none.
func (s *sampler) sharing(p sample, arrivals []arrival) (e effect) {
	var first arrival
	var ids []string
	own, isNamed := ruleOf(p.route), s.canBeNamed(p)
	for _, a := range arrivals {
		q := *p.Request
		if a.host != "" {
			q.Host = sampleHost(a.host)
		}
		isCounted := len(ids) == maxTenants || (ids != nil && ids[len(ids)-1] == a.old.ID)
		if isCounted || (a.host == "" && !isNamed) || (len(own.Hosts) > 0 && own.HostRank(q.Host) == 0) {
			continue
		}
		sent := s.decide(&q, p.other)
		if !sameKey(sent.before.Route, p.before.Route) || !sameKey(sent.route, p.route) || !isServed(sent.before) || !isServed(sent.after) {
			continue
		}
		first, ids = cmp.Or(first, a), append(ids, a.old.ID)
		if len(ids) <= maxPlaces {
			e.opens, e.others = append(e.opens, sent.place()), append(e.others, plan.TenantPrefix+a.old.ID)
		}
	}
	if ids == nil {
		return e
	}
	e.Key, e.opens = p.route.Key, slices.Compact(e.opens)
	e.Problem, e.remedy = plan.SharedUse(ids, plan.NewlyShared(first.old, first.now, p.before.Route, p.route))
	e.Problem += ", such as those for " + placeOn(p.Request, e.opens[0].Host)
	if first.now == nil {
		e.remedy = "keep the tenant, its hosts and " + plan.TenancyKey + "; to end its service, first give the tenant enabled=false"
	}
	if !s.continues(p.before.Route, p.route) {
		e.severity = finding.Warning
	}
	return e
}

// canBeNamed reports whether a token, a header or the path could name the tenant of a sample before the change.
func (s *sampler) canBeNamed(p sample) bool {
	before := linter{Change: s.Change, plan: s.Before}
	return slices.ContainsFunc(s.Before.Settings.Tenancy.Sources(), func(source string) bool {
		isHost := source == spec.TenantByHost || source == spec.TenantBySubdomain
		return !isHost && before.canNameTenant(source, nil, s.RoutesBefore.Effective(p.before.Decision))
	})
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

// routesOfRemappedTenants returns the keys of the routes whose cluster a tenant no longer replaces, at least for some of its requests.
func (c *Change) routesOfRemappedTenants() (keys []string) {
	ids := map[string]bool{}
	for _, change := range c.changes {
		for id := range change.Old.Replacements() {
			ids[id] = ids[id] || change.Now.Replacements()[id] == "" || losesName(change)
		}
	}
	if c.touches(plan.TenancyKey) {
		for t := range c.Before.IsolatedTenants {
			for id := range t.Replacements {
				ids[id] = true
			}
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
