package analysis

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"grapevine/gateway/plan"
	"grapevine/gateway/spec"
	"grapevine/internal/base/xslices"
)

// This file has the lint rules for mistakes with tenants. rules.go gives each its code. A source is one of the ways to find the
// tenant of a request, such as its host or a claim of its token.

// closedWithoutTenant finds a route whose requests are all refused, because they have no tenant or an unknown one.
func (s *linter) closedWithoutTenant(r *plan.Route) {
	if s.plan.Settings.Tenancy == nil {
		return
	}
	hosts := r.Spec.Hosts
	if len(hosts) == 0 {
		if problem := s.closedAt(nil, r); problem != "" {
			s.report("", "", problem)
		}
	}
	for i, host := range hosts {
		if problem := s.closedAt(hosts[i:i+1], r); problem != "" {
			s.report("hosts", string(host), problem)
			return
		}
	}
}

// closedAt returns why all requests for one host of a route are refused, or "". If hosts is empty, it checks requests for any
// host. The first source that finds a name decides, even if no tenant has that name.
func (s *linter) closedAt(hosts []spec.Host, r *plan.Route) (problem string) {
	sources := s.plan.Settings.Tenancy.Sources()
	first := slices.IndexFunc(sources, func(source string) bool { return s.canNameTenant(source, hosts, r) })
	switch {
	case first < 0 && s.plan.NeedsTenant(r.Spec):
		return "responds with 400: it requires a tenant, and no source in " + plan.TenancyKey +
			" can name one for its requests; set requireTenant: false, or give tenants a host, a domain or a token for this route"
	case first >= 0 && sources[first] == spec.TenantBySubdomain && slices.ContainsFunc(hosts, s.namesUnknownTenant):
		return "responds with 404: by domain in " + plan.TenancyKey +
			", the host names a missing tenant; add that tenant, or list the name in excludedSubdomains"
	}
	return ""
}

// namesUnknownTenant reports whether all requests for a host below the domain of the tenants are refused.
func (s *linter) namesUnknownTenant(host spec.Host) bool {
	tenancy := s.plan.Settings.Tenancy
	_, wildcard := host.Wildcard()
	return !wildcard && !tenancy.AcceptUnknown && !s.tenantHosts().names[strings.TrimSuffix(string(host), "."+string(tenancy.Domain))]
}

// belowTenantPrefix finds a route whose path begins with the prefix for tenants, such as /t/. That prefix is removed before
// routing.
func (s *linter) belowTenantPrefix(r *plan.Route) {
	tenancy := s.plan.Settings.Tenancy
	if tenancy == nil || tenancy.KeepPath || !slices.Contains(tenancy.Sources(), spec.TenantByPath) {
		return
	}
	prefix := strings.TrimSuffix(string(cmp.Or(tenancy.PathPrefix, "/t")), "/") + "/"
	if prefix == "/" || !strings.HasPrefix(string(r.Spec.Path), prefix) {
		return
	}
	s.report("path", "", "doesn't get or restrict the requests for this path: "+prefix+
		"NAME is removed before a route is chosen; leave it out, or set keepPath in "+plan.TenancyKey)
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
func (s *linter) canNameTenant(source string, hosts []spec.Host, r *plan.Route) bool {
	tenancy := s.plan.Settings.Tenancy
	switch source {
	case spec.TenantByClaim:
		return r.Tokens != nil || len(r.Steps) > 0 || slices.ContainsFunc(s.plan.ClustersOf(r), hasEndpoints)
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
		return granted || (tenancy.TrustHeader && slices.ContainsFunc(r.Spec.ServedOn(), s.Node.ListsProxies))
	}
	return true
}

// hasEndpoints reports whether a cluster may make its routes verify tokens.
func hasEndpoints(c *plan.Cluster) bool {
	return slices.ContainsFunc(c.Destinations, func(d plan.Destination) bool { return d.Endpoints != nil })
}

// tenantHosts has the hosts of all tenants in own, the wildcards that include one of these hosts in covering, and the tenants'
// ids and aliases in names.
type tenantHosts struct {
	own, covering map[spec.Host]bool
	names         map[string]bool
}

func (s *linter) hostsOfTenants() tenantHosts {
	all := tenantHosts{own: map[spec.Host]bool{}, covering: map[spec.Host]bool{}, names: map[string]bool{}}
	for key, tenant := range s.liveTenants {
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

// overlap reports whether a host, which may be a wildcard, shares a name with the host of a tenant.
func (h tenantHosts) overlap(host spec.Host) bool {
	return h.covering[host] || slices.ContainsFunc(covering(host), func(wider spec.Host) bool { return h.own[wider] })
}

// maxTenantComparisons limits a search, because the routes and the tenants can both be many.
const maxTenantComparisons = 200_000

// tenantsDeliveries returns the deliveries of a route to the clusters of tenants, or nil once the search has reached its limit.
func (s *linter) tenantsDeliveries(r *plan.Route) plan.Deliveries {
	if s.compared > maxTenantComparisons {
		return nil
	}
	own := slices.DeleteFunc(s.plan.Deliveries(r, plan.Direct|plan.OfTenant), func(d plan.Delivery) bool { return d.Replaces == nil })
	s.compared += len(own)
	return own
}

// closedToTenant finds a route that sends a secret to its backend, while a tenant's own cluster may not receive that secret.
func (s *linter) closedToTenant(r *plan.Route) {
	if len(r.SecretHeaders()) == 0 {
		return
	}
	isClosed := func(d plan.Delivery) bool {
		return d.Cluster != nil && d.Cluster.ClosedTo(r) != d.Cluster.ClosedToTenantOf(r)
	}
	if slices.ContainsFunc(s.tenantsDeliveries(r), isClosed) {
		s.report("", "", "a tenant with its own cluster receives 503, because the route sends a secret: list it in allowSecrets of that cluster")
	}
}

// liveTenants yields the valid tenants by key.
func (s *linter) liveTenants(yield func(string, *spec.Tenant) bool) {
	for key, v := range s.plan.Results.Under(plan.TenantPrefix) {
		if v.Tenant != nil && !v.Tenant.Invalid && !yield(key, v.Tenant.Spec) {
			return
		}
	}
}

// forwardsTo reports whether a route forwards requests to a cluster. A tenant can replace such a cluster with its own.
func (s *linter) forwardsTo(cluster string) bool {
	for key := range s.plan.RoutesUsing(plan.ClusterPrefix + cluster) {
		if slices.Contains(s.plan.Deliveries(s.plan.Results.Get(key).Route, plan.Configured|plan.Mirror).IDs(), cluster) {
			return true
		}
	}
	return false
}

func (s *linter) lintTenant(tenant *spec.Tenant) {
	if s.plan.Settings.Tenancy == nil {
		s.report("", "", "has no effect: set gateway/config/tenancy, which defines how the tenant of a request is determined")
		return
	}
	if s.exceedsEdge(tenant.Limits, maps.Keys(s.plan.Settings.Listeners)) {
		s.report("limits.maxBodyBytes", "", "has no effect: raise maxBodyBytes of "+edgeKey+", which is lower")
	}
	for _, host := range tenant.Hosts {
		if s.hidesSubdomain(host) {
			s.report("hosts", string(host), "takes requests from another tenant, whose subdomain it matches; see domain in "+plan.TenancyKey)
		}
	}
	for from, to := range xslices.ByKey(tenant.Clusters) {
		if !s.forwardsTo(string(from)) {
			s.report("clusters."+string(from), string(to), "has no effect: no route forwards to a cluster of this name")
		}
	}
}

// hidesSubdomain reports whether a host of the tenant with this key has precedence over the subdomain of another tenant.
func (s *linter) hidesSubdomain(host spec.Host) bool {
	tenancy := s.plan.Settings.Tenancy
	byHost, bySubdomain := slices.Index(tenancy.Sources(), spec.TenantByHost), slices.Index(tenancy.Sources(), spec.TenantBySubdomain)
	if byHost < 0 || bySubdomain < byHost {
		return false
	}
	name, isBelow := strings.CutSuffix(string(host), "."+string(tenancy.Domain))
	namesOther := isBelow && name != plan.IDOf(s.key) && s.plan.Results.Get(plan.TenantPrefix+name) != nil
	return namesOther || slices.Contains(covering("*."+tenancy.Domain), host)
}

func (s *linter) lintTenancy(tenancy *spec.Tenancy) {
	s.lintTrust("trustHeader", tenancy.TrustHeader && tenancy.IsEnabled())
}

func (s *linter) partlyShared(r *plan.Route) { s.add(s.plan.PartlyShared(r)...) }
