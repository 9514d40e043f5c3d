package rolloutservice

import (
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"grapevine/gateway/rollout"
)

// startOnAll returns the trial of a canary on five gateways with the default period, which has begun at a time.
func (s scenario) startOnAll(t *testing.T, began time.Time) *trial {
	s.change = func(r *rollout.Rollout) {
		r.Nodes, r.Baseline = participants(r), nil
		r.Lead, r.Timeout = defaultPeriod, defaultPeriod+defaultCanaryTimeout
	}
	trial := s.start(t)
	trial.leadEnd = trial.LeadEnd(began.Add(trial.Timeout))
	return trial
}

// runOnAll sends all requests to one node. It returns the decision, and for how long the node has served the change.
func (s scenario) runOnAll(t *testing.T, seed uint64, old, changed behavior) (v decision, served time.Duration) {
	began, random := time.Unix(1e9, 0), rand.New(rand.NewPCG(seed, 52))
	trial := s.startOnAll(t, began)
	var total rollout.Counts
	var before map[string]rollout.Counts
	waiting := true
	for since := time.Duration(0); since < trial.Timeout; since += roundInterval {
		b := old
		if !waiting {
			b, served = changed, served+roundInterval
		}
		total.Add(new(b.second(random, s.rate, 1)), &rollout.Counts{})
		counts := map[string]rollout.Counts{shop: total, rollout.AllRequests: total}
		if waiting {
			before, waiting = counts, !trial.request().Apply
		}
		replies := make([]reply, len(trial.Nodes))
		for i := range replies {
			replies[i].Since, replies[i].Waiting = began, waiting
		}
		replies[1].Counts, replies[1].Before = counts, before
		if v := trial.round(replies, began.Add(since)); v.reason != "" {
			return v, served
		}
	}
	return trial.expire(), served
}

func TestDecisionsOnAllNodes(t *testing.T) {
	steady := behavior{median: usual.median, clientErrors: 0.2}
	for _, c := range []struct {
		name        string
		rate        float64
		changed     behavior
		least, most int // promotions of 100
		within      time.Duration
		reason      string // of each abort
	}{
		{"harmless", 50, steady, 95, 100, defaultCanaryTimeout, ""},
		{"typo in the path", 50, behavior{clientErrors: 1}, 0, 0, 10 * time.Second, shop + ": 100.0% 4xx"},
		{"typo in the port", 50, behavior{errors: 1}, 0, 0, 10 * time.Second, shop + ": 100.0% 5xx"},
		{"three times slower", 50, behavior{median: 3 * usual.median, clientErrors: 0.2}, 0, 0, 10 * time.Second, "times"},
		{"too few requests", 0.5, steady, 0, 0, 0, shop + ": too few requests before the change"},
	} {
		var promoted int
		var longest time.Duration
		for seed := range uint64(100) {
			v, served := scenario{rate: c.rate}.runOnAll(t, seed, steady, c.changed)
			longest = max(longest, served)
			if v.promote {
				promoted++
			} else if !strings.Contains(v.reason, c.reason) {
				t.Fatalf("%s, seed %d: aborted with %q, want %q", c.name, seed, v.reason, c.reason)
			}
		}
		t.Logf("%s: %d of 100 promoted; served for at most %s before the verdict", c.name, promoted, longest)
		if promoted < c.least || promoted > c.most || longest > c.within {
			t.Errorf("%s: want %d to %d promoted, within %s", c.name, c.least, c.most, c.within)
		}
	}
}

func TestErrorsOfTheLeadAreNotBlamedOnTheChange(t *testing.T) {
	failing := func(share float64) behavior { return behavior{median: usual.median, errors: share} }
	for _, c := range []struct {
		before, after float64
		promote       bool
	}{{0.15, 0.15, true}, {1, 1, true}, {1, 0, true}, {0.15, 0.5, false}, {0, 0.15, false}} {
		if v, _ := (scenario{rate: 500}).runOnAll(t, 1, failing(c.before), failing(c.after)); v.promote != c.promote {
			t.Errorf("%+v: got %q", c, v.reason)
		}
	}
}

func TestManualCanaryOnAllNodesNeedsNoRequests(t *testing.T) {
	v, served := scenario{manual: true}.runOnAll(t, 1, usual, usual)
	if !strings.Contains(v.reason, "nobody has promoted it") || served < defaultCanaryTimeout-roundInterval {
		t.Errorf("got %q after %s, want it served until the deadline", v.reason, served)
	}
}

func TestFailureInTheLeadCountsForAllNodes(t *testing.T) {
	began := time.Unix(1e9, 0)
	for old, want := range map[bool]bool{false: true, true: false} {
		trial, replies := scenario{}.startOnAll(t, began), make([]reply, 5)
		for i := range replies {
			replies[i].Since = began
			replies[i].Failing = []rollout.Failing{{Subject: shop, Address: "http://10.0.0.5:81", Old: old && i == 0}}
		}
		var v decision
		for round := range 10 {
			v = trial.round(replies, began.Add(time.Duration(round)*roundInterval))
		}
		if aborted := v.reason != ""; aborted != want {
			t.Errorf("failed before on one node: %t; got the verdict %q", old, v.reason)
		}
	}
}

func TestChooseAll(t *testing.T) {
	candidates, _ := gateways("c::voter a::leader b::unready r:")
	candidates[3].ReadOnly = true
	nodes, notices, err := chooseAll(candidates)
	hasNotice := len(notices) == 1 && strings.HasSuffix(notices[0], ": b, r")
	if err != nil || rollout.Names(nodes) != "a, c" || !hasNotice {
		t.Errorf("got %v, %q, %v; want a and c, and a notice on b and r", nodes, notices, err)
	}
	if _, _, err := chooseAll(candidates[3:]); err == nil {
		t.Error("a read-only edge alone got a canary")
	}
}
