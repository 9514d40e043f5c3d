package analysis

import (
	"cmp"
	"reflect"
	"slices"
	"sync"

	"grapevine/gateway/plan"
	"grapevine/gateway/spec"
	"grapevine/internal/base/xslices"
)

// edits returns the changes without the routes that select and check requests as before, and reach no further backend of
// other routes. A write of a cluster replaces the results of all its routes.
func (c *Change) edits() []plan.Change {
	if c.edited == nil {
		staysApart := c.apartFromOthers()
		c.edited = new(xslices.Without(c.changes, func(change plan.Change) bool {
			return c.keepsRoute(change) && slices.EqualFunc(c.Before.ClustersOf(change.Old.Route), c.After.ClustersOf(change.Now.Route), staysApart)
		}))
	}
	return *c.edited
}

// apartFromOthers returns a function that reports whether a cluster gains none of the sharedAddresses. It remembers its
// results, because a cluster may have thousands of routes.
func (c *Change) apartFromOthers() func(was, is *plan.Cluster) bool {
	shared, joins := sync.OnceValue(c.sharedAddresses), map[[2]*plan.Cluster]bool{}
	return func(was, is *plan.Cluster) bool {
		pair := [2]*plan.Cluster{was, is}
		if _, known := joins[pair]; !known && was != is {
			joins[pair] = slices.ContainsFunc(is.Destinations, func(d plan.Destination) bool {
				had := slices.ContainsFunc(was.Destinations, func(old plan.Destination) bool { return old.Address == d.Address })
				return !had && shared()[d.Address]
			})
		}
		return !joins[pair]
	}
}

// sharedAddresses returns the addresses that routes reach through several clusters, if both plans are taken together. Without
// access rules it returns none, because there is nothing to bypass.
func (c *Change) sharedAddresses() map[spec.Address]bool {
	if !protectsBackends(c.Before) && !protectsBackends(c.After) {
		return nil
	}
	shared, first, seen := map[spec.Address]bool{}, map[spec.Address]*plan.Cluster{}, map[*plan.Cluster]bool{}
	for _, p := range []*plan.Plan{c.Before, c.After} {
		for _, v := range p.Results.Under(plan.RoutePrefix) {
			for _, cluster := range slices.DeleteFunc(p.ClustersOf(v.Route), func(c *plan.Cluster) bool { return seen[c] }) {
				seen[cluster] = true
				for _, d := range cluster.Destinations {
					other := cmp.Or(first[d.Address], cluster)
					first[d.Address] = other
					shared[d.Address] = shared[d.Address] || other.ID != cluster.ID || other.Named != cluster.Named
				}
			}
		}
	}
	return shared
}

func (c *Change) keepsRoute(change plan.Change) bool {
	old, now := change.Old.GetRoute(), change.Now.GetRoute()
	if old == nil || now == nil || old.Invalid || now.Invalid || now.Layer == plan.LayerAnnounced || c.rechecked[change.Key] {
		return false
	}
	return old.Layer == now.Layer && old.Restricted == now.Restricted && reflect.DeepEqual(old.Spec, now.Spec) &&
		reflect.DeepEqual(old.Tokens, now.Tokens) && c.Before.NeedsTenant(old.Spec) == c.After.NeedsTenant(now.Spec) && c.sameProtection(old, now)
}

// sameProtection reports whether requirements take the clusters of two versions of a route for the same ones.
func (c *Change) sameProtection(old, now *plan.Route) bool {
	return slices.EqualFunc(c.Before.ClustersOf(old), c.After.ClustersOf(now), func(was, is *plan.Cluster) bool {
		return slices.Equal(c.RequirementsBefore.ProtectedAs(was), c.Requirements.ProtectedAs(is))
	})
}

// origins maps the keys of new routes to the keys of the routes from which a rename or a split by method has made them.
func (c *Change) origins() map[string]string {
	if c.renamed != nil {
		return c.renamed
	}
	c.renamed = map[string]string{}
	s := newSampler(c)
	type shape struct {
		kind
		conditions string
	}
	shapeOf := func(r *plan.Route) shape {
		own := r.Spec
		rest := spec.Route{Order: own.Order, Hosts: own.Hosts, Headers: own.Headers, Query: own.Query, Cluster: own.Cluster, Backends: own.Backends}
		rest.Listeners = own.Listeners
		k := s.kindOf(r)
		k.methods = ""
		return shape{k, string(spec.Encode(&rest))}
	}
	left := map[shape][]*plan.Route{}
	for _, change := range c.edits() {
		old, now := change.Old.GetRoute(), change.Now.GetRoute()
		if old != nil && (now == nil || !selectsAll(now.Spec.Methods, old.Spec.Methods)) {
			key := shapeOf(old)
			left[key] = append(left[key], old)
		}
	}
	for _, change := range c.edits() {
		now := change.Now.GetRoute()
		if len(left) == 0 || now == nil || change.Old.GetRoute() != nil {
			continue
		}
		for _, old := range left[shapeOf(now)] {
			if selectsAll(old.Spec.Methods, now.Spec.Methods) {
				c.renamed[now.Key] = old.Key
				break
			}
		}
	}
	return c.renamed
}

// succeeded returns the keys of the routes that were renamed or split.
func (c *Change) succeeded() map[string]bool {
	keys := map[string]bool{}
	for _, key := range c.origins() {
		keys[key] = true
	}
	return keys
}

func (c *Change) earlierKey(key string) string { return cmp.Or(c.origins()[key], key) }

// earlierRoute returns nil for a new route.
func (c *Change) earlierRoute(key string) *plan.Route {
	return c.Before.Results.Get(c.earlierKey(key)).GetRoute()
}
