package plan

import (
	"fmt"
	"maps"
	"slices"

	"grapevine/gateway/spec"
	"grapevine/internal/base/escape"
	"grapevine/internal/base/xslices"
)

// This file warns when a tenant's requests leave the clusters that are dedicated to it. A tenant's own cluster is one that replaces
// a shared cluster for that tenant:
//
//	gateway/tenants/acme:  {clusters: {shop: shop-acme}}
//
// The replacement goes by the cluster's id. If a route changes from the cluster shop to shop-v2, the requests of acme silently go to
// shop-v2, which all tenants share.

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

// clustersOn reports whether the route r sends the tenant's requests to one of its own clusters, and returns the ids of the route's
// other clusters, which it shares. A tenant that replaces a cluster of a split reaches none of the others. t may be nil.
func (t *Tenant) clustersOn(r *Route) (hasOwn bool, shared []string) {
	var replaced map[spec.ClusterID]spec.ClusterID
	if t != nil {
		replaced = t.Spec.Clusters
	}
	for _, c := range r.Forwards() {
		id := spec.ClusterID(c.ID)
		if replaced[id] != "" {
			return true, nil
		}
		if slices.Contains(slices.Collect(maps.Values(replaced)), id) {
			hasOwn = true
		} else {
			shared = append(shared, c.ID)
		}
	}
	return hasOwn, shared
}

// PartlyShared returns a notice if the route's split names a tenant's own cluster itself, beside a shared one, and so sends it to both.
func (p *Plan) PartlyShared(r *Route) spec.Faults {
	if len(r.Split) == 0 {
		return nil
	}
	var moved sharedUse
	for t := range p.isolatedTenants {
		if hasOwn, shared := t.clustersOn(r); hasOwn && shared != nil {
			moved.add(t.ID, shared[0])
		}
	}
	return moved.notice(r.Key)
}

// NewlyShared returns a notice for each route on which a change moves requests of a tenant from its own cluster to a shared cluster.
// The cause can be a change of that route, of the route that had the requests before, of the tenant, or of gateway/config/tenancy.
func NewlyShared(before, after *Plan) (notices spec.Faults) {
	changes := newRouteMoves(before, after)
	moved := map[string]*sharedUse{}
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
				moved[m.to.Key] = new(sharedUse)
			}
			moved[m.to.Key].add(old.ID, cluster)
		}
	}
	for key, shared := range xslices.ByKey(moved) {
		notices = append(notices, shared.notice(key)...)
	}
	return notices
}

// tenantAfter returns the version in p of old, a tenant of an earlier plan. now is nil if the tenant is no longer configured, or
// tenancy is off. served is false if p rejects the tenant's requests.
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

// newlyShared returns the id of a shared cluster to which m.to sends requests that m.from sent to the tenant's own cluster, or "".
// old and now are the tenant before and after the change; now may be nil.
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

// sharedUse collects the tenants that reach a shared cluster on one route.
type sharedUse struct {
	tenants []string
	cluster string // the cluster of the first tenant
}

// add records that a tenant reaches a shared cluster. It must be called in the order of the tenants' ids.
func (s *sharedUse) add(tenant, cluster string) {
	if s.tenants == nil {
		s.cluster = cluster
	}
	if n := len(s.tenants); n == 0 || s.tenants[n-1] != tenant {
		s.tenants = append(s.tenants, tenant)
	}
}

// notice returns the notice for the route with the given key, or nil if no tenant was added.
func (s *sharedUse) notice(route string) spec.Faults {
	const named = 3
	if s.tenants == nil {
		return nil
	}
	who := escape.CutList(s.tenants, named)
	problem := fmt.Sprintf("sends requests of the tenant %s to the shared cluster %s instead of its own; to keep them apart, map %[2]s in the tenant's clusters", who, s.cluster)
	return spec.Faults{{Key: route, Problem: problem}}
}
