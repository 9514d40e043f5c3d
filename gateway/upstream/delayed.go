package upstream

import (
	"reflect"
	"slices"
	"sync/atomic"
	"time"

	"grapevine/gateway/plan"
	"grapevine/gateway/spec"
)

// A named cluster that only lists addresses does nothing before its first request, and in a large table a node never
// uses most of them. So Build returns it without state and destinations, and its first use adds them.

// delay is the state of such a cluster.
type delay struct {
	registry *Registry // nil if Build has built the whole cluster
	started  atomic.Bool
	// removed means that a newer table has replaced or deleted the cluster before its start. The registry's mu guards it.
	removed bool
}

// mayDelay reports whether a cluster has nothing to do or to take over before its first use. The caller holds r.mu.
func (r *Registry) mayDelay(planned *plan.Cluster, staysIdle bool) bool {
	special := func(d plan.Destination) bool {
		return d != plan.Destination{ID: d.ID, Address: d.Address, Weight: max(d.Weight, 1), Weighted: d.Weighted} || isSocket(d)
	}
	onlyAddresses := len(planned.Destinations) > 0 && !hasSettings(planned.Policy) && !slices.ContainsFunc(planned.Destinations, special)
	return planned.Named && onlyAddresses && !r.hasStateFor(planned, staysIdle)
}

// hasSettings reports whether a policy does more than list destinations.
func hasSettings(policy *spec.Cluster) bool {
	rest := *policy
	rest.Meta, rest.Destinations = spec.Meta{}, nil
	return !reflect.ValueOf(&rest).Elem().IsZero()
}

// isDelayed reports whether the cluster has no state and no destinations yet.
func (c *Cluster) isDelayed() bool { return c.delay.registry != nil && !c.delay.started.Load() }

// start must be called before the state, the destinations or the destination set of a cluster are used.
func (c *Cluster) start() {
	if c.isDelayed() {
		c.delay.registry.start(c)
	}
}

func (r *Registry) start(c *Cluster) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !c.isDelayed() {
		return
	}
	r.equip(c, nil)
	r.count(c, 1)
	if c.delay.removed { // a request with an older table must not make it the newest cluster of its id
		c.destinationSet.Store(c.selectDestinations(time.Now()))
		r.late = append(r.late, c)
	} else {
		r.addLateBreaker(c)
		c.state.monitor.enter(c)
	}
	c.delay.started.Store(true)
}

// removeDelayed reports whether a cluster that a newer table no longer has needs no release, because it has not started
// before. The caller holds r.mu.
func (c *Cluster) removeDelayed() bool {
	c.delay.removed = c.delay.removed || c.isDelayed()
	return c.delay.removed
}

// releaseLate releases the clusters that have started after their removal. That must wait until the newer clusters are
// counted, because they may share the state or a pool.
func (r *Registry) releaseLate() {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, c := range r.late {
		r.count(c, -1)
	}
	r.late = nil
}
