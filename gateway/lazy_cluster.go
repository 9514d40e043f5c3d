package gateway

import (
	"slices"
	"sync/atomic"

	"grapevine/gateway/health"
	"grapevine/gateway/plan"
	"grapevine/gateway/tlsclient"
)

// lazyCluster builds the cluster of a route's own backends when it is first needed. In a large table, a node never
// uses most routes. The cluster has the default policy, which does nothing before the first request.
type lazyCluster struct {
	planned   *plan.Cluster
	resources *resources
	built     atomic.Pointer[cluster]
}

// lazyClusterOf returns nil if the route's cluster must be built now. before is the replaced route, or nil.
func (c *compiler) lazyClusterOf(planned *plan.Cluster, before *route) *lazyCluster {
	switch {
	case planned.Named || c.resources.hasStateFor(planned):
		return nil
	case before == nil || before.lazy == nil:
		return &lazyCluster{planned: planned, resources: c.resources}
	case before.lazy.planned.Layer == planned.Layer && slices.Equal(before.lazy.planned.Destinations, planned.Destinations):
		return before.lazy
	default:
		return nil
	}
}

// hasStateFor reports whether a cluster would take over the state of its id, or the connections to one of its
// addresses. That includes all clusters with a policy: it comes from a named cluster with the same id, which is built
// before the routes.
func (r *resources) hasStateFor(planned *plan.Cluster) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.states[planned.ID] != nil || slices.ContainsFunc(planned.Destinations, func(d plan.Destination) bool {
		return r.defaultPool(d) != nil
	})
}

// defaultPool returns the existing pool for a destination with the default policy, or nil. The caller holds r.mu.
func (r *resources) defaultPool(d plan.Destination) *pool {
	return r.pools[newPoolKey(d.Address, &tlsclient.Settings{}, "")]
}

func (l *lazyCluster) get() *cluster {
	if c := l.built.Load(); c != nil {
		return c
	}
	return l.build()
}

func (l *lazyCluster) build() *cluster {
	r := l.resources
	r.mu.Lock()
	defer r.mu.Unlock()
	if c := l.built.Load(); c != nil {
		return c
	}
	c := r.newCluster(l.planned, nil)
	r.count(c, 1)
	c.state.monitor.enter(c)
	l.built.Store(c)
	return c
}

// statusFrom describes the cluster without building it, because the dashboard lists all clusters.
func (l *lazyCluster) statusFrom(source string) LiveCluster {
	if c := l.built.Load(); c != nil {
		return c.statusFrom(source)
	}
	l.resources.mu.Lock()
	defer l.resources.mu.Unlock()
	s := LiveCluster{ID: l.planned.ID, Source: source, Balancing: l.planned.Balancing()}
	for _, d := range l.planned.Destinations {
		f := ForwardDestination{Address: string(d.Address), Weight: d.Weight, Health: health.Unknown.String(), Use: useYes}
		if p := l.resources.defaultPool(d); p != nil {
			f.Refused, f.Rejected = p.report()
		}
		s.Destinations = append(s.Destinations, f)
	}
	return s
}

// liveCluster returns the route's cluster, and builds it if necessary. It returns nil if the route has none.
func (r *route) liveCluster() *cluster {
	if r.lazy != nil {
		return r.lazy.get()
	}
	return r.cluster
}

// ownCluster is like liveCluster, but returns nil for a named cluster. r may be nil.
func (r *route) ownCluster() *cluster {
	if r == nil || r.cluster != nil && r.cluster.planned.Named {
		return nil
	}
	return r.liveCluster()
}

// clusterID returns the id of the route's cluster, or "".
func (r *route) clusterID() string {
	if r.lazy != nil {
		return r.lazy.planned.ID
	}
	return r.cluster.name()
}
