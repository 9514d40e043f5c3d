package balance_test

import (
	"math/rand/v2"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/gateway/upstream/balance"
)

// service simulates destinations with response times, and counts the requests of each.
type service struct {
	balancer *balance.Balancer
	targets  []balance.Target
	takes    []time.Duration
	got      []int
	under    sync.WaitGroup
}

func newService(weights []int, takes ...time.Duration) *service {
	targets := targetsOf(weights...)
	return &service{balancer: balance.New("latency", "", targets), targets: targets, takes: takes, got: make([]int, len(weights))}
}

// run simulates requests at a rate per second for a while, and returns the share of each destination. It needs
// fake time.
func (s *service) run(rate int, long time.Duration) []float64 {
	clear(s.got)
	n := int(long.Seconds() * float64(rate))
	random := rand.New(rand.NewPCG(1, 2))
	for range n {
		i := s.balancer.Pick(0, nil)
		s.got[i]++
		load, takes := s.targets[i].Load, s.takes[i]
		load.Begin()
		jitter := time.Duration(random.Int64N(int64(takes/10 + 1)))
		s.under.Go(func() {
			<-time.After(takes + jitter)
			load.Answered(takes)
			load.End()
		})
		<-time.After(time.Second / time.Duration(rate))
	}
	shares := make([]float64, len(s.got))
	for i, got := range s.got {
		shares[i] = float64(got) / float64(n)
	}
	return shares
}

const ms = time.Millisecond

// With round robin, a destination that is ten times slower would get a quarter of the requests. Here it gets
// very few, but is still tried sometimes. It gets its share again soon after it is as fast as the others.
func TestLatencyAvoidsSlowDestinations(t *testing.T) {
	// The rates are requests per second, which means 0.2 to 4 in flight. At the lowest one, a single run has so few
	// requests that chance could hide the recovery.
	for rate, runs := range map[int]int{20: 3, 100: 1, 400: 1} {
		recovered := 0.0
		for range runs {
			synctest.Test(t, func(t *testing.T) {
				s := newService([]int{1, 1, 1, 1}, 10*ms, 10*ms, 10*ms, 100*ms)
				s.run(rate, 5*time.Second)
				shares := s.run(rate, time.Minute)
				if slow := shares[3]; slow == 0 || slow > 0.03 {
					t.Errorf("%d/s: the slow destination got %.4f of the requests; want more than 0 and at most 0.03", rate, slow)
				}
				for i, share := range shares[:3] {
					if share < 0.25 || share > 0.42 {
						t.Errorf("%d/s: fast destination %d got %.2f of the requests; want about a third", rate, i, share)
					}
				}
				s.takes[3] = 10 * ms
				s.run(rate, 30*time.Second)
				recovered += s.run(rate, 30*time.Second)[3]
				s.under.Wait()
			})
		}
		if share := recovered / float64(runs); share < 0.15 {
			t.Errorf("%d/s: 30 s after it became fast, the destination gets %.2f of the requests; want about a quarter", rate, share)
		}
	}
}

// Equally fast destinations get requests according to their weights, whether idle or busy.
func TestLatencySharesByWeight(t *testing.T) {
	// With at least 3,000 requests, the tolerance is ten standard deviations.
	for rate, long := range map[int]time.Duration{10: 5 * time.Minute, 800: 30 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			s := newService([]int{300, 100, 0, 100}, 10*ms, 10*ms, ms, 10*ms)
			for i, share := range s.run(rate, long) {
				if want := []float64{0.6, 0.2, 0, 0.2}[i]; share < want-0.1 || share > want+0.1 {
					t.Errorf("%d/s: destination %d got %.2f, want about %.1f", rate, i, share, want)
				}
			}
			s.under.Wait()
		})
	}
}

// shareOf returns the share of 1,000 picks that goes to the target at an index.
func shareOf(b *balance.Balancer, at int) float64 {
	n := 0
	for range 1000 {
		if b.Pick(0, nil) == at {
			n++
		}
	}
	return float64(n) / 1000
}

// A destination that fails fast must not look fast, and recovers over time.
func TestLatencyOfFailures(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		targets := targetsOf(1, 1)
		b := balance.New("latency", "", targets)
		targets[0].Load.Answered(5 * ms)
		targets[1].Load.Failed(0)
		if share := shareOf(b, 1); share > 0 {
			t.Errorf("a destination that fails at once gets %.2f of the requests", share)
		}
		for range 100 {
			targets[1].Load.Failed(0)
		}
		<-time.After(time.Minute)
		targets[0].Load.Answered(5 * ms)
		if share := shareOf(b, 1); share < 0.4 {
			t.Errorf("a minute after 100 failures, the destination gets %.2f of the requests", share)
		}
	})
}

// A destination that hangs is detected before it has responded. A request that is given up counts with its
// duration so far, but doesn't improve the average.
func TestLatencyOfHangingDestinations(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		targets := targetsOf(1, 1)
		b := balance.New("latency", "", targets)
		for _, target := range targets {
			target.Load.Answered(10 * ms)
		}
		targets[1].Load.Begin()
		if share := shareOf(b, 1); share > 0 {
			t.Errorf("the busy destination gets %.2f of the requests while the other is idle", share)
		}
		targets[1].Load.End()
		targets[1].Load.Waited(time.Second)
		if share := shareOf(b, 1); share > 0 {
			t.Errorf("after a request was given up after 1 s, the destination gets %.2f of the requests", share)
		}
		<-time.After(10 * time.Second) // 1 s has become 368 ms
		targets[0].Load.Answered(200 * ms)
		targets[1].Load.Waited(ms)
		if share := shareOf(b, 1); share > 0 {
			t.Errorf("a request that was given up after 1 ms improved the average: the destination gets %.2f of the requests", share)
		}
	})
}

// A destination without measurements gets one request. Until it has responded, further requests go to the other
// destinations.
func TestLatencyTriesUnmeasuredTargetOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		targets := targetsOf(1, 1)
		b := balance.New("latency", "", targets)
		targets[0].Load.Answered(ms)
		if share := shareOf(b, 1); share < 1 {
			t.Errorf("an idle destination without measurements gets %.2f of the requests", share)
		}
		targets[1].Load.Begin()
		if share := shareOf(b, 1); share > 0 {
			t.Errorf("a busy destination without measurements gets %.2f of the requests", share)
		}
		targets[0] = balance.Target{Address: "http://a", Weight: 1, Load: new(balance.Load)}
		targets[0].Load.Begin()
		targets[0].Load.Begin()
		if share := shareOf(balance.New("latency", "", targets), 1); share < 1 {
			t.Errorf("without measurements of both, the less busy destination gets %.2f of the requests", share)
		}
	})
}

// Response times are recorded concurrently.
func TestLatencyConcurrentUse(t *testing.T) {
	targets := targetsOf(1, 1, 1)
	b := balance.New("latency", "", targets)
	var all sync.WaitGroup
	for range 4 {
		all.Go(func() {
			for n := range 2000 {
				load := targets[b.Pick(0, nil)].Load
				load.Begin()
				switch n % 10 {
				case 0:
					load.Failed(ms)
				case 1:
					load.Waited(ms)
				default:
					load.Answered(ms)
				}
				load.End()
			}
		})
	}
	all.Wait()
}

func TestLatencyAllocatesNothing(t *testing.T) {
	var load balance.Load
	if n := testing.AllocsPerRun(1000, func() { load.Answered(ms); load.Waited(ms); load.Failed(ms) }); n > 0 {
		t.Errorf("%v allocations", n)
	}
}

// The cost of recording a response time, alone and with concurrent requests to the same destination.
func BenchmarkAnswered(b *testing.B) {
	b.Run("alone", func(b *testing.B) {
		var load balance.Load
		for took := time.Millisecond; b.Loop(); took ^= 1024 {
			load.Answered(took)
		}
	})
	b.Run("parallel", func(b *testing.B) {
		var load balance.Load
		b.RunParallel(func(pb *testing.PB) {
			for took := time.Millisecond; pb.Next(); took ^= 1024 {
				load.Answered(took)
			}
		})
	})
}
