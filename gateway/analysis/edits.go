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

// edits returns c.changes without the routes whose change can't affect access: they select and check requests as before, and gain
// no backend that other routes have. That keeps a review short when a write of a cluster changes the results of all its routes.
func (c *Change) edits() []plan.Change {
	if c.edited == nil {
		staysApart := c.apartFromOthers()
		c.edited = new(xslices.Without(c.changes, func(change plan.Change) bool {
			return c.keepsRoute(change) && slices.EqualFunc(c.Before.ClustersOf(change.Old.Route), c.After.ClustersOf(change.Now.Route), staysApart)
		}))
	}
	return *c.edited
}

// apartFromOthers returns a function that compares two versions of a cluster. It returns true unless the new version gains an
// endpoint that another cluster has too, and some route has access rules. The function caches its results, because a cluster may have
// thousands of routes.
func (c *Change) apartFromOthers() func(was, is *plan.Cluster) bool {
	hasRules := sync.OnceValue(func() bool { return protectsBackends(c.Before) || protectsBackends(c.After) })
	joins := map[[2]*plan.Cluster]bool{}
	return func(was, is *plan.Cluster) bool {
		pair := [2]*plan.Cluster{was, is}
		if _, known := joins[pair]; !known && was != is {
			joins[pair] = slices.ContainsFunc(is.Destinations, func(d plan.Destination) bool {
				had := slices.ContainsFunc(was.Destinations, func(old plan.Destination) bool { return old.Endpoint() == d.Endpoint() })
				return !had && hasRules() && c.sharesEndpoint(is, d.Endpoint())
			})
		}
		return !joins[pair]
	}
}

// sharesEndpoint reports whether the routes of another cluster reach an endpoint of a cluster, before or after the change.
func (c *Change) sharesEndpoint(cluster *plan.Cluster, endpoint string) bool {
	return slices.ContainsFunc([]*plan.Plan{c.Before, c.After}, func(p *plan.Plan) bool {
		backends := p.WithClusters([]string{endpoint})
		if cluster.Named {
			return p.HasRoutesAt(xslices.Except(backends, cluster.ID), "")
		}
		return p.HasRoutesAt(backends, plan.RoutePrefix+cluster.ID)
	})
}

// keepsRoute reports whether a changed result is a configured route that selects and checks requests exactly as before.
func (c *Change) keepsRoute(change plan.Change) bool {
	old, now := change.Old.GetRoute(), change.Now.GetRoute()
	if old == nil || now == nil || old.Invalid || now.Invalid || now.Layer == plan.LayerAnnounced || c.rechecked[change.Key] {
		return false
	}
	return old.Layer == now.Layer && old.Restricted == now.Restricted && reflect.DeepEqual(old.Spec, now.Spec) &&
		reflect.DeepEqual(old.Tokens, now.Tokens) && c.Before.NeedsTenant(old.Spec) == c.After.NeedsTenant(now.Spec) && c.sameProtection(old, now)
}

// sameProtection reports whether the same requirements for clusters apply to the old and the new version of a route.
func (c *Change) sameProtection(old, now *plan.Route) bool {
	return slices.EqualFunc(c.Before.ClustersOf(old), c.After.ClustersOf(now), func(was, is *plan.Cluster) bool {
		return slices.Equal(c.RequirementsBefore.ProtectedAs(was), c.Requirements.ProtectedAs(is))
	})
}

// origins maps the key of each new route that continues an old route to the old route's key. The new route is the old one under
// another id, or has some of its methods. Findings that the old route already had are then not reported as new.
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

// succeeded returns the keys of the old routes that a new route continues, after a rename or a split by method.
func (c *Change) succeeded() map[string]bool {
	keys := map[string]bool{}
	for _, key := range c.origins() {
		keys[key] = true
	}
	return keys
}

// earlierKey returns the key that a route had before the change, which differs only after a rename or a split by method.
func (c *Change) earlierKey(key string) string { return cmp.Or(c.origins()[key], key) }

// earlierRoute returns the version of a route from before the change, also if it had another id. It returns nil for a new route.
func (c *Change) earlierRoute(key string) *plan.Route {
	return c.Before.Results.Get(c.earlierKey(key)).GetRoute()
}
