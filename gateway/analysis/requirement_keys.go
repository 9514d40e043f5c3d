package analysis

import (
	"maps"
	"slices"
	"strings"

	"grapevine/gateway/auth/requirement"
	"grapevine/gateway/plan"
	"grapevine/gateway/spec"
)

// unknownInRequirements finds names that are probably misspelled. They are no faults, because a requirement should be
// there before the service that it protects.
func unknownInRequirements(c *Change) (found []effect) {
	if !c.touches(plan.RequirementPrefix, plan.TenantPrefix, plan.TenancyKey) {
		return nil
	}
	p := c.After
	for _, r := range p.Requirements() {
		report := func(field, name string) {
			found = append(found, fieldEffect(r.Key, field, name, "does not exist, so no request matches it"))
		}
		for _, use := range r.Names() {
			isAnnounced := use.Kind == spec.RefersToCluster && p.Results.Get(plan.ClusterPrefix+use.Name) != nil
			if !isAnnounced && !p.Defines(use) {
				report(use.Field, use.Name)
			}
		}
		for _, id := range r.Tenants {
			if s := p.Settings.Tenancy; s == nil || (!s.AcceptUnknown && p.Results.Get(plan.TenantPrefix+string(id)) == nil) {
				report("tenants", string(id))
			}
		}
	}
	return found
}

// missedByRequirements finds the hosts and paths of a written requirement that are probably not those that were meant.
func missedByRequirements(c *Change) (found []effect) {
	if !c.touches(plan.RequirementPrefix) {
		return nil
	}
	served, servesAll := map[spec.Host]bool{}, false
	for r := range c.routes(true) {
		for _, host := range r.Spec.Hosts {
			served[host] = true
		}
		servesAll = servesAll || len(r.Spec.Hosts) == 0
		if r.Spec.PathRemovePrefix == "" || r.Spec.PathPrefix != "" {
			continue
		}
		isClients := func(p spec.PathPattern) bool {
			return strings.HasPrefix(string(p), string(r.Spec.PathRemovePrefix)+"/")
		}
		for _, related := range c.Requirements.Of(r) {
			if related.Clusters != nil && related.Paths != nil && !slices.ContainsFunc(related.Paths, func(p spec.PathPattern) bool { return !isClients(p) }) {
				problem := "must be those that the backend receives, but route " + r.ID + " removes their beginning"
				found = append(found, fieldEffect(related.Key, "paths", "", problem, r.Key))
			}
		}
	}
	all := spec.Grant{Hosts: slices.Collect(maps.Keys(served))}
	for _, r := range c.After.Requirements() {
		for _, host := range r.Hosts {
			if _, isWildcard := host.Wildcard(); !isWildcard && !servesAll && !served[host] && !all.CoversHosts(host) {
				found = append(found, fieldEffect(r.Key, "hosts", string(host), "no route serves it"))
			}
		}
	}
	return found
}

// leftBehind finds the routes that lose a requirement's protection without changing. A requirement for a cluster also protects
// the other routes to that cluster's addresses, but only while the cluster has these addresses.
func leftBehind(c *Change) (found []effect) {
	if c.Requirements == nil || c.touches(plan.RequirementPrefix) || !slices.ContainsFunc(c.changes, c.Requirements.DependsOn) {
		return nil
	}
	before := requirement.New(c.Before, nil)
	for r := range c.routes(true) {
		for _, cluster := range c.After.ClustersOf(r) {
			if len(before.ProtectedAs(cluster)) > len(c.Requirements.ProtectedAs(cluster)) {
				found = append(found, keyEffect(r.Key, "a requirement no longer protects it, because the protected cluster has left its address"))
			}
		}
	}
	return found
}

// weakenedRequirements finds the enforced requirements for which no requirement after the change selects the same requests and
// demands as much.
func weakenedRequirements(c *Change) (found []effect) {
	if !c.touches(plan.RequirementPrefix) {
		return nil
	}
	after := c.Requirements.Rules()
	for _, was := range c.RequirementsBefore.Rules() {
		keeps := func(is *requirement.Rule) bool {
			hasTargets := selectsAll(is.Clusters, was.Clusters) && selectsAll(is.Hosts, was.Hosts) && selectsAll(is.Tenants, was.Tenants)
			return hasTargets && is.SelectsPathsOf(was) && spec.AsStrict(demandsOf(is), demandsOf(was))
		}
		if was.Mode != spec.ModeObserve && !slices.ContainsFunc(after, keeps) {
			found = append(found, keyEffect(was.Key, "protects less than before: requests that it has rejected now depend on their routes alone"))
		}
	}
	return found
}

// selectsAll reports whether the list is selects every value that the list was selects. A nil list selects all values.
func selectsAll[T comparable](is, was []T) bool {
	return is == nil || (was != nil && !slices.ContainsFunc(was, func(value T) bool { return !slices.Contains(is, value) }))
}

// demandsOf returns a copy of a requirement without the fields that select requests.
func demandsOf(r *requirement.Rule) *spec.Requirement {
	demands := r.Requirement.Requirement
	demands.Clusters, demands.Hosts = nil, nil
	demands.Tenants = nil
	demands.Paths, demands.ExceptPaths = nil, nil
	return &demands
}

// tenantsOnAllHosts finds the tenants with their own clusters when paths begin to name tenants. Clients can then reach these
// clusters on every host, with the cookies of that host.
func tenantsOnAllHosts(c *Change) (found []effect) {
	byPath := func(s *spec.Tenancy) bool { return s != nil && slices.Contains(s.Sources(), spec.TenantByPath) }
	if byPath(c.Before.Settings.Tenancy) || !byPath(c.After.Settings.Tenancy) {
		return nil
	}
	for key, v := range c.Before.Results.Under(plan.TenantPrefix) {
		if v.Tenant.Spec != nil && len(v.Tenant.Spec.Clusters) > 0 {
			found = append(found, fieldEffect(key, "clusters", "", "now receive requests and cookies of every host, through pathPrefix"))
		}
	}
	return found
}
