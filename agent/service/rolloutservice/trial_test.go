package rolloutservice

import (
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"grapevine/gateway/rollout"
	"grapevine/internal/testing/testutil"
	"grapevine/kv"
)

const shop = "gateway/routes/shop"

// behavior is how a backend responds to a node's requests.
type behavior struct {
	median               time.Duration
	errors, clientErrors float64
	hangs, cached        float64
}

var usual = behavior{median: 20 * time.Millisecond, errors: 0.01}

// scenario is a canary on the first of five gateways, in simulated time. Durations are log-normal, with a p90 of 2.5 times
// the median, and each node is up to 10% slower or faster than the others.
type scenario struct {
	// rate is the requests per second of all nodes for the changed route, and busy those for other routes.
	rate, busy float64
	// of returns the behavior of the changed route; nil: the usual one.
	of      func(node int, since time.Duration) behavior
	regions []string
	manual  bool
	change  func(*rollout.Rollout)
	isNew   bool // the key doesn't exist, so the baseline has no requests for it
	// serves reports whether a node has clients; nil: all have.
	serves func(node int, since time.Duration) bool
}

// second returns the counts of one second's requests to a node.
func (b behavior) second(random *rand.Rand, rate, speed float64) (c rollout.Counts) {
	for at := random.ExpFloat64(); at < rate; at += random.ExpFloat64() {
		c.Started++
		switch x := random.Float64(); {
		case x < b.errors:
			c.ServerErrors++
		case x < b.errors+b.clientErrors:
			c.ClientErrors++
		case x < b.errors+b.clientErrors+b.hangs:
		case x > 1-b.cached:
			c.Cached++
		default:
			c.ByDuration[rollout.BucketOf(time.Duration(float64(b.median)*speed*math.Exp(0.7*random.NormFloat64())))]++
		}
	}
	return c
}

func onCanary(b behavior) func(int, time.Duration) behavior {
	return func(node int, _ time.Duration) behavior {
		if node == 0 {
			return b
		}
		return usual
	}
}

func (s scenario) start(t *testing.T) *trial {
	r := &rollout.Rollout{Changes: []kv.Effect{{Entry: kv.Entry{Key: shop}}}, Record: rollout.Record{
		Timeout: 10 * time.Minute, Manual: s.manual, Limits: rollout.Limits{Period: time.Minute, ErrorIncrease: 0.02, Errors: 0.1, Slowdown: 1.5},
	}}
	for i := range 5 {
		n := rollout.Node{ID: fmt.Sprint(i), Name: fmt.Sprint("gw-", i)}
		if s.regions != nil {
			n.Region = s.regions[i]
		}
		r.Baseline = append(r.Baseline, n)
	}
	r.Nodes, r.Baseline = r.Baseline[:1], r.Baseline[1:]
	if s.change != nil {
		s.change(r)
	}
	var view kv.View
	if !s.isNew {
		var err error
		if view, err = after(view, kv.Commit{Rev: view.Rev().Next()}, []kv.Op{kv.Put(shop, []byte("{}"))}); err != nil {
			t.Fatal(err)
		}
	}
	return newTrial(r, view)
}

// run returns the decision, and the time from the start.
func (s scenario) run(t *testing.T, seed uint64) (decision, time.Duration) {
	trial, random := s.start(t), rand.New(rand.NewPCG(seed, 51))
	began := time.Unix(1e9, 0)
	var speed [5]float64
	var counts [5]map[string]rollout.Counts
	for i := range counts {
		speed[i], counts[i] = 0.9+0.2*random.Float64(), map[string]rollout.Counts{}
	}
	serve := func(node int, rate float64, b behavior, subjects ...string) {
		c := b.second(random, rate/5, speed[node])
		for _, name := range subjects {
			sum := counts[node][name]
			sum.Add(&c, &rollout.Counts{})
			counts[node][name] = sum
		}
	}
	for since := time.Duration(0); since < trial.Timeout; since += roundInterval {
		replies := make([]reply, len(counts))
		for i := range replies {
			b := usual
			if s.of != nil {
				b = s.of(i, since)
			}
			if s.serves == nil || s.serves(i, since) {
				if i == 0 || !s.isNew {
					serve(i, s.rate, b, shop, rollout.AllRequests)
				}
				serve(i, s.busy, usual, rollout.AllRequests)
			}
			replies[i].Report = rollout.Report{Since: began, Counts: maps.Clone(counts[i])}
		}
		if v := trial.round(replies, began.Add(since)); v.reason != "" {
			return v, since
		}
	}
	return trial.expire(), trial.Timeout
}

// The output of -v has the figures in docs/design/changes.md.
func TestDecisions(t *testing.T) {
	const deadline = 10 * time.Minute
	for _, c := range []struct {
		name string
		scenario
		runs                    int
		leastAborts, mostAborts float64 // shares of the runs
		within                  time.Duration
		reason                  string // of each abort
	}{
		{"equal", scenario{rate: 100}, 1000, 0, 0.01, deadline, ""},
		{"equal, small route among busy ones", scenario{rate: 20, busy: 500}, 200, 0, 0.01, deadline, ""},
		{"equal, with a burst of errors on the canary node", scenario{rate: 100, of: func(node int, since time.Duration) behavior {
			if node == 0 && since == 6*time.Second {
				return behavior{median: usual.median, errors: 1}
			}
			return usual
		}}, 200, 0, 0.2, deadline, ""},
		{"equal, in a slow region with errors", scenario{rate: 200, regions: []string{"far", "far", "near", "near", "near"}, of: func(node int, _ time.Duration) behavior {
			if node < 2 {
				return behavior{median: 5 * usual.median, errors: 0.05}
			}
			return usual
		}}, 100, 0, 0.02, deadline, ""},
		{"wrong port", scenario{rate: 100, of: onCanary(behavior{errors: 1})}, 1000, 1, 1, 10 * time.Second, shop + ": 100.0% 5xx"},
		{"deleted route or wrong prefix", scenario{rate: 100, of: onCanary(behavior{clientErrors: 1})}, 1000, 1, 1, 10 * time.Second, shop + ": 100.0% 4xx"},
		{"5 points more errors, small route", scenario{rate: 20, busy: 500, of: onCanary(behavior{median: usual.median, errors: 0.06})}, 200, 0.95, 1, deadline, "5xx"},
		{"twice the latency, small route", scenario{rate: 20, busy: 500, of: onCanary(behavior{median: 2 * usual.median, errors: 0.01})}, 200, 0.95, 1, deadline, "times"},
		{"too few requests", scenario{rate: 0.5, busy: 50}, 200, 1, 1, deadline, shop + ": too few requests"},
		{"no requests", scenario{}, 1, 1, 1, deadline, "too few requests"},
		{"overloaded backend of both groups", scenario{rate: 100, of: func(int, time.Duration) behavior {
			return behavior{median: usual.median, errors: 0.4}
		}}, 100, 1, 1, time.Minute, "with a limit of"},
		{"slow backend of both groups", scenario{rate: 100, change: func(r *rollout.Rollout) { r.Limits.Latency = usual.median }}, 100, 1, 1, time.Minute, "requests above 20ms"},
		{"fixes a broken route", scenario{rate: 100, of: func(node int, _ time.Duration) behavior {
			if node == 0 {
				return behavior{median: usual.median, clientErrors: 0.2}
			}
			return behavior{errors: 1}
		}}, 100, 0, 0, deadline, ""},
		{"new route", scenario{rate: 100, busy: 100, isNew: true}, 100, 0, 0.02, deadline, ""},
		{"new route with a wrong prefix", scenario{rate: 20, busy: 500, isNew: true, of: onCanary(behavior{clientErrors: 1})}, 100, 1, 1, time.Minute, shop + ": 100.0% 4xx"},
		{"deleted route without requests", scenario{busy: 100, change: func(r *rollout.Rollout) { r.Changes[0].Deleted = true }}, 100, 0, 0.02, deadline, ""},
		{"a fifth of the requests hang", scenario{rate: 100, of: onCanary(behavior{median: usual.median, hangs: 0.2})}, 100, 1, 1, time.Minute, "unfinished requests"},
		{"only cache hits", scenario{rate: 100, of: func(int, time.Duration) behavior { return behavior{cached: 1} }}, 10, 0, 0, deadline, ""},
		{"deleted route with only cache hits", scenario{rate: 100, of: func(node int, _ time.Duration) behavior {
			return behavior{cached: 1, clientErrors: float64(1 - min(node, 1))}
		}}, 10, 1, 1, 10 * time.Second, "100.0% 4xx"},
		{"manual, good", scenario{rate: 100, manual: true}, 1, 1, 1, deadline, "nobody has promoted it"},
		{"manual, bad", scenario{rate: 100, manual: true, of: onCanary(behavior{errors: 1})}, 1, 1, 1, deadline, "nobody has promoted it"},
	} {
		t.Run(c.name, func(t *testing.T) {
			if testutil.Short() {
				c.runs = max(1, c.runs/10)
			}
			var aborts, early int
			var total, longest time.Duration
			for seed := range uint64(c.runs) {
				v, took := c.run(t, seed)
				total, longest = total+took, max(longest, took)
				switch {
				case v.promote && took < time.Minute:
					t.Fatalf("seed %d: promoted after %s, before the end of the period", seed, took)
				case v.promote:
					continue
				case !strings.Contains(v.reason, c.reason):
					t.Fatalf("seed %d: aborted with %q, want %q", seed, v.reason, c.reason)
				case took < deadline:
					early++
				}
				aborts++
			}
			t.Logf("%d of %d aborted, %d before the deadline; verdict after %s on average, %s at most", aborts, c.runs, early, (total / time.Duration(c.runs)).Round(time.Second), longest)
			if share := float64(aborts) / float64(c.runs); share < c.leastAborts || share > c.mostAborts || longest > c.within {
				t.Errorf("want %g to %g aborted, within %s", c.leastAborts, c.mostAborts, c.within)
			}
		})
	}
}

func TestFailuresOfNodes(t *testing.T) {
	began := time.Unix(1e9, 0)
	serving := reply{Report: rollout.Report{Since: began}}
	for _, c := range []struct {
		reply reply
		after time.Duration
		want  string
	}{
		{reply{dead: true}, 0, "node gw-0 is down"},
		{reply{Report: rollout.Report{Problem: "it was restarted"}}, 0, "node gw-0 does not serve it: it was restarted"},
		{reply{Report: rollout.Report{Since: began, Unready: "the node is draining"}}, 0, "node gw-0 is not ready: the node is draining"},
		{reply{err: fmt.Errorf("timeout")}, maxSilence, "node gw-0 does not respond: timeout"},
		{reply{}, maxSilence, "node gw-0 has not begun to serve it within 8s"},
	} {
		for _, node := range []int{0, 1} { // the second one is in the baseline
			trial, replies := scenario{manual: true}.start(t), []reply{serving, serving, serving, serving, serving}
			replies[node] = c.reply
			for since := time.Duration(0); since <= c.after; since += roundInterval {
				want := ""
				if node == 0 && since == c.after {
					want = c.want
				}
				if got := trial.round(replies, began.Add(since)).reason; got != want {
					t.Errorf("node %d after %s: %q, want %q", node, since, got, want)
				}
			}
		}
	}
}

// Requests of the warm-up are not counted, nor are those of a node twice after its restart or a missed round.
func TestCountsEachRequestOnce(t *testing.T) {
	began := time.Unix(1e9, 0)
	trial := scenario{}.start(t)
	report := func(start int, requests uint64) reply {
		return reply{Report: rollout.Report{Since: began.Add(time.Duration(start)), Counts: map[string]rollout.Counts{shop: {ByDuration: [rollout.Buckets]uint64{requests}}}}}
	}
	for i, other := range []reply{report(0, 10), report(0, 20), report(0, 30), report(0, 31), {err: fmt.Errorf("timeout")}, report(0, 33), report(1, 500), report(1, 504), report(1, 2)} {
		trial.round([]reply{report(0, uint64(100*i)), other, {}, {}, {}}, began.Add(time.Duration(i)*roundInterval))
	}
	if c := trial.progress().Comparisons[0]; c.Subject != shop || c.Canary.Requests != 600 || c.Baseline.Requests != 1+2+4 {
		t.Errorf("got %+v, want 600 and 7 requests", c)
	}
}

// Failover hides a destination with a wrong port from the counts.
func TestFailingDestinations(t *testing.T) {
	began := time.Unix(1e9, 0)
	wrong := rollout.Failing{Subject: shop, Address: "http://10.0.0.5:81", Reason: "refused"}
	old := wrong
	old.Old = true
	for _, c := range []struct {
		canary, baseline []rollout.Failing
		want             string
	}{
		{[]rollout.Failing{wrong}, nil, shop + ": http://10.0.0.5:81 fails on node gw-0, but not on the baseline: refused"},
		{[]rollout.Failing{wrong}, []rollout.Failing{wrong}, ""},
		{[]rollout.Failing{old}, nil, ""},
	} {
		trial, replies := scenario{}.start(t), make([]reply, 5)
		replies[0].Report, replies[4].Report = rollout.Report{Since: began, Failing: c.canary}, rollout.Report{Since: began, Failing: c.baseline}
		var got decision
		for round := 0; round < 10 && got.reason == ""; round++ {
			got = trial.round(replies, began.Add(time.Duration(round)*roundInterval))
		}
		if got.reason != c.want {
			t.Errorf("%+v beside %+v: %q, want %q", c.canary, c.baseline, got.reason, c.want)
		}
	}
}
