package plan

import (
	"reflect"
	"slices"

	"grapevine/gateway/spec"
)

// ClusterRef is a route's reference to a cluster. It has no destinations, so the route stays the same when an instance
// comes or goes, or a backend moves. Plan.Resolve returns the cluster with the destinations that it has in a plan.
type ClusterRef struct {
	ID     string
	Policy *spec.Cluster // for a named cluster, only the fields that policyOfRoutes keeps
	Named  bool          // the cluster is in Plan.Results; false if it belongs to one route
	// HasSubsets is set if a request's version or endpoint, or a standby, may limit the choice of destinations.
	HasSubsets bool

	protectsEndpoints bool     // an endpoint requires a token
	own               *Cluster // the cluster itself, unless it is named
}

// withRef sets c.Ref to a new reference, and returns c. The destinations of c must be final.
func (c *Cluster) withRef() *Cluster {
	ref := &ClusterRef{ID: c.ID, Policy: c.Policy, Named: c.Named, HasSubsets: c.Policy.Versions.HeaderName() != "" || c.Standbys() != nil}
	for _, d := range c.Destinations {
		if d.Endpoints != nil {
			ref.HasSubsets = true
			ref.protectsEndpoints = ref.protectsEndpoints || d.Endpoints.NeedsTokens
		}
	}
	if !c.Named {
		ref.own = c
	} else if c.Policy != defaultPolicy {
		ref.Policy = policyOfRoutes(*c.Policy)
	}
	c.Ref = ref
	return c
}

// policyOfRoutes returns a cluster's policy without the fields that only the cluster itself reads. A write of these fields leaves
// its routes unchanged. A new field makes them change, which is safe, until someone adds it here.
func policyOfRoutes(c spec.Cluster) *spec.Cluster {
	c.Meta, c.Destinations = spec.Meta{}, nil
	c.LoadBalancing, c.HashOn, c.SlowStart, c.PreferRegion = "", "", 0, nil
	c.Health, c.AllowDegraded, c.PanicPercent = nil, nil, nil
	c.MaxConnections, c.MaxConcurrent, c.MaxLongLived, c.AdaptiveConcurrency, c.Queue = 0, 0, 0, nil, nil
	c.TLS, c.HTTP2, c.FinishAbandoned, c.RefuseLocal = nil, "", false, false
	if r := c.Resilience; r != nil {
		c.Resilience = nil
		if r.Timeout+r.ConnectTimeout > 0 {
			c.Resilience = &spec.Resilience{Timeout: r.Timeout, ConnectTimeout: r.ConnectTimeout}
		}
	}
	if c.Versions != nil {
		c.Versions = new(*c.Versions)
		c.Versions.Default = ""
	}
	return &c
}

// Resolve returns the cluster to which a route refers, with the destinations that it has in this plan. It returns nil only for nil.
// The route may belong to another plan, as in the review of a write. If this plan lacks its cluster, the result has no destinations.
func (p *Plan) Resolve(ref *ClusterRef) *Cluster {
	switch {
	case ref == nil:
		return nil
	case !ref.Named:
		return ref.own
	}
	if c := p.Results.Get(ClusterPrefix + ref.ID).GetCluster(); c != nil {
		return c
	}
	return &Cluster{ID: ref.ID, Policy: ref.Policy, Named: true, Ref: ref}
}

// updateCluster validates a cluster and records the result. It returns the keys of the routes that must then be validated again.
// These are all the cluster's routes only if sameForRoutes is false, so they are usually few when destinations change.
func (p *planner) updateCluster(key string) (routes []string) {
	old, v := p.resultEdit.Get(key).GetCluster(), p.validateCluster(key)
	p.record(key, v)
	now := v.GetCluster()
	if now != nil {
		now.withRef()
	}
	if !sameForRoutes(old, now) {
		return p.usersOf(IDOf(key), RoutePrefix)
	}
	now.Ref = old.Ref
	// The mirrors and authentication services of a replaced cluster are copies of its configuration.
	if !sameSource(old, now) || (now.Replaced() && old.Policy != now.Policy) {
		routes = p.usersOf(key, RoutePrefix)
	}
	if own := RoutePrefix + now.ID; slices.Contains(p.resultEdit.Get(own).dependencies(), now.ID) {
		routes = append(routes, own) // the route with the same id may copy the policy, or have backends that compete
	}
	return routes
}

// sameForRoutes reports whether two versions of a named cluster agree in everything that routes depend on. It is false if either is
// nil. It is also false if either is formed by a route's backends: the review of a write starts from the changed routes, so the
// routes that use these backends must count as changed.
func sameForRoutes(a, b *Cluster) bool {
	if a == nil || b == nil || a.formed || b.formed {
		return false
	}
	sameOrigin := a.reserved == b.reserved && (a.Policy == defaultPolicy) == (b.Policy == defaultPolicy)
	return sameOrigin && a.Invalid == b.Invalid && a.guarded == b.guarded && reflect.DeepEqual(a.Ref, b.Ref) && reflect.DeepEqual(a.claims, b.claims)
}

// KeepsRoutes reports whether a change is to a cluster whose routes stay the same, and whose destinations keep their source.
func (c Change) KeepsRoutes() bool {
	old, now := c.Old.GetCluster(), c.Now.GetCluster()
	return old != nil && now != nil && old.Ref == now.Ref && sameSource(old, now)
}

// sameSource reports whether two versions of a cluster get their destinations from the same source, both have some or
// none, and both can serve or neither can. For example, that is false when the first instance of a service
// arrives, and true for the second one.
func sameSource(a, b *Cluster) bool {
	return a.Layer == b.Layer && (len(a.Destinations) == 0) == (len(b.Destinations) == 0) && a.HasDestination() == b.HasDestination()
}

// HasDestination is CanServe for the cluster's own destinations.
func (c *Cluster) HasDestination() bool { return c.CanServe(c.Destinations) }

// CanServe reports whether the cluster would send requests to any of these destinations, if they were healthy. A draining
// instance, unlike a draining configured destination, gets requests while there is no other.
func (c *Cluster) CanServe(destinations []Destination) bool {
	return slices.ContainsFunc(destinations, func(d Destination) bool {
		isDrained := d.Status == StatusDraining && d.Instance == nil && c.Discovery == nil
		return d.Weight > 0 && !isDrained
	})
}

// dependOnSources records that a route must be validated again when sameSource is false for two versions of one of its clusters. Few
// routes need that. It matters for a cluster that receives secrets, mirrored requests, authentication requests, or an optional share
// of a split.
func (p *planner) dependOnSources(r *spec.Route) {
	hasSecrets := r.SecretHeaders() != nil
	depend := func(id spec.ClusterID, needed bool) {
		if id != "" && needed {
			p.depends(ClusterPrefix + string(id))
		}
	}
	depend(r.Cluster, hasSecrets)
	for _, share := range r.Split {
		depend(share.Cluster, hasSecrets || share.Optional)
	}
	if r.Mirror != nil {
		depend(r.Mirror.Cluster, true)
	}
	if r.ForwardAuth != nil {
		depend(r.ForwardAuth.Cluster, true)
	}
}

// dependencies returns v.Looked, the list of what the key depends on, or nil if v is nil.
func (v *Result) dependencies() []string {
	if v == nil {
		return nil
	}
	return v.Looked
}
