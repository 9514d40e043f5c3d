package rate_test

import (
	"cmp"
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/gateway/limit/rate"
)

// scenario is steady traffic to nodes that share a limit.
type scenario struct {
	rule   rate.Rule
	nodes  int
	load   float64 // demand as a multiple of the limit
	spread string  // in turn, even, skewed, one node or moving
	random bool    // requests arrive at random times instead of even intervals
	late   bool    // all nodes update at the same moment, so that reports are a second old
}

func (s scenario) String() string {
	return fmt.Sprintf("%d in %v, burst %d, %d nodes, load %v, %s, random times %v, late reports %v",
		s.rule.Limit, s.rule.Window, s.rule.Burst, s.nodes, s.load, s.spread, s.random, s.late)
}

// run returns the admitted requests, divided by the smaller of limit and demand. It must run in fake time.
func (s scenario) run(random *rand.Rand) float64 {
	const steps = 4 // nodes update in different parts of a second
	limit := float64(s.rule.Limit) / s.rule.Window.Seconds()
	// Traffic stays in a place for this many seconds. The measurement lasts twice as long.
	stay := math.Ceil(max(60, 200/limit))
	// It begins when the burst is used up, which is allowed in addition to the limit.
	from := stay
	if s.load > 1 {
		from += math.Ceil(float64(cmp.Or(s.rule.Burst, s.rule.Limit)) / (limit * (s.load - 1)))
	}
	limiters, reports := make([]*rate.Shared, s.nodes), make([]rate.Report, s.nodes)
	for i := range limiters {
		limiters[i] = rate.NewShared(s.rule, s.nodes)
	}
	start, next, sent := time.Now(), 0.0, 0
	var asked, admitted float64
	var sum rate.Usage
	for step := 1; step <= int(from+2*stay)*steps; step++ {
		for ; next < float64(step)/steps; sent++ {
			ok := limiters[s.node(random, sent, int(next/stay))].Take("", start.Add(time.Duration(next*1e9))).OK
			if next >= from {
				if asked++; ok {
					admitted++
				}
			}
			gap := 1 / (limit * s.load)
			if s.random {
				gap *= random.ExpFloat64()
			}
			next += gap
		}
		time.Sleep(time.Second / steps)
		known := sum
		for i, l := range limiters {
			if s.late && step%steps != 0 || !s.late && step%steps != i%steps {
				continue
			}
			before := reports[i][""]
			others := rate.Report{"": {Requests: max(known.Requests-before.Requests, 0), Level: max(known.Level-before.Level, 0)}}
			if own := l.Update(s.nodes, others); own.Differs(reports[i]) {
				reports[i] = own
				sum.Requests += own[""].Requests - before.Requests
				sum.Level += own[""].Level - before.Level
			}
		}
	}
	return admitted / min(asked, limit*2*stay)
}

// node returns the node that gets a request. moves is how often moving traffic has moved.
func (s scenario) node(random *rand.Rand, request, moves int) int {
	switch s.spread {
	case "in turn":
		return request % s.nodes
	case "even":
		return random.IntN(s.nodes)
	case "skewed":
		return int(math.Pow(random.Float64(), 4) * float64(s.nodes))
	case "moving":
		return moves % s.nodes
	}
	return 0
}

func scenarios() (all []scenario) {
	for _, rule := range []rate.Rule{
		{Limit: 10, Window: time.Minute},
		{Limit: 60, Window: time.Minute},
		{Limit: 2, Window: time.Second},
		{Limit: 600, Window: time.Minute},
		{Limit: 20, Window: time.Second},
		{Limit: 1000, Window: time.Second},
	} {
		for _, rule.Burst = range []int{0, 1, 2, 5, 50} {
			for _, nodes := range []int{1, 2, 3, 10, 30, 100} {
				for _, load := range []float64{0.3, 0.9, 1.2, 3, 20} {
					for _, spread := range []string{"in turn", "even", "skewed", "one node", "moving"} {
						for _, random := range []bool{false, true} {
							all = append(all, scenario{rule, nodes, load, spread, random, len(all)%3 == 0})
						}
					}
				}
			}
		}
	}
	return all
}

// The nodes together admit the smaller of limit and demand, within 15 %. The test takes a sample of the
// scenarios, and the long form a larger one.
func TestSharedRange(t *testing.T) {
	every := 307
	if os.Getenv("GRAPEVINE_LONG") != "" {
		every = 7
	}
	least, most, count := 1.0, 1.0, 0
	for i, s := range scenarios() {
		if i%every != 0 {
			continue
		}
		synctest.Test(t, func(t *testing.T) {
			random := rand.New(rand.NewPCG(1, uint64(i)))
			rate.SeedPhases(t, random)
			got := s.run(random)
			least, most, count = min(least, got), max(most, got), count+1
			if got < 0.85 || got > 1.15 {
				t.Errorf("%v: %.0f %% were admitted", s, 100*got)
			}
		})
	}
	t.Logf("%d scenarios: %.1f to %.1f %% were admitted", count, 100*least, 100*most)
}

// A burst that is smaller than the number of nodes still lets the limit through.
func TestSharedSmallBurst(t *testing.T) {
	rate.SeedPhases(t, rand.New(rand.NewPCG(1, 2)))
	synctest.Test(t, func(t *testing.T) {
		s := scenario{rule: rate.Rule{Limit: 600, Window: time.Minute, Burst: 2}, nodes: 3, load: 3, spread: "in turn"}
		if got := s.run(rand.New(rand.NewPCG(1, 1))); got < 0.95 || got > 1.05 {
			t.Errorf("%.0f %% were admitted", 100*got)
		}
	})
}

// Credit does not pile up during a pause.
func TestSharedBurstAfterPause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := rate.NewShared(rate.Rule{Limit: 600, Window: time.Minute, Burst: 6}, 3)
		for range 3 {
			admitted := 0
			for range 100 {
				if l.Take("", time.Now()).OK {
					admitted++
				}
			}
			if admitted != 2 {
				t.Errorf("%d requests were admitted at once, want a third of the burst", admitted)
			}
			for range 60 {
				time.Sleep(time.Second)
				l.Update(3, nil)
			}
		}
	})
}

// A report must fit into a key, even if all callers have the same usage.
func TestSharedReportIsLimited(t *testing.T) {
	l := rate.NewShared(rate.Rule{Limit: 10, Window: time.Second}, 2)
	for i := range 1000 {
		l.Take(fmt.Sprint(i), time.Now())
	}
	if got := len(l.Update(2, nil)); got != 35 {
		t.Errorf("%d callers", got)
	}
}
