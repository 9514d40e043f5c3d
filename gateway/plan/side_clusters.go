package plan

import (
	"grapevine/gateway/spec"
)

// This file finds the clusters that a route uses besides the cluster that it forwards to: its authentication service (forwardAuth),
// and its mirror.
//
// Announced instances replace the destinations of a static file's cluster, but only for forwarding. An authentication service
// decides who is admitted, and a mirror receives the credentials of another service's clients. So these two keep the destinations of
// the file.

// reserves reports whether the static file or the Kubernetes controller defines the destinations of a cluster. Announced instances
// then replace them only for forwarding.
func (p *planner) reserves(id string, policy *spec.Cluster) bool {
	inFile := p.Static.Clusters[id]
	return policy.ManagedBy != "" || (inFile != nil && (len(inFile.Destinations) > 0 || inFile.Discover != nil))
}

// Replaced reports whether announced instances have replaced the destinations that a file or a controller defines.
func (c *Cluster) Replaced() bool { return c.reserved && c.Layer == LayerAnnounced }

// asConfigured returns c with its configured destinations. That is c itself unless announced instances have replaced them, and
// otherwise a new unnamed cluster with the given id.
func (c *Cluster) asConfigured(id string) *Cluster {
	if !c.Replaced() {
		return c
	}
	own := newPlannedCluster(id, LayerStatic, c.Policy)
	own.Named = false
	own.Invalid = c.Invalid
	own.TLS = c.TLS
	return own.withRef()
}

// authCluster returns the cluster of the route's forward authentication, or nil.
func (p *planner) authCluster(r *Route) *Cluster {
	f := r.Spec.ForwardAuth
	if f == nil {
		return nil
	}
	id := r.ID + ":forwardAuth" // no other cluster has this id, because ids contain no colon
	if f.Cluster != "" {
		return p.lookUp(string(f.Cluster)).asConfigured(id)
	}
	address, _ := f.URL.Split()
	return p.withBackends(id, r.Origin(), []spec.Address{address}, nil)
}

// authClusterFaults returns a fault unless a key, a file or a route's backends define the cluster of a route's forward authentication.
// Otherwise, any service could take the place of a missing cluster.
func (p *planner) authClusterFaults(key string, f *spec.ForwardAuth) spec.Faults {
	if f == nil || f.Cluster == "" {
		return nil
	}
	id := string(f.Cluster)
	problem := noSuchCluster
	if c := p.lookUp(id); c != nil {
		if c.Policy != defaultPolicy || c.Invalid || c.formed {
			return nil
		}
		problem = "is only announced, so any service could become the authentication service: write " + ClusterPrefix + id +
			" with destinations, or without them to accept the announced instances"
	}
	return spec.Faults{valueFault(key, "forwardAuth.cluster", id, problem)}
}

// OwnMirror returns the cluster that exists only for the route's mirror, or nil if the copies go to the named cluster.
func (r *Route) OwnMirror() *Cluster { return r.parts().mirror }

// mirrorOf returns the cluster that gets the route's copies, or nil.
func (p *planner) mirrorOf(r *Route) *Cluster {
	c := p.lookUp(string(r.Spec.Mirror.Cluster))
	if c == nil || !c.Replaced() {
		return c
	}
	rare := r.parts()
	rare.mirror = c.asConfigured(r.ID + ":mirror")
	r.rare = &rare
	return rare.mirror
}
