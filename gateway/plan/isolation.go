package plan

import (
	"fmt"
	"maps"
	"slices"

	"grapevine/gateway/spec"
	"grapevine/internal/base/escape"
	"grapevine/internal/base/xslices"
)

// A tenant replaces clusters by their ids. So it reaches the cluster of all tenants as soon as a route uses another id.

// Forwards returns references to the clusters to which the route forwards its requests. r may be nil.
func (r *Route) Forwards() []*ClusterRef {
	switch {
	case r == nil || r.Invalid:
		return nil
	case r.Cluster != nil:
		return []*ClusterRef{r.Cluster}
	}
	return r.Split
}

// isolatedTenants yields the tenants that have own clusters, by id.
func (p *Plan) isolatedTenants(yield func(*Tenant) bool) {
	if p.Settings.Tenancy == nil {
		return
	}
	for _, v := range p.Results.Under(TenantPrefix) {
		if t := v.Tenant; t != nil && !t.Invalid && len(t.Spec.Clusters) > 0 && !yield(t) {
			return
		}
	}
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
// shared one. That can be a change of the route, of one that had its requests, of the tenant, or of the section tenancy.
func NewlyShared(before, after *Plan) (notices spec.Faults) {
	changes := newRouteMoves(before, after)
	moved := map[string]*sharing{}
	for old := range before.isolatedTenants {
		now, served := after.tenantAfter(old)
		if !served {
			continue
		}
		remapped := now == nil || !maps.Equal(now.Spec.Clusters, old.Spec.Clusters)
		for _, m := range changes.forTenant(old, remapped) {
			cluster := m.newlyShared(old, now)
			if cluster == "" {
				continue
			}
			if moved[m.to.Key] == nil {
				moved[m.to.Key] = new(sharing)
			}
			moved[m.to.Key].add(old.ID, cluster)
		}
	}
	for key, shared := range xslices.ByKey(moved) {
		notices = append(notices, shared.notice(key)...)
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
	v := p.Results.Get(TenantPrefix + old.ID)
	if v == nil || v.Tenant == nil {
		return nil, tenancy.AcceptUnknown || (len(old.Hosts) > 0 && !tenancy.Required)
	}
	return v.Tenant, !v.Tenant.Invalid && v.Tenant.Spec.IsEnabled()
}

// newlyShared returns a shared cluster that gets requests which the tenant's own cluster has got, or "". now may be nil.
func (m move) newlyShared(old, now *Tenant) string {
	hadOwn, sharedBefore := old.clustersOn(m.from)
	hasOwn, shared := now.clustersOn(m.to)
	for _, id := range shared {
		if hadOwn && (!hasOwn || !slices.Contains(sharedBefore, id)) {
			return id
		}
	}
	return ""
}

// sharing collects the tenants that reach a shared cluster on one route.
type sharing struct {
	tenants []string
	cluster string // the cluster of the first tenant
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
	who := escape.CutList(s.tenants, named)
	problem := fmt.Sprintf("sends requests of the tenant %s to the shared cluster %s instead of its own; to keep them apart, map %[2]s in the tenant's clusters", who, s.cluster)
	return spec.Faults{{Key: route, Problem: problem}}
}
