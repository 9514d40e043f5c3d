package upstream

import (
	"slices"
	"sync/atomic"

	"grapevine/gateway/plan"
	"grapevine/gateway/upstream/health"
	"grapevine/gateway/upstream/tlsclient"
)

// Lazy builds the cluster of a route's own backends when it is first needed. In a large table, a node never
// uses most routes. The cluster has only the defaults, which do nothing before the first request.
type Lazy struct {
	Planned  *plan.Cluster
	registry *Registry
	built    atomic.Pointer[Cluster]
}

// Lazy returns nil if the route's cluster must be built now. before belongs to the replaced route, and may be nil.
func (r *Registry) Lazy(planned *plan.Cluster, before *Lazy) *Lazy {
	r.mu.Lock()
	defer r.mu.Unlock()
	isSame := before != nil && before.Planned.Layer == planned.Layer && slices.Equal(before.Planned.Destinations, planned.Destinations)
	staysIdle := isSame && before.IsIdle()
	switch {
	case planned.Named || r.hasStateFor(planned, staysIdle) || slices.ContainsFunc(planned.Destinations, isSocket): // a socket may have to be reported
		return nil
	case before == nil:
		return &Lazy{Planned: planned, registry: r}
	case isSame:
		return before
	default:
		return nil
	}
}

// hasStateFor reports whether a cluster would take over the state of its id, or the connections to one of its
// addresses. That includes all clusters with a policy: it comes from a named cluster with the same id, which is built
// before the routes. staysIdle means that it replaces an unused cluster with the same addresses, which has no
// connections to hand over. The caller holds r.mu.
func (r *Registry) hasStateFor(planned *plan.Cluster, staysIdle bool) bool {
	if r.states[planned.ID] != nil {
		return true
	}
	return !staysIdle && slices.ContainsFunc(planned.Destinations, func(d plan.Destination) bool {
		return r.defaultPool(d) != nil
	})
}

// defaultPool returns the existing pool for a destination with the default policy, or nil. The caller holds r.mu.
func (r *Registry) defaultPool(d plan.Destination) *pool {
	return r.pools[newPoolKey(d.Address, &tlsclient.Settings{}, "", socketConfined)]
}

// IsIdle reports whether the cluster has yet to be built. It returns false for nil.
func (l *Lazy) IsIdle() bool { return l != nil && l.built.Load() == nil }

// Get returns the cluster, and builds it if necessary. It must be passed to Settle when its route is gone.
func (l *Lazy) Get() *Cluster {
	if c := l.built.Load(); c != nil {
		return c
	}
	return l.build()
}

func (l *Lazy) build() *Cluster {
	r := l.registry
	r.mu.Lock()
	defer r.mu.Unlock()
	if c := l.built.Load(); c != nil {
		return c
	}
	c := r.newCluster(l.Planned)
	r.equip(c, nil)
	r.count(c, 1)
	r.addLateBreaker(c)
	c.state.monitor.enter(c)
	l.built.Store(c)
	return c
}

// Status describes the cluster without building it, because the dashboard lists all clusters.
func (l *Lazy) Status(source string) LiveCluster {
	if c := l.built.Load(); c != nil {
		return c.Status(source)
	}
	r := l.registry
	r.mu.Lock()
	unused := r.newCluster(l.Planned)
	r.mu.Unlock()
	return r.unusedStatus(unused, source)
}

// unusedStatus describes a cluster without settings of its own that has had no request.
func (r *Registry) unusedStatus(c *Cluster, source string) LiveCluster {
	planned := c.Planned
	s := LiveCluster{ID: c.ID, Source: source, Balancing: planned.Balancing(), Breaker: r.unusedBreaker(c), Origins: c.defaults.section.Origins(c.ID, c.written)}
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, d := range planned.Destinations {
		f := ForwardDestination{Address: string(d.Address), Weight: d.Weight, Health: health.Unknown.String(), Use: UseYes}
		if planned.Named && !planned.IsFormed() {
			f.Name = d.ID
		}
		if p := r.defaultPool(d); p != nil {
			p.report(&f)
		}
		s.Destinations = append(s.Destinations, f)
	}
	return s
}
