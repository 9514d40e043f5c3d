package upstream

import (
	"errors"
	"maps"
	"net/http"
	"slices"
	"syscall"

	"grapevine/gateway/errcode/failure"
	"grapevine/gateway/exchange"
	"grapevine/gateway/upstream/autobalance"
	"grapevine/gateway/upstream/balance"
	"grapevine/gateway/upstream/health"
)

// This file connects a cluster to the balancer auto, whose measurements are in the package autobalance. The argument i is always
// the index of the destination d in its destinationSet.

// failedCalls are the statuses of gRPC that blame the server. The balancer auto treats them like a 5xx status.
var failedCalls = exchange.NewGRPCStatuses([]string{"UNKNOWN", "DEADLINE_EXCEEDED", "RESOURCE_EXHAUSTED", "UNIMPLEMENTED", "INTERNAL", "UNAVAILABLE", "DATA_LOSS"})

// outcomeForAuto classifies an attempt that has ended with err, or else with the head of a response.
func (d *Destination) outcomeForAuto(x *exchange.Exchange, err error) autobalance.Outcome {
	switch {
	case err != nil && errors.Is(err, syscall.ECONNREFUSED): // the health check handles that, and a penalty would outlast the backend's restart
		return autobalance.Abandoned
	case err != nil && isDestinationFailure(err):
		return autobalance.Lost
	case err != nil:
		return autobalance.Abandoned
	case x.Response.Status >= http.StatusInternalServerError, failsCall(x, failedCalls), d.rejects(x):
		return autobalance.Failed
	case x.Response.Status >= http.StatusBadRequest, x.Response.GRPCStatus.IsError():
		return autobalance.Rejected
	case x.Response.Status >= http.StatusMultipleChoices && x.Response.Status != http.StatusNotModified:
		return autobalance.Redirected
	}
	return autobalance.Served
}

// failsAfterHead reports whether a response began well, but then broke, or ended with a gRPC status that blames the server.
func failsAfterHead(x *exchange.Exchange) bool {
	return failure.BrokenByDestination(x) || (x.Response.GRPCStatusTrails() && failsCall(x, failedCalls))
}

// avoids reports whether the balancer auto avoids a destination because of its errors.
func (l *destinationSet) avoids(i int, d *Destination) bool {
	baseline := l.balancer.Baseline(i)
	return baseline != nil && baseline.Fails(d.load.Record(), baseline.Refresh())
}

// explainShare says why the balancer auto gives a destination less than its share.
func (l *destinationSet) explainShare(i int, d *Destination) autobalance.Explanation {
	b := l.balancerOf(i)
	if b.Baseline(i) == nil {
		return autobalance.Explanation{}
	}
	share := b.Baseline(i).Explain(d.load.Record())
	if !share.Failing && b.HoldsShare(i) {
		return autobalance.Explanation{}
	}
	return share
}

// explainAvoidance says why the balancer auto avoids a destination that loses requests or exceeds a tolerance, or returns "".
func (l *destinationSet) explainAvoidance(i int, d *Destination, t autobalance.Tolerance) string {
	if share := l.explainShare(i, d); share.Failing {
		return share.Why
	}
	b := l.balancerOf(i)
	if b.Baseline(i) == nil || b.HoldsShare(i) {
		return ""
	}
	return b.Baseline(i).ExplainLag(d.load.Record(), t)
}

// balancerOf returns the balancer that decides when a destination gets a request or a trial.
func (l *destinationSet) balancerOf(i int) *balance.Balancer {
	if l.trials != nil && !l.sticky[i] {
		return l.trials.balancer
	}
	return l.balancer
}

// liveClusters returns the clusters that have got requests or checks.
func (r *Registry) liveClusters() (clusters []*Cluster) {
	r.mu.Lock()
	states := slices.Collect(maps.Values(r.states))
	r.mu.Unlock()
	for _, s := range states {
		clusters = append(clusters, s.monitor.clusters()...)
	}
	return clusters
}

// ProlongTrials lets the new destinations with these addresses keep their share for a few more seconds, even if they are slow. A
// canary calls it, because it needs their requests for its comparison.
func (r *Registry) ProlongTrials(addresses map[string]bool) {
	for _, c := range r.liveClusters() {
		l := c.destinationSet.Load()
		for i, d := range c.destinations {
			if baseline := l.balancerOf(i).Baseline(i); baseline != nil && addresses[d.address] {
				baseline.ProlongTrial(d.load.Record())
			}
		}
	}
}

// Avoided returns the destinations to which the balancer auto gives fewer requests because they lose some, or are slower than t allows.
func (r *Registry) Avoided(t autobalance.Tolerance) (avoided []health.Failure) {
	for _, c := range r.liveClusters() {
		l := c.destinationSet.Load()
		for i, d := range c.destinations {
			if why := l.explainAvoidance(i, d, t); why != "" {
				avoided = append(avoided, health.Failure{Cluster: c.ID, Address: d.address, Reason: why})
			}
		}
	}
	return avoided
}
