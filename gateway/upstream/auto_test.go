package upstream

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/gateway/upstream/autobalance"
	"grapevine/internal/testing/testseed"
	"grapevine/internal/testing/testutil"
)

// onlyAuto has no ejection, which would hide a fault of the balancer.
const onlyAuto = `"health":{"passive":{"enabled":false}}`

// onlyFailures tolerates any slowness.
var onlyFailures = autobalance.Tolerance{Slowdown: 1e6}

// withOneGateway runs a test with a third of usualShape's traffic, after change has adapted that.
func withOneGateway(t *testing.T, name, settings string, change func(*siteShape), test func(*balancedSite)) {
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			shape := usualShape
			shape.gateways, shape.rate = 1, 33
			shape.timeout = 2 * time.Minute
			if change != nil {
				change(&shape)
			}
			s := newBalancedSite(t, testseed.First(t), shape, settings)
			s.run(6 * time.Second)
			test(s)
		})
	})
}

func TestAutoAvoidsAnInstanceUntilItRecovers(t *testing.T) {
	for _, c := range []struct {
		name, settings string
		fault          func(*job)
		most           int64 // of its share of 330 requests
		why            string
		failing        bool
	}{
		{"hangs", "", hangs, 8, "it has answered none", true},
		{"500", "", failsAtOnce, 25, "requests failed", true},
		{"500 behind a queue", `,"maxConnections":2,"queue":{}`, failsAtOnce, 25, "requests failed", true},
		{"slow", "", func(j *job) { j.work = time.Second }, 40, "responses took 1s", false},
	} {
		withOneGateway(t, c.name, onlyAuto+c.settings, nil, func(s *balancedSite) {
			s.setFault(func(instance int, j *job) { atFirst(c.fault)(instance, j, 0) })
			s.run(40 * time.Second)
			got := s.pools[0].received.Load()
			s.t.Logf("the instance got %d requests", got)
			if got > c.most {
				s.t.Errorf("want at most %d", c.most)
			}
			if d := s.destinations()[0]; !strings.Contains(d.Avoided, c.why) || d.Failing != c.failing {
				s.t.Errorf("got the reason %q and failing=%t, want %q and %t", d.Avoided, d.Failing, c.why, c.failing)
			}
			s.fault.Store(nil)
			s.run(30 * time.Second)
			s.run(2 * time.Minute)
			s.wantShares("from 30 s after the recovery")
			if d := s.destinations()[0]; d.Failing {
				s.t.Errorf("after the recovery, it still fails: %s", d.Avoided)
			}
		})
	}
}

func TestAutoFollowsTheWeights(t *testing.T) {
	testutil.Slow(t)
	for _, weights := range [][]int{{1, 1, 1, 1}, {1, 3}, {1, 2, 2, 5}, {5, 100, 100}} {
		for _, rate := range []float64{1, 30, 300} {
			change := func(shape *siteShape) {
				shape.instances, shape.weights = len(weights), weights
				shape.rate, shape.workers = rate, 100
			}
			withOneGateway(t, fmt.Sprint(weights, " at ", rate), onlyAuto, change, func(s *balancedSite) {
				period := time.Duration(4000/rate) * time.Second
				s.run(period)
				s.wantShares("while all work")
				s.setFault(func(_ int, j *job) {
					if j.number%4 == 0 {
						failsAtOnce(j)
					}
				})
				s.run(period)
				s.wantShares("while an endpoint fails")
			})
		}
	}
}

// Round robin gives each instance its share here, and reports none.
func TestAutoBlamesNoInstanceForCommonFailures(t *testing.T) {
	testutil.Slow(t)
	many := func(shape *siteShape) { shape.instances, shape.rate = 20, 80 }
	for _, failing := range []float64{0.01, 0.25, 0.5} {
		withOneGateway(t, fmt.Sprint(failing), onlyAuto, many, func(s *balancedSite) {
			s.setFault(func(_ int, j *job) {
				if j.luck < failing {
					failsAtOnce(j)
				}
			})
			s.run(15 * time.Minute)
			s.wantShares("with failures at all instances")
			reports := 0
			for range 100 {
				s.run(3 * time.Second)
				if len(s.nodes[0].registry.Avoided(onlyFailures)) > 0 {
					reports++
				}
			}
			if reports > 15 {
				s.t.Errorf("an instance was reported as failing at %d of 100 moments, want at most 15", reports)
			}
		})
	}
}

// A node that has just started has seen only a few requests of each instance.
func TestAutoBlamesNoInstanceOnAShortHistory(t *testing.T) {
	const nodes = 30
	shape := usualShape
	shape.gateways = 1
	shape.instances = 40
	shape.rate = 24
	blaming := 0
	for node := range uint64(nodes) {
		synctest.Test(t, func(t *testing.T) {
			s := newBalancedSite(t, testseed.First(t)*nodes+node, shape, onlyAuto)
			s.setFault(func(_ int, j *job) {
				if j.luck < 0.02 {
					failsAtOnce(j)
				}
			})
			for range 30 {
				s.run(2 * time.Second)
				if len(s.nodes[0].registry.Avoided(onlyFailures)) > 0 {
					blaming++
					return
				}
			}
		})
	}
	t.Logf("%d of %d nodes have reported an instance as failing in their first minute", blaming, nodes)
	if blaming > 2 {
		t.Error("want at most 2")
	}
}

func TestAutoIgnoresLongRequests(t *testing.T) {
	change := func(shape *siteShape) {
		shape.rate, shape.sigma = 10, 0
		shape.waitLimit = time.Hour
	}
	withOneGateway(t, "long poll or upload", onlyAuto, change, func(s *balancedSite) {
		s.send(job{waits: time.Minute}, new(clientResults))
		for _, when := range []string{"during the request", "after it"} {
			s.run(55 * time.Second)
			s.wantShares(when)
			for _, d := range s.destinations() {
				if d.Avoided != "" {
					s.t.Errorf("%s, %s is avoided: %s", when, d.Address, d.Avoided)
				}
			}
		}
	})
}

// Round robin loses no request at a healthy instance here.
func TestAutoTakesInstancesInOrderWhileTheyStream(t *testing.T) {
	for _, c := range []struct {
		name               string
		instances, healthy int
		untilHead          time.Duration
	}{
		{"two", 2, 2, 0},
		{"three", 3, 3, 0},
		{"five", 5, 5, 0},
		{"the head comes after the next request", 5, 5, 2500 * time.Millisecond},
		{"one of four fails", 4, 3, 0},
	} {
		change := func(shape *siteShape) { shape.instances = c.instances }
		withOneGateway(t, c.name, onlyAuto, change, func(s *balancedSite) {
			s.clients.Wait()
			time.Sleep(time.Minute) // for the penalties of chance to end
			busyFor := time.Duration(c.healthy)*time.Second - 500*time.Millisecond
			freeAt := make([]time.Time, c.instances)
			refused := 0
			s.setFault(func(instance int, j *job) {
				switch {
				case instance >= c.healthy:
					failsAtOnce(j)
				case time.Now().Before(freeAt[instance]):
					refused++
					failsAtOnce(j)
				default:
					freeAt[instance] = time.Now().Add(busyFor)
				}
			})
			send := func(requests int) {
				for range requests {
					s.sendAndPause(job{waits: c.untilHead, streams: busyFor - c.untilHead})
				}
			}
			send(30) // until the node has seen a stream, and the failures
			refused = 0
			send(300)
			s.clients.Wait()
			if refused > 0 {
				s.t.Errorf("instances that serve one stream at a time have refused %d of 300 requests", refused)
			}
		})
	}
}

// Round robin loses no request here.
func TestAutoPrefersInstancesWithoutAnUnfinishedBody(t *testing.T) {
	for _, instances := range []int{3, 5, 20} {
		change := func(shape *siteShape) { shape.instances = instances }
		withOneGateway(t, fmt.Sprint(instances), onlyAuto, change, func(s *balancedSite) {
			s.clients.Wait()
			time.Sleep(time.Minute) // for the penalties of chance to end
			const body = 200 * time.Millisecond
			freeAt := make([]time.Time, instances)
			s.setFault(func(instance int, _ *job) {
				if time.Now().Before(freeAt[instance]) {
					s.t.Errorf("instance %d got a request during its last response", instance)
				}
				freeAt[instance] = time.Now().Add(body)
			})
			for range 300 {
				s.send(job{streams: body}, new(clientResults))
				time.Sleep(body * 5 / 4 / time.Duration(instances))
			}
		})
	}
}

// leastRequest sends all requests to the new instance here, and overloads it.
func TestAutoDoesNotTakeIdleStreamsForLoad(t *testing.T) {
	busy := func(shape *siteShape) { shape.workers, shape.rate = 4, 96 }
	withOneGateway(t, "one is new", onlyAuto, busy, func(s *balancedSite) {
		for _, d := range s.nodes[0].cluster("c").destinations[1:] {
			for range 300 {
				d.load.Begin()
			}
		}
		s.run(time.Minute)
		s.wantShares("beside idle streams")
	})
}

// The first instance ends each stream at once, so it always has the fewest.
func TestAutoSendsFewFurtherStreamsToAnInstanceThatDropsThem(t *testing.T) {
	for _, instances := range []int{2, 3, 4, 10} {
		change := func(shape *siteShape) { shape.instances = instances }
		withOneGateway(t, fmt.Sprint(instances), onlyAuto, change, func(s *balancedSite) {
			const share = 200
			dropped := 0
			s.setFault(func(instance int, _ *job) {
				if instance == 0 {
					dropped++
					return
				}
				s.nodes[0].cluster("c").destinations[instance].load.Begin()
			})
			for range share * instances {
				s.sendAndPause(job{})
			}
			s.t.Logf("the instance got %d streams, and its share is %d", dropped, share)
			if dropped > share*19/10 {
				s.t.Error("want less than twice its share")
			}
		})
	}
}

func TestAutoSpreadsARepeatedSequenceBesideIdleStreams(t *testing.T) {
	withOneGateway(t, "every fourth", onlyAuto, nil, func(s *balancedSite) {
		for range 3 * s.instances {
			s.sendAndPause(job{streams: time.Hour})
		}
		fourths := make([]int, s.instances)
		s.setFault(func(instance int, j *job) {
			if j.number%4 == 0 {
				fourths[instance]++
			}
		})
		for range 1600 {
			s.sendAndPause(job{})
		}
		if slices.Max(fourths) > 200 {
			s.t.Errorf("the instances got %d of every fourth request, want about 100 each", fourths)
		}
	})
}

func TestAutoSpreadsTheStreamsOfEqualVisits(t *testing.T) {
	for _, instances := range []int{2, 4} {
		change := func(shape *siteShape) { shape.instances = instances }
		withOneGateway(t, fmt.Sprint(instances), onlyAuto, change, func(s *balancedSite) {
			const visits = 400
			streams := make([]int, instances)
			s.setFault(func(instance int, j *job) {
				if j.streams > 0 {
					streams[instance]++
				}
			})
			for range visits {
				for range instances - 1 {
					s.sendAndPause(job{})
				}
				s.sendAndPause(job{streams: time.Hour})
			}
			if share := visits / instances; slices.Max(streams) > share*3/2 {
				s.t.Errorf("the instances got %d streams, want about %d each", streams, share)
			}
		})
	}
}

func TestAutoBlamesNoInstanceOfAServiceWithLongPolls(t *testing.T) {
	withOneGateway(t, "every fifth", onlyAuto, func(shape *siteShape) { shape.waitLimit = time.Hour }, func(s *balancedSite) {
		s.setFault(func(_ int, j *job) {
			if j.number%5 == 0 {
				j.waits = 30 * time.Second
			}
		})
		s.run(time.Minute)
		s.run(5 * time.Minute)
		s.wantShares("with long polls")
		for _, d := range s.destinations() {
			if d.Failing {
				s.t.Errorf("%s fails: %s", d.Address, d.Avoided)
			}
		}
	})
}

func TestAutoReportsAFailingInstanceWithoutGaps(t *testing.T) {
	for name, fault := range map[string]func(*job){"hangs": hangs, "500": failsAtOnce} {
		for _, timeout := range []time.Duration{time.Second, 5 * time.Second, 30 * time.Second} {
			withOneGateway(t, fmt.Sprint(name, " ", timeout), onlyAuto, func(shape *siteShape) { shape.timeout = timeout }, func(s *balancedSite) {
				s.setFault(func(instance int, j *job) { atFirst(fault)(instance, j, 0) })
				s.run(30 * time.Second)
				for second := range 60 {
					s.run(time.Second)
					for i, d := range s.destinations() {
						if d.Failing != (i == 0) {
							s.t.Fatalf("in second %d, instance %d has failing=%t: %q", second, i, d.Failing, d.Avoided)
						}
					}
				}
			})
		}
	}
}

func TestAutoDoesNotTakeFastErrorsForSpareCapacity(t *testing.T) {
	busy := func(shape *siteShape) {
		shape.work, shape.workers = 10*time.Second, 1000
		shape.waitLimit = time.Hour
	}
	for status, most := range map[int]int64{500: 80, 302: 600, 404: 600, 429: 600} { // its share is 500 requests
		withOneGateway(t, fmt.Sprint(status), onlyAuto, busy, func(s *balancedSite) {
			s.run(30 * time.Second)
			s.setFault(func(instance int, j *job) {
				if instance == 0 {
					j.status, j.work = status, 0
				}
			})
			s.run(30 * time.Second) // until its earlier requests have ended
			s.t.Logf("at first, the instance got %d requests", s.pools[0].received.Load())
			s.run(time.Minute)
			if got := s.pools[0].received.Load(); got > most {
				s.t.Errorf("the instance got %d requests, want at most %d", got, most)
			}
		})
	}
}

func TestAutoAvoidsASlowInstanceOfAServiceThatRedirects(t *testing.T) {
	quiet := func(shape *siteShape) { shape.instances, shape.rate = 3, 10 }
	withOneGateway(t, "302", onlyAuto, quiet, func(s *balancedSite) {
		s.setFault(func(instance int, j *job) {
			j.status, j.work = 302, 20*time.Millisecond
			if instance == 0 {
				j.work = 600 * time.Millisecond
			}
		})
		s.run(time.Minute)
		if got := s.pools[0].received.Load(); got > 50 {
			s.t.Errorf("the slow instance got %d requests, want at most a quarter of its share of 200", got)
		}
	})
}

func TestAutoToleratesMostlyLongPolls(t *testing.T) {
	quiet := func(shape *siteShape) { shape.rate, shape.waitLimit = 1, time.Hour }
	withOneGateway(t, "seven in ten", onlyAuto, quiet, func(s *balancedSite) {
		s.setFault(func(_ int, j *job) {
			if j.luck < 0.7 {
				j.waits = 25 * time.Second
			}
		})
		for range 100 {
			s.run(time.Second)
			for _, d := range s.destinations() {
				if d.Failing {
					s.t.Fatalf("%s fails: %s", d.Address, d.Avoided)
				}
			}
		}
		s.run(time.Hour) // chance alone can move a fifth of a few hundred requests
		s.wantShares("with long polls")
	})
}

func TestAutoNamesAHangingInstanceBeforeItsRequestsTimeOut(t *testing.T) {
	for _, c := range []struct {
		rate      float64
		waitLimit time.Duration
	}{{2, time.Minute}, {5, time.Minute}, {50, time.Minute}, {5, 3 * time.Second}, {5, time.Second}} {
		withOneGateway(t, fmt.Sprint(c), "", func(shape *siteShape) {
			shape.instances, shape.rate = 2, c.rate
			shape.work, shape.sigma = 5*time.Millisecond, 0
			shape.waitLimit = c.waitLimit
		}, func(s *balancedSite) {
			s.setFaultOfFirst(hangs)
			s.run(14 * time.Second)
			if d := s.destinations(); !d[0].Failing || d[1].Failing {
				s.t.Errorf("got failing=%t for the hanging instance and %t for the other", d[0].Failing, d[1].Failing)
			}
		})
	}
}

func TestAutoBlamesNoInstanceForLongPolls(t *testing.T) {
	for _, share := range []float64{0.02, 0.2, 0.5, 0.9} {
		withOneGateway(t, fmt.Sprint(share), "", func(shape *siteShape) {
			shape.instances, shape.rate = 2, 5
			shape.work, shape.waitLimit = 5*time.Millisecond, time.Minute
			shape.complete = func(j *job) {
				if j.luck < share {
					j.waits = 25 * time.Second
				}
			}
		}, func(s *balancedSite) {
			for second := range 600 {
				s.run(time.Second)
				for _, d := range s.destinations() {
					if d.Failing {
						s.t.Fatalf("in round %d, %s fails: %s", second, d.Address, d.Avoided)
					}
				}
			}
		})
	}
}
