package upstream

import (
	"grapevine/gateway/plan"
	"grapevine/gateway/spec"
)

// SetDefaults sets gateway/config/defaults, which may be nil, for the clusters that are built from now on. That includes
// each Lazy that is still idle. The caller must replace the other clusters.
func (r *Registry) SetDefaults(d *spec.Defaults) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if d != r.defaults {
		r.defaults = d
		r.defaultPolicy = d.Apply(new(spec.Cluster))
	}
}

// withDefaults returns a cluster whose policy is the one in effect. The caller holds r.mu.
func (r *Registry) withDefaults(planned *plan.Cluster) *plan.Cluster {
	if r.defaults == nil {
		return planned
	}
	merged := *planned
	if hasSettings(planned.Policy) {
		merged.Policy = r.defaults.Apply(planned.Policy)
	} else {
		merged.Policy = r.defaultPolicy
	}
	return &merged
}

// addLateBreaker gives a cluster that starts at its first use the circuit breaker of the defaults, if they have one.
func (r *Registry) addLateBreaker(c *Cluster) {
	if !hasBreaker(c.Planned.Policy) {
		return
	}
	c.breaker = newClusterBreaker(c, r.o.Logger, &r.breakersChanged)
	r.withBreaker.Store(c, nil)
	r.breakersChanged.Notify()
}

func hasBreaker(policy *spec.Cluster) bool {
	return policy.Resilience != nil && policy.Resilience.CircuitBreaker != nil
}

// unusedBreaker describes the circuit breaker that a cluster gets at its first use, or returns nil.
func (r *Registry) unusedBreaker(planned *plan.Cluster) *ForwardBreaker {
	if !hasBreaker(planned.Policy) {
		return nil
	}
	temporary := &Cluster{ID: planned.ID, Planned: planned, registry: r, state: new(clusterState)}
	return newClusterBreaker(temporary, r.o.Logger, &r.breakersChanged).explain()
}
