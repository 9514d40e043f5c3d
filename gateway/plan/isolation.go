package plan

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"grapevine/gateway/spec"
)

// A tenant replaces clusters by their ids. So it reaches the cluster of all tenants as soon as a route uses another id.

// Forwards returns the clusters to which the route forwards its requests. r may be nil.
func (r *Route) Forwards() []*Cluster {
	switch {
	case r == nil || r.Blocked:
		return nil
	case r.Cluster != nil:
		return []*Cluster{r.Cluster}
	}
	return r.Split
}

// isolatedTenants yields the tenants that have own clusters, by id.
func (p *Plan) isolatedTenants(yield func(*Tenant) bool) {
	if p.Settings.Tenancy == nil {
		return
	}
	for _, v := range p.Verdicts.Under(TenantPrefix) {
		if t := v.Tenant; t != nil && !t.Blocked && len(t.Spec.Clusters) > 0 && !yield(t) {
			return
		}
	}
}

// TenantsReplace reports whether a tenant has its own cluster in place of this one.
func (p *Plan) TenantsReplace(cluster string) bool {
	for t := range p.isolatedTenants {
		if t.Spec.Clusters[spec.ClusterID(cluster)] != "" {
			return true
		}
	}
	return false
}

// clustersOn returns whether the tenant has an own cluster on a route, and the route's clusters that it shares with
// others. t may be nil.
func (t *Tenant) clustersOn(r *Route) (hasOwn bool, shared []string) {
	var replaced map[spec.ClusterID]spec.ClusterID
	if t != nil {
		replaced = t.Spec.Clusters
	}
	for _, c := range r.Forwards() {
		id := spec.ClusterID(c.ID)
		isOwn := replaced[id] != "" || slices.Contains(slices.Collect(maps.Values(replaced)), id)
		if isOwn {
			hasOwn = true
		} else {
			shared = append(shared, c.ID)
		}
	}
	return hasOwn, shared
}

// PartlyShared returns a notice if the route's split sends a tenant both to its own cluster and to a shared one.
func (p *Plan) PartlyShared(r *Route) spec.Faults {
	if len(r.Split) == 0 {
		return nil
	}
	var moved sharing
	for t := range p.isolatedTenants {
		if hasOwn, shared := t.clustersOn(r); hasOwn && shared != nil {
			moved.add(t.ID, shared[0])
		}
	}
	return moved.notice(r.Key)
}

// NewlyShared returns a notice for each route on which a change moves requests of a tenant from its own cluster to a
// shared one. That can be a change of the route, of the tenant, or of the section tenancy.
func NewlyShared(before, after *Plan) (notices spec.Faults) {
	var changedRoutes []string
	for c := range after.Since(before) {
		if c.Old.GetRoute() != nil && c.Now.GetRoute() != nil {
			changedRoutes = append(changedRoutes, c.Key)
		}
	}
	moved := map[string]*sharing{}
	for old := range before.isolatedTenants {
		now, served := after.tenantAfter(old)
		if !served {
			continue
		}
		routes := changedRoutes
		if now == nil || !maps.Equal(now.Spec.Clusters, old.Spec.Clusters) {
			routes = slices.Concat(routes, before.routesReplacedBy(old))
		}
		for _, key := range routes {
			hadOwn, sharedBefore := old.clustersOn(before.Verdicts.Get(key).GetRoute())
			if !hadOwn {
				continue
			}
			_, shared := now.clustersOn(after.Verdicts.Get(key).GetRoute())
			i := slices.IndexFunc(shared, func(id string) bool { return !slices.Contains(sharedBefore, id) })
			if i < 0 {
				continue
			}
			if moved[key] == nil {
				moved[key] = new(sharing)
			}
			moved[key].add(old.ID, shared[i])
		}
	}
	for _, key := range slices.Sorted(maps.Keys(moved)) {
		notices = append(notices, moved[key].notice(key)...)
	}
	return notices
}

// tenantAfter returns what an earlier plan's tenant is in p, or nil if its requests now have no configured tenant. served is false
// if they are rejected.
func (p *Plan) tenantAfter(old *Tenant) (now *Tenant, served bool) {
	tenancy := p.Settings.Tenancy
	if tenancy == nil {
		return nil, !p.Settings.TenancyBroken
	}
	v := p.Verdicts.Get(TenantPrefix + old.ID)
	if v == nil || v.Tenant == nil {
		return nil, tenancy.AcceptUnknown || (len(old.Hosts) > 0 && !tenancy.Required)
	}
	return v.Tenant, !v.Tenant.Blocked && v.Tenant.Spec.IsEnabled()
}

// routesReplacedBy returns the keys of the routes that use a cluster which the tenant replaces.
func (p *Plan) routesReplacedBy(t *Tenant) (keys []string) {
	for id := range t.Spec.Clusters {
		keys = slices.AppendSeq(keys, p.RoutesUsing(ClusterPrefix+string(id)))
	}
	return keys
}

// sharing collects the tenants that reach a shared cluster on one route.
type sharing struct {
	tenants []string
	cluster string // that of the first tenant
}

// add must be called in the order of the tenants' ids.
func (s *sharing) add(tenant, cluster string) {
	if s.tenants == nil {
		s.cluster = cluster
	}
	if n := len(s.tenants); n == 0 || s.tenants[n-1] != tenant {
		s.tenants = append(s.tenants, tenant)
	}
}

func (s *sharing) notice(route string) spec.Faults {
	const named = 3
	if s.tenants == nil {
		return nil
	}
	who := strings.Join(s.tenants[:min(len(s.tenants), named)], ", ")
	if more := len(s.tenants) - named; more > 0 {
		who += fmt.Sprintf(" and %d more", more)
	}
	problem := fmt.Sprintf("sends requests of the tenant %s to the shared cluster %s instead of its own; to keep them apart, map %[2]s in the tenant's clusters", who, s.cluster)
	return spec.Faults{{Key: route, Problem: problem}}
}
