package stats

import (
	"testing"

	"grapevine/gateway/upstream"
)

func TestConditionOfADestination(t *testing.T) {
	for _, c := range []struct {
		seen     HealthState
		declared upstream.ForwardDestination
		want     string
	}{
		{HealthState{State: "unknown"}, upstream.ForwardDestination{}, "no answer yet"},
		{HealthState{State: "unknown", Answering: 1}, upstream.ForwardDestination{}, "answering"},
		{HealthState{State: "unknown", Answering: 1, IdleMs: 9999}, upstream.ForwardDestination{}, "answering"},
		{HealthState{State: "unknown", Answering: 1, IdleMs: 10_000}, upstream.ForwardDestination{}, "unknown"},
		{HealthState{State: "unknown"}, upstream.ForwardDestination{Instance: "a"}, "healthy"},
		{HealthState{State: "healthy"}, upstream.ForwardDestination{Status: "degraded"}, "degraded"},
		{HealthState{State: "healthy", Avoided: true}, upstream.ForwardDestination{Status: "degraded"}, "failing"},
		{HealthState{State: "healthy", ServerErrors: true}, upstream.ForwardDestination{Instance: "a"}, "failing"},
		{HealthState{State: "ejected"}, upstream.ForwardDestination{}, "ejected"},
		{HealthState{State: "ejected"}, upstream.ForwardDestination{Status: "draining"}, "draining"},
		// What the answering node has seen itself doesn't count for others.
		{HealthState{State: "healthy"}, upstream.ForwardDestination{Health: "ejected", ServerErrors: 5}, "healthy"},
	} {
		if got := c.seen.ConditionOf(c.declared); got != c.want {
			t.Errorf("%+v of %+v: got %q, want %q", c.seen, c.declared, got, c.want)
		}
	}
}

func TestInstanceThatReportsAFailureFails(t *testing.T) {
	state, failing := destinationHealth(upstream.ForwardDestination{Health: "unknown", Instance: "a", Status: "unhealthy"}, "")
	if !failing || state.State != "unhealthy" || state.Why != "it reports that it is unhealthy" {
		t.Errorf("an instance: got %+v, and failing=%t", state, failing)
	}
	if _, failing := destinationHealth(upstream.ForwardDestination{Health: "unknown", Status: "unhealthy"}, ""); failing {
		t.Error("a status that an operator has configured counts as a failure")
	}
}

func TestTheNewestResponseToAnyNodeCounts(t *testing.T) {
	merged := mergeHealth([]HealthState{{}, {Answering: 1, IdleMs: 60_000}, {Answering: 1, IdleMs: 20_000}, {}, {Answering: 1, IdleMs: 30_000}})
	if len(merged) != 1 || merged[0].IdleMs != 20_000 {
		t.Errorf("got %+v", merged)
	}
}
