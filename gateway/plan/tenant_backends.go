package plan

import (
	"slices"

	"grapevine/internal/base/xslices"
)

// This file relates the clusters of tenants to those that they replace. For the protection of paths, they are the same backend.

// backendEntries returns the tenant's entries of Plan.backends.
func (t *Tenant) backendEntries() (entries []string) {
	replacedBy := map[string][]string{}
	for shared, key := range xslices.ByKey(t.Replacements) {
		own := IDOf(key)
		entries = append(entries, shared+" "+placeOfReplacement+own, own+" "+placeOfReplaced+shared)
		replacedBy[own] = append(replacedBy[own], shared)
	}
	for _, merged := range xslices.ByKey(replacedBy) {
		if len(merged) == 1 {
			continue
		}
		set := nameOfSet(merged)
		for _, shared := range merged {
			entries = append(entries, shared+" "+placeOfMerged+set, set+" "+placeOfMerged+shared)
		}
	}
	return entries
}

// Replaced returns the backends in whose place tenants have one of the given ones, and those for which a tenant has the same cluster as
// for one of these. Its time doesn't depend on the number of tenants.
func (p *Plan) Replaced(backends []string) (replaced []string) {
	if p.Settings.Tenancy == nil {
		return nil
	}
	clusters := slices.Clone(backends)
	for key := range p.backends.names(backends, placeOfCluster) {
		clusters = append(clusters, IDOf(key))
	}
	ids := slices.Collect(p.backends.names(clusters, placeOfReplaced))
	ids = slices.AppendSeq(ids, p.backends.names(slices.Collect(p.backends.names(backends, placeOfMerged)), placeOfMerged))
	for _, id := range xslices.Distinct(ids) {
		replaced = append(replaced, id)
		replaced = append(replaced, p.Results.Get(ClusterPrefix+id).GetCluster().ListedEndpoints()...)
		if r := p.Results.Get(RoutePrefix + id).OperatorsRoute(); r != nil && len(r.Spec.Backends) > 0 {
			replaced = append(replaced, p.Deliveries(r, Configured).Listed()...)
		}
	}
	return replaced
}

// ProtectedBackends returns the sorted backends at which a route protects its path from other routes: those that it lists, and those that
// count as the same because of tenants. It visits the clusters that tenants have in place of the route's, but leaves out the many that no
// route reaches by itself.
func (p *Plan) ProtectedBackends(r *Route) []string {
	deliveries := p.Deliveries(r, Configured)
	backends := deliveries.Listed()
	ids := deliveries.IDs()
	for key := range p.backends.names(backends, placeOfCluster) {
		ids = append(ids, IDOf(key))
	}
	backends = append(backends, p.Replaced(backends)...)
	for id := range p.backends.names(xslices.Distinct(ids), placeOfReplacement) {
		if p.isListed(id) {
			backends = append(backends, id)
		}
		backends = append(backends, p.SharedEndpoints(p.Results.Get(ClusterPrefix+id).GetCluster())...)
	}
	return xslices.Distinct(backends)
}

func (p *Plan) isListed(backend string) bool {
	for range p.keysListing(backend) {
		return true
	}
	return false
}

// ConcernsTenants reports whether tenants replace the cluster with an id, or have it in place of another one.
func (p *Plan) ConcernsTenants(id string) bool {
	for range p.backends.names([]string{id}, placeOfReplacement, placeOfReplaced) {
		return true
	}
	return false
}

// Replacements returns that field of the tenant of v, or nil. v may be nil.
func (v *Result) Replacements() map[string]string {
	if v == nil || v.Tenant == nil {
		return nil
	}
	return v.Tenant.Replacements
}
