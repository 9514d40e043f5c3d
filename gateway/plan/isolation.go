package plan

import (
	"cmp"
	"fmt"
	"slices"

	"grapevine/gateway/spec"
	"grapevine/internal/base/escape"
	"grapevine/internal/base/xslices"
)

// This file finds out when a tenant's requests leave the clusters that are dedicated to it. A tenant's own cluster is one that replaces
// a shared cluster for that tenant:
//
//	gateway/tenants/acme:  {clusters: {shop: shop-acme}}
//
// The replacement goes by the cluster's id. If a route changes from the cluster shop to shop-v2, the requests of acme silently go to
// shop-v2, which all tenants share.

// IsolatedTenants yields the tenants that have own clusters, by id.
func (p *Plan) IsolatedTenants(yield func(*Tenant) bool) {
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
	var tenants []string
	cluster := ""
	for _, key := range xslices.Distinct(keys) {
		t := p.Results.Get(key).Tenant
		if hasOwn, shared := t.ownAndShared(r); hasOwn && shared != nil {
			tenants, cluster = append(tenants, t.ID), cmp.Or(cluster, shared[0])
		}
	}
	if tenants == nil {
		return nil
	}
	problem, remedy := SharedUse(tenants, cluster)
	return spec.Faults{{Key: r.Key, Problem: problem + "; " + remedy}}
}

// NewlyShared returns the id of a shared cluster to which the route to sends the requests of the tenant now, if the route from has sent those of
// the tenant old to its own cluster instead. Otherwise it returns "". now is nil for requests without a known tenant.
func NewlyShared(old, now *Tenant, from, to *Route) string {
	hadOwn, sharedBefore := old.ownAndShared(from)
	hasOwn, shared := now.ownAndShared(to)
	for _, id := range shared {
		if hadOwn && (!hasOwn || !slices.Contains(sharedBefore, id)) {
			return id
		}
	}
	return ""
}

// SharedUse says that a route sends some tenants to the shared cluster with an id, and how to prevent that.
func SharedUse(tenants []string, cluster string) (problem, remedy string) {
	const named = 3
	problem = fmt.Sprintf("sends requests of the tenant %s to the shared cluster %s instead of its own", escape.CutList(tenants, named), cluster)
	return problem, fmt.Sprintf("map %s in the tenant's clusters to keep them apart", cluster)
}
