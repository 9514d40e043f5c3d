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

// conflict describes what a new name of a key takes from another owner, or returns "". The requests that a route selects
// are left to routeProblem.
func (c *writeCheck) conflict(k writtenKey, use spec.NameUse) string {
	switch use.Kind {
	case spec.ClaimsHost:
		if r, isRoute := k.now.(*spec.Route); isRoute {
			return c.routeHostConflict(r, use.Name)
		}
		if k.isUnder(TenantPrefix) { // the hosts of a listener only apply on that listener
			return c.hostConflict(k, use.Name)
		}
	case spec.ClaimsServerName:
		if !c.ownsAllCertificates() {
			return c.hostConflict(k, use.Name)
		}
	case spec.ClaimsHandshakes:
		if !c.ownsAllCertificates() && (use.Name == "" || !c.Owns(ListenerPrefix+use.Name)) {
			return "would offer the certificate for the hosts of others" + askAdministrator
		}
	case spec.ClaimsProbes:
		return c.probeConflict(k.now.(*spec.Route))
	case spec.ClaimsTenant:
		return c.tenantConflict(use.Name)
	case spec.ClaimsUser, spec.ClaimsAPIKey:
		if other := c.foreignKey(use.Kind, use.Name, ""); other != "" {
			return "is the same as that of " + describe(other) + "; choose another one"
		}
	case spec.ClaimsPort:
		return c.portConflict(k.key, spec.ListenerURL(use.Name))
	case spec.RefersToCluster:
		if !k.isUnder(TenantPrefix) || c.Owns(ClusterPrefix+use.Name) {
			return ""
		}
		if c.foreignKey(use.Kind, use.Name, TenantPrefix) != "" {
			return "refers to " + ClusterPrefix + use.Name + ", which is another tenant's own cluster" + askAdministrator
		}
	case spec.RefersToPolicy:
		if c.sharesCounts(k, use.Name) && c.foreignKey(use.Kind, use.Name, "") != "" {
			return fmt.Sprintf("would use up the counts of others in %s%s; %s", PolicyPrefix, use.Name, chooseOtherPolicy)
		}
	}
	return ""
}

// ownsAllCertificates reports whether the writer is trusted with the certificates of all hosts.
func (c *writeCheck) ownsAllCertificates() bool { return c.Owns(CertificatePrefix) }

// hostConflict is for a tenant or a certificate, which claims a host with all its paths.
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
		other := cmp.Or(c.foreignKey(kind, host, ""), c.foreignKey(kind, belowWildcard(host), ""))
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

// isAssigned reports whether the token itself gives a host to the writer: as a host of a team, or as the subdomain of a tenant.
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
	return isOwnID && c.foreignKey(spec.ClaimsTenant, name, "") == "" // it can be another tenant's alias
}

func (c *writeCheck) isHostOfOwnTenant(host string) bool {
	for entry := range c.after.names.Under(host + " ") {
		if c.Owns(strings.TrimPrefix(entry, host+" ")) {
			return true
		}
	}
	return false
}

// foreignWildcardOf returns another owner's key with a wildcard that matches a host, or "". It leaves out the routes that
// are open or meant for tenants, because all tenants usually share them.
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

// isNodeAddress reports whether a host is one by which clients reach a node, not a site.
func isNodeAddress(host string) bool {
	_, err := netip.ParseAddr(strings.Trim(host, "[]"))
	return err == nil || host == "localhost"
}

// routeHostConflict describes what a route takes by naming a host, whatever its path is, or returns "".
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

// generatedRouteFor returns a generated route that must keep a host, or nil. When a configured route names a host, the
// generated routes that don't name it lose all its paths.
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
		if mustKeep && !slices.Contains(rule.Hosts, host) && shareHosts(rule.Hosts, []string{host}) {
			return r
		}
	}
	return nil
}

// probeConflict allows a route to answer probes only on a team's own sites. Load balancers may use any other host.
func (c *writeCheck) probeConflict(r *spec.Route) string {
	hasAddress := slices.ContainsFunc(r.Hosts, func(host spec.Host) bool { return isNodeAddress(string(host)) })
	if c.IsTeam() && !hasAddress {
		return ""
	}
	if !c.IsTeam() && c.Owns(configPrefix+"ready") {
		return ""
	}
	return "would answer the probes of the nodes; use a token with --host for a host name, or let an administrator write it first"
}

// tenantConflict is for a tenant's id or alias.
func (c *writeCheck) tenantConflict(name string) string {
	if c.foreignKey(spec.ClaimsTenant, name, "") != "" {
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
	if other := c.foreignKey(spec.ClaimsHost, host, ""); other != "" {
		return fmt.Sprintf("would take requests for %s from %s%s", host, other, askAdministrator)
	}
	return ""
}

// portConflict is for the address of a listener. It compares only ports, because the nodes have different addresses.
func (c *writeCheck) portConflict(key string, address spec.ListenerURL) string {
	port := portOf(address)
	for name, listener := range xslices.ByKey(c.after.Settings.Listeners) {
		otherKey := ListenerPrefix + string(name)
		if otherKey != key && !c.Owns(otherKey) && portOf(listener.Address) == port {
			return "has the port of " + otherKey + "; choose another one"
		}
	}
	if other := c.foreignKey(spec.RefersToAddress, port, ""); other != "" {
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
