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

// ownAndShared divides the tenant's deliveries on a route. It reports whether one is to a cluster of the tenant, and returns the ids
// of the others. t may be nil.
func (t *Tenant) ownAndShared(r *Route) (hasOwn bool, shared []string) {
	var replacements map[string]string
	if t != nil {
		replacements = t.Replacements
	}
	var memory [4]Delivery // a write may ask this for each of 10,000 tenants
	for _, d := range r.appendDeliveries(memory[:0], Direct).keepForTenant(replacements) {
		if replacements[d.ID] != "" || hasOwnCluster(replacements, d.ID) {
			hasOwn = true
		} else {
			shared = append(shared, d.ID)
		}
	}
	return hasOwn, shared
}

// hasOwnCluster reports whether the cluster with an id is among a tenant's replacements.
func hasOwnCluster(replacements map[string]string, id string) bool {
	for _, key := range replacements {
		if IDOf(key) == id {
			return true
		}
	}
	return false
}

// PartlyShared returns a notice if the route's split names a tenant's own cluster itself, beside a shared one, and so sends it to both.
func (p *Plan) PartlyShared(r *Route) spec.Faults {
	if len(r.Split) == 0 || p.Settings.Tenancy == nil {
		return nil
	}
	var keys []string // of the tenants that have one of its clusters
	for _, id := range p.Deliveries(r, Share).IDs() {
		for user := range p.Users.Under(id + " " + TenantPrefix) {
			keys = append(keys, user[len(id)+1:])
		}
	}
	var moved sharedUse
	for _, key := range xslices.Distinct(keys) {
		t := p.Results.Get(key).Tenant
		if hasOwn, shared := t.ownAndShared(r); hasOwn && shared != nil {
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
	hadOwn, sharedBefore := old.ownAndShared(m.from)
	hasOwn, shared := now.ownAndShared(m.to)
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
