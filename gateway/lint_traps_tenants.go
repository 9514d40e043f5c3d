package gateway

import (
	"cmp"
	"slices"
	"strings"

	"grapevine/gateway/plan"
	"grapevine/gateway/spec"
	"grapevine/kv"
)

// These traps close a route because of tenants. lint_traps.go lists them.

func (s *trapSearch) closedWithoutTenant(r *route) finding {
	tenancy := s.plan.Settings.Tenancy
	if tenancy == nil {
		return finding{}
	}
	hosts := r.planned.Spec.Hosts
	if len(hosts) == 0 {
		return s.closedAt(nil, r.planned)
	}
	for i, host := range hosts {
		if f := s.closedAt(hosts[i:i+1], r.planned); f.problem != "" {
			f.field, f.value = "hosts", string(host)
			return f
		}
	}
	return finding{}
}

// closedAt checks the requests for one host of a route, or for any host if hosts is empty. The first source with a name
// decides, even if no tenant has that name.
func (s *trapSearch) closedAt(hosts []spec.Host, r *plan.Route) finding {
	sources := s.plan.Settings.Tenancy.Sources()
	first := slices.IndexFunc(sources, func(source string) bool { return s.canNameTenant(source, hosts, r) })
	switch {
	case first < 0 && s.plan.NeedsTenant(r.Spec):
		return finding{problem: "responds with 400: it requires a tenant, and no source in " + plan.TenancyKey +
			" can name one for its requests; set requireTenant: false, or give tenants a host, a domain or a token for this route"}
	case first >= 0 && sources[first] == spec.TenantBySubdomain && slices.ContainsFunc(hosts, s.namesUnknownTenant):
		return finding{problem: "responds with 404: by domain in " + plan.TenancyKey +
			", the host names a missing tenant; add that tenant, or list the name in excludedSubdomains"}
	}
	return finding{}
}

// namesUnknownTenant reports whether all requests for a host below the domain of the tenants are refused.
func (s *trapSearch) namesUnknownTenant(host spec.Host) bool {
	tenancy := s.plan.Settings.Tenancy
	_, wildcard := host.Wildcard()
	return !wildcard && !tenancy.AcceptUnknown && !s.tenantHosts().names[strings.TrimSuffix(string(host), "."+string(tenancy.Domain))]
}

func (s *trapSearch) belowTenantPrefix(r *route) finding {
	tenancy := s.plan.Settings.Tenancy
	if tenancy == nil || tenancy.KeepPath || !slices.Contains(tenancy.Sources(), spec.TenantByPath) {
		return finding{}
	}
	prefix := strings.TrimSuffix(string(cmp.Or(tenancy.PathPrefix, "/t")), "/") + "/"
	if prefix == "/" || !strings.HasPrefix(typicalPath(r.planned.Spec.Path), prefix) {
		return finding{}
	}
	return finding{field: "path", problem: "doesn't get or restrict the requests for this path: " + prefix +
		"NAME is removed before a route is chosen; leave it out, or set keepPath in " + plan.TenancyKey}
}

// NewlyClosed returns a notice for each route that a change closes by taking a host or a name from a tenant. t is nil on
// a node without a gateway, and the result is then empty.
func (t *Table) NewlyClosed(before, after kv.View) (notices spec.Faults) {
	if t == nil || t.tenancy == nil {
		return nil
	}
	old, now := t.plansOf(before, after)
	if !slices.ContainsFunc(slices.Collect(now.Since(old)), losesName) {
		return nil
	}
	was, is := (&Table{plan: old}).searchTraps(), (&Table{plan: now}).searchTraps()
	for key, v := range now.Verdicts.Under(plan.RoutePrefix) {
		if v.Route == nil || v.Route.Blocked || plan.Written(kv.Key(key), before, after) { // LintWrite checks written routes
			continue
		}
		r := &route{planned: v.Route}
		if f := is.closedWithoutTenant(r); f.problem != "" && f.about(r) != was.closedWithoutTenant(r).about(r) {
			notices = append(notices, f.about(r))
		}
	}
	return notices
}

// losesName reports whether a change may take a host or a name from a tenant.
func losesName(c plan.Change) bool {
	if c.Old == nil || c.Old.Tenant == nil {
		return false
	}
	if c.Now == nil || c.Now.Tenant == nil {
		return true
	}
	return !slices.Equal(c.Old.Tenant.Hosts, c.Now.Tenant.Hosts) || !slices.Equal(c.Old.Tenant.Aliases, c.Now.Tenant.Aliases)
}

// canNameTenant reports whether a source may have a name for some request of a route to these hosts.
func (s *trapSearch) canNameTenant(source string, hosts []spec.Host, r *plan.Route) bool {
	tenancy := s.plan.Settings.Tenancy
	switch source {
	case spec.TenantByClaim:
		return r.Tokens != nil || len(r.Steps) > 0 || slices.ContainsFunc(r.Forwards(), hasEndpoints)
	case spec.TenantByHost:
		if len(hosts) > 0 {
			return slices.ContainsFunc(hosts, s.tenantHosts().overlap)
		}
		acme := s.plan.Settings.ACME // with certificates for tenants, the first one is only yet to come
		return len(s.tenantHosts().own) > 0 || (acme != nil && slices.Contains(acme.Hosts, spec.HostsOfTenants))
	case spec.TenantBySubdomain:
		below := "*." + tenancy.Domain
		return len(hosts) == 0 || slices.ContainsFunc(hosts, func(host spec.Host) bool {
			name, isBelow := strings.CutSuffix(string(host), string(below[1:]))
			excluded := slices.ContainsFunc(tenancy.ExcludedSubdomains, func(n spec.Name) bool { return strings.EqualFold(string(n), name) })
			return (isBelow && !excluded) || slices.Contains(covering(below), host)
		})
	case spec.TenantByHeader:
		isHeader := func(name spec.HeaderName) bool { return strings.EqualFold(string(name), tenancy.HeaderName()) }
		granted := r.Spec.ForwardAuth != nil && slices.ContainsFunc(r.Spec.ForwardAuth.ResponseHeaders, isHeader)
		return granted || (tenancy.TrustHeader && slices.ContainsFunc(r.Spec.ServedOn(), s.listsProxies))
	}
	return true
}

// hasEndpoints reports whether a cluster may make its routes verify tokens.
func hasEndpoints(c *plan.Cluster) bool {
	return slices.ContainsFunc(c.Destinations, func(d plan.Destination) bool { return d.Endpoints != nil })
}

// tenantHosts has the hosts of all tenants, the wildcards that include one of them, and their ids and aliases.
type tenantHosts struct {
	own, covering map[spec.Host]bool
	names         map[string]bool
}

func (t *Table) hostsOfTenants() tenantHosts {
	all := tenantHosts{own: map[spec.Host]bool{}, covering: map[spec.Host]bool{}, names: map[string]bool{}}
	for key, tenant := range t.liveTenants {
		all.names[plan.IDOf(key)] = true
		for _, alias := range tenant.Aliases {
			all.names[string(alias)] = true
		}
		for _, host := range tenant.Hosts {
			all.own[host] = true
			for _, wider := range covering(host) {
				all.covering[wider] = true
			}
		}
	}
	return all
}

func (h tenantHosts) overlap(host spec.Host) bool {
	return h.covering[host] || slices.ContainsFunc(covering(host), func(wider spec.Host) bool { return h.own[wider] })
}

// ownCluster is a cluster that replaces another one for a tenant.
type ownCluster struct{ tenantKey, key string }

// clustersOfTenants returns the tenants' own clusters, by the ids of those that they replace.
func (t *Table) clustersOfTenants() map[string][]ownCluster {
	all := map[string][]ownCluster{}
	if !hasTenancy(t.plan) {
		return all
	}
	for key, tenant := range t.liveTenants {
		for from, to := range tenant.Clusters {
			all[string(from)] = append(all[string(from)], ownCluster{key, plan.ClusterPrefix + string(to)})
		}
	}
	return all
}

// maxTenantComparisons limits a search, because the routes and the tenants can both be many.
const maxTenantComparisons = 200_000

// ownClustersOn returns the clusters that replace c, or nil once the search has reached its limit.
func (s *trapSearch) ownClustersOn(c *plan.Cluster) []ownCluster {
	if s.compared > maxTenantComparisons {
		return nil
	}
	own := s.ownClusters()[c.ID]
	s.compared += len(own)
	return own
}

func (s *trapSearch) closedToTenant(r *route) finding {
	if len(r.planned.SecretHeaders()) == 0 {
		return finding{}
	}
	var causes []string
	for _, c := range r.planned.Forwards() {
		for _, own := range s.ownClustersOn(c) {
			v := s.plan.Verdicts.Get(own.key)
			if v != nil && v.Cluster != nil && v.Cluster.ClosedTo(r.planned) != v.Cluster.ClosedToTenantOf(r.planned) {
				causes = append(causes, own.tenantKey, own.key)
			}
		}
	}
	if causes == nil {
		return finding{}
	}
	return finding{causes: causes, problem: "a tenant with its own cluster receives 503, because the route sends a secret: list it in allowSecrets of that cluster"}
}

func (s *trapSearch) filesClosedToTenant(r *route) (f finding) {
	sendFile := r.planned.Spec.SendFile
	if sendFile == nil {
		return f
	}
	for _, c := range r.planned.Forwards() {
		if c.MayNameFiles(sendFile, true) {
			continue
		}
		for _, own := range s.ownClustersOn(c) {
			f.field = "sendFile.allowFrom"
			f.problem = withoutDownloads("a tenant's own copy of cluster "+c.ID, spec.FromTenants)
			f.causes = append(f.causes, own.tenantKey)
		}
	}
	return f
}
