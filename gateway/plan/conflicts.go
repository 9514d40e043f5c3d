package plan

import (
	"cmp"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"

	"grapevine/gateway/spec"
	"grapevine/internal/base/xslices"
)

// This file finds conflicts between a written key and the keys of other owners.
//
// The writer is an API token that may write only some keys, for example the keys that begin with gateway/routes/shop-. It owns these
// keys, and every other key belongs to another owner. A team is a writer whose token is also limited to hosts or paths.
//
// A name (spec.NameUse) is anything in a value that other keys may use too. A value claims a name such as a host, a port or a user
// name, and it refers to a name such as the id of a cluster or a policy. For example, the route
//
//	{hosts: [shop.example.com], path: /cart, cluster: shop}
//
// claims the host shop.example.com and the path /cart, and refers to the cluster shop. A conflict is a name with which the key would
// take something from another owner, such as requests, a port, or part of a rate limit.
//
// Each function whose name ends in Conflict returns the text of the fault, or "" if there is no conflict.

// conflict returns what the written key k would take from another owner by newly claiming or referring to the name in use, or "". It
// doesn't compare the paths of routes; routeProblem does that.
func (c *writeCheck) conflict(k writtenKey, use spec.NameUse) string {
	switch use.Kind {
	case spec.ClaimsHost:
		if r, isRoute := k.now.(*spec.Route); isRoute {
			return c.routeHostConflict(r, use.Name)
		}
		if k.isUnder(TenantPrefix) { // the hosts of a listener only apply on that listener
			return c.hostConflict(k, use.Name)
		}
	case spec.ClaimsServerName: // a certificate is offered to the TLS clients that ask for this host
		if !c.ownsAllCertificates() {
			return c.hostConflict(k, use.Name)
		}
	case spec.ClaimsHandshakes: // a certificate is offered for any host: on the listener use.Name, or as the default if that is ""
		if !c.ownsAllCertificates() && (use.Name == "" || !c.Owns(ListenerPrefix+use.Name)) {
			return "would offer the certificate for the hosts of others" + askAdministrator
		}
	case spec.ClaimsProbes: // a route has serveProbePaths
		return c.probeConflict(k.now.(*spec.Route))
	case spec.ClaimsTenant:
		return c.tenantConflict(use.Name)
	case spec.ClaimsUser, spec.ClaimsAPIKey:
		if other := c.otherOwnersKey(use.Kind, use.Name, ""); other != "" {
			return "is the same as that of " + describe(other) + "; choose another one"
		}
	case spec.ClaimsPort:
		return c.portConflict(k.key, spec.ListenerURL(use.Name))
	case spec.RefersToCluster: // a tenant must not use a cluster that is dedicated to another owner's tenant
		if !k.isUnder(TenantPrefix) || c.Owns(ClusterPrefix+use.Name) {
			return ""
		}
		if c.otherOwnersKey(use.Kind, use.Name, TenantPrefix) != "" {
			return "refers to " + ClusterPrefix + use.Name + ", which is another tenant's own cluster" + askAdministrator
		}
	case spec.RefersToPolicy: // the key's requests must not count against the limit that another owner's requests have
		if c.sharesCounts(k, use.Name) && c.otherOwnersKey(use.Kind, use.Name, "") != "" {
			return fmt.Sprintf("would use up the counts of others in %s%s; %s", PolicyPrefix, use.Name, chooseOtherPolicy)
		}
	}
	return ""
}

// ownsAllCertificates reports whether the writer is trusted with the certificates of all hosts.
func (c *writeCheck) ownsAllCertificates() bool { return c.Owns(CertificatePrefix) }

// hostConflict checks a host that a key claims with all its paths, as a tenant or a certificate does. The host conflicts if another
// owner claims the same host or, if host is a wildcard, a host that it matches. Unless the host is assigned to the writer, it also
// conflicts if it is an address of the nodes, or if another owner's wildcard matches it.
func (c *writeCheck) hostConflict(k writtenKey, host string) string {
	isCertificate := k.isUnder(CertificatePrefix)
	assigned := c.isAssigned(host) || (isCertificate && c.isHostOfOwnTenant(host))
	if isNodeAddress(host) && !assigned {
		return "claims " + host + ", which is an address of the nodes" + askAdministrator
	}
	kinds := []spec.NameKind{spec.ClaimsHost}
	if isCertificate && !assigned {
		kinds = append(kinds, spec.ClaimsServerName)
	}
	for _, kind := range kinds {
		// If host is *.example.com, the second lookup finds the keys that claim a host such as shop.example.com.
		other := cmp.Or(c.otherOwnersKey(kind, host, ""), c.otherOwnersKey(kind, belowWildcard(host), ""))
		if other == "" && !assigned {
			other = c.foreignWildcardOf(kind, host)
		}
		if other == TenancyKey && c.after.Settings.Tenancy != nil {
			return fmt.Sprintf("would take requests for %s from the tenants that the subdomains of %s name", host, c.after.Settings.Tenancy.Domain)
		}
		if other != "" {
			return fmt.Sprintf("would take requests for %s from %s%s", host, other, askAdministrator)
		}
	}
	return ""
}

// isAssigned reports whether the writer's token entitles it to a host. It does if the token's hosts cover the host, or if the host
// is the subdomain of a tenant whose key the writer owns: acme.example.com for gateway/tenants/acme, if the domain in
// gateway/config/tenancy is example.com.
func (c *writeCheck) isAssigned(host string) bool {
	if c.grant.CoversHosts(spec.Host(host)) {
		return true
	}
	tenancy := c.after.Settings.Tenancy
	if tenancy == nil || tenancy.Domain == "" {
		return false
	}
	name, isSubdomain := strings.CutSuffix(host, "."+string(tenancy.Domain))
	isExcluded := slices.ContainsFunc(tenancy.ExcludedSubdomains, func(n spec.Name) bool { return strings.EqualFold(string(n), name) })
	isOwnID := isSubdomain && !isExcluded && !strings.Contains(name, "*") && c.Owns(TenantPrefix+name)
	return isOwnID && c.otherOwnersKey(spec.ClaimsTenant, name, "") == "" // it can be another tenant's alias
}

// isHostOfOwnTenant reports whether the host belongs to a tenant whose key the writer owns.
func (c *writeCheck) isHostOfOwnTenant(host string) bool {
	for entry := range c.after.names.Under(host + " ") {
		if c.Owns(strings.TrimPrefix(entry, host+" ")) {
			return true
		}
	}
	return false
}

// foreignWildcardOf returns the key of another owner that claims a wildcard which matches host, or "".
//
// A route counts only if it needs no tenant, and restricts access, selects clients or is absent from the default listeners. All
// tenants usually share the other routes. For example, if host is acme.example.com:
//
//	{hosts: ["*.example.com"], requireAuth: true}                        counts
//	{hosts: ["*.example.com"], requireAuth: true, requireTenant: true}   doesn't count: it is meant for tenants
//	{hosts: ["*.example.com"]}                                           doesn't count: it is open to everyone
func (c *writeCheck) foreignWildcardOf(kind spec.NameKind, host string) string {
	for wildcard := range wildcardsOf(host) {
		for _, key := range c.foreignNames(kind)[wildcard] {
			if !strings.HasPrefix(key, RoutePrefix) {
				return key
			}
			r := c.after.Results.Get(key).configuredRoute()
			if r == nil || c.after.NeedsTenant(r.Spec) {
				continue
			}
			if c.after.MoreOpen(nil, r) || len(r.Spec.Clients) > 0 || !r.Spec.OnDefaultListener() {
				return key
			}
		}
	}
	return ""
}

// isNodeAddress reports whether host is an IP address or localhost. Such a host identifies a node, not a site.
func isNodeAddress(host string) bool {
	_, err := netip.ParseAddr(strings.Trim(host, "[]"))
	return err == nil || host == "localhost"
}

// routeHostConflict checks a host that the route r names, regardless of the route's path. There are two conflicts:
//
//   - Another owner's routes have the host only on listeners other than http and https, and r would make it public. This doesn't
//     apply to a team.
//   - A generated route would lose the host. A generated route is one that the Kubernetes controller has written: its ManagedBy is
//     set, and its routing rules are marked as Managed.
//
// There is no conflict if another owner's route that is neither announced nor generated already has the host on http or https.
func (c *writeCheck) routeHostConflict(r *spec.Route, host string) string {
	if host == "" || !r.OnDefaultListener() || !r.IsEnabled() || c.after.Counts.WithListeners+c.after.Counts.Generated == 0 {
		return ""
	}
	private := ""
	for _, key := range c.foreignNames(spec.ClaimsHost)[host] {
		v := c.after.Results.Get(key)
		other := v.configuredRoute()
		if other == nil || other.Layer == LayerAnnounced || other.Spec.ManagedBy != "" {
			continue
		}
		if other.Spec.OnDefaultListener() {
			return ""
		}
		private = key
	}
	if private != "" && !c.IsTeam() { // a certificate could be ordered for it
		return fmt.Sprintf("would publish the host %s of %s, which is only on other listeners%s", host, private, askAdministrator)
	}
	if generated := c.generatedRouteFor(host); generated != nil {
		return fmt.Sprintf("would take the host %s from %s%s", host, generated.Key, askAdministrator)
	}
	return ""
}

// generatedRouteFor returns another owner's generated route that the writer must not take host from, or nil.
//
// A generated route may match a host without naming it, through a wildcard or because it has no hosts. It loses all its paths on
// that host as soon as a configured route names the host. That is allowed only if the generated route restricts no access, and the
// writer's token covers all paths.
func (c *writeCheck) generatedRouteFor(host string) *Route {
	if c.after.Counts.Generated == 0 {
		return nil
	}
	for _, rule := range c.foreignRules() {
		r := rule.Value.(*Route)
		if !rule.Managed || !r.Spec.OnDefaultListener() {
			continue
		}
		mustKeep := r.Restricted || !c.grant.CoversPath(anyPath)
		if mustKeep && !slices.Contains(rule.Hosts, host) && ShareHosts(rule.Hosts, []string{host}) {
			return r
		}
	}
	return nil
}

// probeConflict checks a route with serveProbePaths, which receives the requests for paths such as /health that the gateway
// otherwise answers itself. Load balancers may send these probes with any host. So a team may set the field only on a route whose
// hosts are no addresses of nodes, and any other writer only if it owns gateway/config/ready.
func (c *writeCheck) probeConflict(r *spec.Route) string {
	hosts := r.Hosts
	if r.IsSettings() {
		hosts = c.grant.Hosts
	}
	hasAddress := slices.ContainsFunc(hosts, func(host spec.Host) bool { return isNodeAddress(string(host)) })
	if c.IsTeam() && !hasAddress {
		return ""
	}
	if !c.IsTeam() && c.Owns(configPrefix+"ready") {
		return ""
	}
	return "would answer the probes of the nodes; use a token with --host for a host name, or let an administrator write it first"
}

// tenantConflict checks the id or an alias of a tenant. The name conflicts if another owner's tenant has it, if an unconfigured
// tenant may use it because of acceptUnknown, or if another owner claims the subdomain with this name.
func (c *writeCheck) tenantConflict(name string) string {
	if c.otherOwnersKey(spec.ClaimsTenant, name, "") != "" {
		return fmt.Sprintf("claims the name %s, which another tenant has", name)
	}
	tenancy := c.after.Settings.Tenancy
	if tenancy == nil {
		return ""
	}
	if tenancy.AcceptUnknown && !c.Owns(TenantPrefix+name) {
		return fmt.Sprintf("claims the name %s, which another tenant may have because of acceptUnknown%s", name, askAdministrator)
	}
	if tenancy.Domain == "" {
		return ""
	}
	host := name + "." + string(tenancy.Domain)
	if other := c.otherOwnersKey(spec.ClaimsHost, host, ""); other != "" {
		return fmt.Sprintf("would take requests for %s from %s%s", host, other, askAdministrator)
	}
	return ""
}

// portConflict checks the address of the listener with the given key. Its port conflicts with the port of another owner's listener,
// and with the port of another owner's backend or health check on a loopback address. Only ports are compared, because the nodes
// have different addresses.
func (c *writeCheck) portConflict(key string, address spec.ListenerURL) string {
	port := portOf(address)
	for name, listener := range xslices.ByKey(c.after.Settings.Listeners) {
		otherKey := ListenerPrefix + string(name)
		if otherKey != key && !c.Owns(otherKey) && portOf(listener.Address) == port {
			return "has the port of " + otherKey + "; choose another one"
		}
	}
	if other := c.otherOwnersKey(spec.RefersToAddress, port, ""); other != "" {
		return "has the port of a backend of " + other + "; choose another one"
	}
	hasPort := func(target spec.Address) bool { return loopbackPort(string(target)) == port }
	for other, v := range c.after.Results.Under("") {
		if slices.ContainsFunc(checkedAddresses(v), hasPort) && !c.Owns(other) {
			return "has the port of a health check of " + other + "; choose another one"
		}
	}
	return ""
}

// portOf returns the port of a listener, or the path of its unix socket.
func portOf(u spec.ListenerURL) string {
	_, address := u.Socket()
	if _, port, err := net.SplitHostPort(address); err == nil {
		return port
	}
	return address
}
