package analysis

import (
	"fmt"
	"reflect"
	"slices"

	"grapevine/gateway/plan"
	"grapevine/gateway/spec"
	"grapevine/gateway/upstream/breaker"
	"grapevine/internal/base/escape"
	"grapevine/internal/base/xslices"
)

// maxNamedClusters limits the ids in the notice of a change of the defaults.
const maxNamedClusters = 10

// changedDefaults names the clusters to which a change of gateway/config/defaults gives other settings.
func changedDefaults(c *Change) []effect {
	before, after := c.Before.Settings.Defaults, c.After.Settings.Defaults
	if reflect.DeepEqual(before, after) {
		return nil
	}
	differs := func(policy *spec.Cluster) bool {
		sameRetry := reflect.DeepEqual(before.RetryFor(policy), after.RetryFor(policy))
		return !sameRetry || !reflect.DeepEqual(before.Apply(policy), after.Apply(policy))
	}
	var ids, keys []string
	seen := map[string]bool{}
	for key, v := range c.After.Results.Under("") {
		for _, cluster := range clustersOf(c.After, v) {
			if !seen[cluster.ID] && differs(cluster.Policy) {
				ids = append(ids, cluster.ID)
				keys = append(keys, key)
			}
			seen[cluster.ID] = true
		}
	}
	if ids == nil {
		return []effect{keyEffect(spec.DefaultsKey, "changes none of the present clusters")}
	}
	problem := "changes these clusters: " + escape.CutList(ids, maxNamedClusters)
	return []effect{keyEffect(spec.DefaultsKey, problem, xslices.First(keys, maxNamedClusters)...)}
}

// clustersOf returns the served clusters that a key defines or uses.
func clustersOf(p *plan.Plan, v *plan.Result) []*plan.Cluster {
	clusters := []*plan.Cluster{v.Cluster}
	if r := v.Route; r != nil && !r.Invalid {
		clusters = append(clusters, p.Resolve(r.Cluster), p.Resolve(r.Auth), r.OwnMirror())
	}
	return slices.DeleteFunc(clusters, func(c *plan.Cluster) bool { return c == nil || c.Invalid })
}

// overriddenBreakers finds the clusters that have circuitBreaker: off in the node's files, but get a breaker from
// gateway/config/defaults.
func overriddenBreakers(c *Change) []effect {
	if !c.After.Settings.Defaults.HasBreaker() {
		return nil
	}
	isReplaced := func(f spec.Fault) bool { return c.After.Versions.Get(f.Key) != nil }
	return effectsOf(xslices.Without(c.After.Static.BreakersOff, isReplaced))
}

// replacedProfileBreakers finds the new circuit breakers that replace the profile's breaker, probably by mistake. For example,
// circuitBreaker: on in a cluster looks like no change, but replaces the profile's breakDuration and failureThreshold by the
// usual defaults.
func replacedProfileBreakers(c *Change) (found []effect) {
	defaults := c.After.Settings.Defaults
	if defaults == nil || defaults.Profile == "" {
		return nil
	}
	const field = "resilience.circuitBreaker"
	if writtenThreshold(defaults) == shortThreshold && writtenThreshold(c.Before.Settings.Defaults) != shortThreshold {
		problem := fmt.Sprintf("opens at a failureThreshold of %v, and no longer only when all requests fail", shortThreshold)
		found = append(found, fieldEffect(spec.DefaultsKey, field, "", problem))
	}
	inherited := breaker.NewPolicy(breakerOf(defaults.Apply(new(spec.Cluster))))
	for _, change := range c.changes {
		own := ownBreaker(c.After.Results.Get(change.Key))
		if own == nil || own.BreakDuration != 0 || reflect.DeepEqual(own, ownBreaker(c.Before.Results.Get(change.Key))) {
			continue
		}
		policy := breaker.NewPolicy(own)
		problem := fmt.Sprintf("replaces the profile's whole breaker: breakDuration is %s in place of %s", spec.Duration(policy.Break), spec.Duration(inherited.Break))
		if policy.Threshold != inherited.Threshold {
			problem += fmt.Sprintf(", and failureThreshold %v in place of %s", policy.Threshold, thresholdText(defaults))
		}
		found = append(found, fieldEffect(change.Key, field, "", problem))
	}
	return found
}

// shortThreshold is the failureThreshold that the short form circuitBreaker: on sets.
const shortThreshold = 0.5

// writtenThreshold returns the failureThreshold of the defaults without their profile, or 0. It accepts nil.
func writtenThreshold(d *spec.Defaults) float64 {
	if d == nil || d.Resilience == nil || d.Resilience.CircuitBreaker == nil {
		return 0
	}
	return d.Resilience.CircuitBreaker.FailureThreshold
}

// thresholdText describes the failureThreshold of defaults with a profile.
func thresholdText(d *spec.Defaults) string {
	if written := writtenThreshold(d); written != 0 {
		return fmt.Sprint(written)
	}
	return "all requests"
}

// ownBreaker returns the breaker of a cluster that would otherwise take the breaker of the defaults, or nil. v may be nil.
func ownBreaker(v *plan.Result) *spec.CircuitBreaker {
	if v == nil || v.Cluster == nil || v.Cluster.Policy == nil {
		return nil
	}
	if use := v.Cluster.Policy.UseDefaults; use != nil && !*use {
		return nil
	}
	return breakerOf(v.Cluster.Policy)
}

func breakerOf(policy *spec.Cluster) *spec.CircuitBreaker {
	if policy.Resilience == nil {
		return nil
	}
	return policy.Resilience.CircuitBreaker
}
