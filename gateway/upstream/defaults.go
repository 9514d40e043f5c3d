package upstream

import (
	"grapevine/gateway/plan"
	"grapevine/gateway/spec"
)

// liveDefaults is gateway/config/defaults, with what all clusters share of it. It is immutable.
type liveDefaults struct {
	section *spec.Defaults // may be nil
	policy  *spec.Cluster  // of the clusters that have no settings of their own
	retry   *retry         // may be nil
}

// SetDefaults sets gateway/config/defaults, which may be nil, for the clusters that are built from now on. That includes
// each Lazy that is still idle. The caller must replace the other clusters.
func (r *Registry) SetDefaults(d *spec.Defaults) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if d != r.defaults.section {
		plain := new(spec.Cluster)
		r.defaults = &liveDefaults{section: d, policy: d.Apply(plain), retry: newRetry(d.RetryFor(plain))}
	}
}

// apply returns a cluster whose policy is the one in effect.
func (d *liveDefaults) apply(planned *plan.Cluster) *plan.Cluster {
	if d.section == nil {
		return planned
	}
	merged := *planned
	if hasSettings(planned.Policy) {
		merged.Policy = d.section.Apply(planned.Policy)
	} else {
		merged.Policy = d.policy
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

// hasBreakerOfProfile reports whether nobody has set the threshold of the cluster's breaker, which must exist.
func (c *Cluster) hasBreakerOfProfile() bool {
	if c.written == nil || hasBreaker(c.written) || c.defaults.section.Profile == "" {
		return false
	}
	own := c.defaults.section.Resilience
	return own == nil || own.CircuitBreaker == nil || own.CircuitBreaker.FailureThreshold == 0
}

// unusedBreaker describes the circuit breaker that a cluster gets at its first use, or returns nil.
func (r *Registry) unusedBreaker(c *Cluster) *ForwardBreaker {
	if !hasBreaker(c.Planned.Policy) {
		return nil
	}
	temporary := &Cluster{ID: c.ID, Planned: c.Planned, written: c.written, defaults: c.defaults, registry: r, state: new(clusterState)}
	return newClusterBreaker(temporary, r.o.Logger, &r.breakersChanged).explain()
}
