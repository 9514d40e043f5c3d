package upstream

import (
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/gateway/upstream/autobalance"
)

// evenShape has requests of equal cost, and workers to spare.
func evenShape(instances int, weights []int) func(*siteShape) {
	return func(shape *siteShape) {
		shape.instances, shape.weights = instances, weights
		shape.work, shape.sigma = 20*time.Millisecond, 0
		shape.workers = 100
	}
}

func (s *balancedSite) setFaultOfFirst(fault func(*job)) {
	s.setFault(func(instance int, j *job) { atFirst(fault)(instance, j, 0) })
}

func takes(work time.Duration) func(*job) { return func(j *job) { j.work = work } }

func TestAutoTakesIdleInstancesInTurnAlsoAfterLoad(t *testing.T) {
	for _, instances := range []int{2, 3, 7} {
		withOneGateway(t, fmt.Sprint(instances), "", evenShape(instances, nil), func(s *balancedSite) {
			s.clients.Wait()
			var order []int
			s.setFault(func(instance int, _ *job) { order = append(order, instance) })
			for range 10 * instances {
				s.sendAndPause(job{})
			}
			for i := 1; i < len(order); i++ {
				if order[i] != (order[i-1]+1)%instances {
					s.t.Fatalf("got the order %d", order)
				}
			}
		})
	}
}

func TestAutoKeepsWrittenWeightsOfASlowerInstance(t *testing.T) {
	for _, weights := range [][]int{{1, 1}, {50, 50}, {1, 9}, {9, 1}} {
		withOneGateway(t, fmt.Sprint(weights), "", evenShape(2, weights), func(s *balancedSite) {
			s.setFaultOfFirst(takes(400 * time.Millisecond))
			s.run(time.Minute)
			s.wantShares("with a slower instance")
			if why := s.destinations()[0].Avoided; why != "" {
				s.t.Errorf("it is reported as avoided: %s", why)
			}
		})
	}
}

func TestAutoOverridesWrittenWeightsForASickInstance(t *testing.T) {
	for name, c := range map[string]struct {
		fault func(*job)
		most  int64 // of its share of 990 requests
	}{
		"hangs":   {hangs, 20},
		"500":     {failsAtOnce, 50},
		"backlog": {takes(time.Second), 400},
	} {
		fourWorkers := func(shape *siteShape) {
			evenShape(2, []int{50, 50})(shape)
			shape.workers = 4
		}
		withOneGateway(t, name, onlyAuto, fourWorkers, func(s *balancedSite) {
			s.setFaultOfFirst(c.fault)
			s.run(time.Minute)
			if got := s.pools[0].received.Load(); got > c.most {
				s.t.Errorf("the instance got %d requests, want at most %d", got, c.most)
			}
		})
	}
}

func TestAutoSharesRequestsBesideRepeatedLongPolls(t *testing.T) {
	for _, pollers := range []int{2, 5} {
		for _, seconds := range []int{3, 8} {
			withOneGateway(t, fmt.Sprint(pollers, " polls of ", seconds), "", evenShape(3, nil), func(s *balancedSite) {
				s.clients.Wait()
				for _, p := range s.pools {
					p.received.Store(0)
				}
				for tick := range 600 {
					for poller := range pollers {
						if tick%(10*seconds) == poller {
							s.send(job{waits: time.Duration(seconds)*time.Second - time.Millisecond}, new(clientResults))
							synctest.Wait()
						}
					}
					s.send(job{work: s.work}, new(clientResults))
					time.Sleep(100 * time.Millisecond)
				}
				s.wantShares("beside long polls")
			})
		}
	}
}

func TestAvoidedFollowsTheToleranceOfACanary(t *testing.T) {
	for name, c := range map[string]struct {
		fault     func(*job)
		tolerance autobalance.Tolerance
		want      bool
	}{
		"healthy":            {func(*job) {}, autobalance.Tolerance{Slowdown: 1.1}, false},
		"hangs":              {hangs, autobalance.Tolerance{Slowdown: 100}, true},
		"twice as slow":      {takes(40 * time.Millisecond), autobalance.Tolerance{Slowdown: 1.5}, true},
		"slow":               {takes(400 * time.Millisecond), autobalance.Tolerance{Slowdown: 10}, true},
		"slow, as tolerated": {takes(400 * time.Millisecond), autobalance.Tolerance{Slowdown: 30}, false},
		"above the latency":  {takes(400 * time.Millisecond), autobalance.Tolerance{Slowdown: 30, Latency: 200 * time.Millisecond}, true},
	} {
		withOneGateway(t, name, "", evenShape(4, nil), func(s *balancedSite) {
			s.setFaultOfFirst(c.fault)
			s.runTrialOfFirst(20, c.tolerance)
			var got, want []string
			for _, f := range s.nodes[0].registry.Avoided(c.tolerance) {
				got = append(got, f.Address)
			}
			if c.want {
				want = []string{s.destinations()[0].Address}
			}
			if !slices.Equal(got, want) {
				s.t.Errorf("got %q, want %q", got, want)
			}
		})
	}
}

// runTrialOfFirst sends requests for some seconds, during which a canary adds the first destination. It reports whether that
// destination was ever reported to the canary.
func (s *balancedSite) runTrialOfFirst(seconds int, t autobalance.Tolerance) (reported bool) {
	registry := s.nodes[0].registry
	for range seconds {
		s.run(time.Second)
		registry.ProlongTrials(map[string]bool{s.destinations()[0].Address: true})
		reported = reported || len(registry.Avoided(t)) > 0
	}
	return reported
}

func TestCanaryLetsANewDestinationWarmUp(t *testing.T) {
	withOneGateway(t, "its first 20 responses are slow", "", evenShape(4, nil), func(s *balancedSite) {
		var requests atomic.Int64
		s.setFaultOfFirst(func(j *job) {
			if requests.Add(1) <= 20 {
				takes(100 * time.Millisecond)(j)
			}
		})
		if reported := s.runTrialOfFirst(10, autobalance.Tolerance{Slowdown: 1.5}); reported || requests.Load() < 64 {
			s.t.Errorf("reported: %t, after %d requests; want no report, and its share", reported, requests.Load())
		}
	})
}

func TestSoleDestinationIsNotMeasured(t *testing.T) {
	withService(t, 1, "", func(s *service) {
		s.run(1)
		if s.cluster("c").destinations[0].recorded {
			s.t.Error("its requests are recorded for the balancer auto")
		}
	})
}
