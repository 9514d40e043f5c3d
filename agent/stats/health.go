package stats

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"

	"grapevine/gateway/plan"
	"grapevine/gateway/upstream"
	"grapevine/gateway/upstream/health"
)

// HealthState lists the nodes that see a destination or a circuit breaker in the same state.
type HealthState struct {
	Cluster string   `json:"cluster" doc:"id of the cluster"`
	Address string   `json:"address,omitempty" doc:"address of the destination; absent for the cluster's circuit breaker"`
	State   string   `json:"state" doc:"of a destination: unknown, healthy, unhealthy or ejected; of a circuit breaker: closed, open or half-open"`
	Why     string   `json:"why,omitempty" doc:"why the destination fails or gets fewer requests, or why the circuit breaker has opened, according to one of the nodes"`
	Count   int      `json:"count" doc:"how many nodes see this state"`
	Nodes   []string `json:"nodes" doc:"the names of the first 12 of them"`

	Answering int `json:"answering,omitempty" doc:"for the state unknown, which means that there are no health checks: how many of the nodes have seen the destination work"`

	IdleMs int64 `json:"idleMs,omitempty" doc:"with answering: the milliseconds since its last response to one of these nodes"`

	ServerErrors bool `json:"serverErrors,omitempty" doc:"its last three or more responses had a 5xx status, which has not changed its state"`
	Avoided      bool `json:"avoided,omitempty" doc:"the balancer auto gives it fewer requests because it loses more of them than the others, which has not changed its state"`

	Condition string `json:"condition,omitempty" doc:"the destination's state for people, which includes what it declares: orphaned, draining, unhealthy, ejected, failing, degraded, healthy, answering, unknown or no answer yet"`
}

// healthOf returns the states that q selects from the clusters of one node.
func healthOf(node string, clusters []upstream.LiveCluster, failures []health.Failure, q Query) (states []HealthState) {
	failureOf := map[[2]string]health.Failure{} // by cluster and address
	for _, f := range failures {
		failureOf[[2]string{f.Cluster, f.Address}] = f
	}
	for _, c := range clusters {
		add := func(s HealthState, failing bool) {
			if c.ID == q.Cluster || (q.Health && failing) {
				s.Cluster = c.ID
				s.Count, s.Nodes = 1, []string{node}
				states = append(states, s)
			}
		}
		if c.Breaker != nil {
			add(HealthState{State: c.Breaker.State, Why: c.Breaker.Why}, c.Breaker.State != "closed")
		}
		for _, d := range c.Destinations {
			failure := failureOf[[2]string{c.ID, d.Address}]
			state, failing := destinationHealth(d, failure.Reason)
			add(state, failing && !failure.Expected && d.Status != plan.StatusDraining)
		}
	}
	// Several destinations of a cluster can have the same address, but the node must count only once.
	slices.SortFunc(states, compareHealth)
	return slices.CompactFunc(states, func(a, b HealthState) bool { return compareHealth(a, b) == 0 })
}

// destinationHealth describes d, and reports whether it fails. failure is as for destinationState.
func destinationHealth(d upstream.ForwardDestination, failure string) (s HealthState, failing bool) {
	state, why := destinationState(d, failure)
	s = HealthState{Address: d.Address, State: state}
	if state == "unhealthy" || state == "ejected" {
		s.Why = why
		return s, true
	}
	if state == "unknown" {
		s.IdleMs = d.SinceResponse.Milliseconds()
	}
	s.ServerErrors = d.ServerErrors >= minRequests
	s.Avoided = d.Failing
	switch {
	case d.Avoided != "":
		s.Why = "it gets fewer requests: " + d.Avoided
	case s.ServerErrors:
		s.Why = fmt.Sprintf("its last %d responses had a 5xx status", d.ServerErrors)
	}
	return s, s.ServerErrors || s.Avoided
}

// destinationState returns the state of d and its reason. failure is why d fails, or "". A destination that accepts no
// connections counts as unhealthy. It may not be ejected, for example because it is the only one of its cluster.
func destinationState(d upstream.ForwardDestination, failure string) (state, why string) {
	if d.Instance != "" && d.Status == plan.StatusUnhealthy { // for other destinations, an operator has set that status
		failure = cmp.Or(failure, "it reports that it is unhealthy")
	}
	switch {
	case failure == "" || d.Health == "unhealthy":
		return d.Health, d.Why
	case d.Health == "ejected":
		return d.Health, failure
	}
	return "unhealthy", failure
}

func compareHealth(a, b HealthState) int {
	return cmp.Or(cmp.Compare(a.Cluster, b.Cluster), cmp.Compare(a.Address, b.Address), cmp.Compare(a.State, b.State),
		cmp.Compare(strconv.FormatBool(a.ServerErrors), strconv.FormatBool(b.ServerErrors)),
		cmp.Compare(strconv.FormatBool(a.Avoided), strconv.FormatBool(b.Avoided)))
}

// mergeHealth sorts states in place, and combines the entries for the same state.
func mergeHealth(states []HealthState) (merged []HealthState) {
	slices.SortStableFunc(states, compareHealth)
	for _, s := range states {
		if len(merged) == 0 || compareHealth(merged[len(merged)-1], s) != 0 {
			merged = append(merged, s)
			continue
		}
		last := &merged[len(merged)-1]
		names := slices.Concat(last.Nodes, s.Nodes)
		slices.Sort(names)
		last.Why = cmp.Or(last.Why, s.Why)
		if s.Answering > 0 && (last.Answering == 0 || s.IdleMs < last.IdleMs) {
			last.IdleMs = s.IdleMs
		}
		last.Answering += s.Answering
		last.Count, last.Nodes = last.Count+s.Count, names[:min(len(names), maxNames)]
	}
	return merged
}
