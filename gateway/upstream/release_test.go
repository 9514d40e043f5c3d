package upstream

import (
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/gateway/exchange"
	"grapevine/gateway/limit/rate"
	"grapevine/gateway/spec"
)

func (s *site) wantLost(t *testing.T, want int) {
	t.Helper()
	if lost, _ := s.lost(); lost != want {
		t.Errorf("%d requests were lost, want %d", lost, want)
	}
}

func TestReleasePassesLongPolls(t *testing.T) {
	for _, test := range []struct {
		nodes, polls int
		within       time.Duration
	}{{1, 1, 2 * time.Second}, {3, 3, 2 * time.Second}, {1, 200, 12 * time.Second}, {5, 200, 12 * time.Second}} {
		synctest.Test(t, func(t *testing.T) {
			s := newSite(t, test.nodes, 8, 20*time.Millisecond, "", "")
			s.close(20 * time.Second)
			var others lastEnd
			s.send(test.polls, time.Millisecond, asPoll)
			s.send(50, time.Millisecond, others.watch)
			s.reopen()
			reopened := time.Now()
			s.wantLost(t, 0)
			if took := others.Load().Sub(reopened); took > test.within {
				t.Errorf("%+v: the other requests took %s", test, took)
			}
		})
	}
}

func TestReleaseOfOnlyLongPolls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, 3, 1, 0, "", "")
		s.close(20 * time.Second)
		s.send(300, time.Millisecond, asPoll)
		s.reopen()
		s.wantLost(t, 0)
	})
}

func TestReleaseWithVaryingLatency(t *testing.T) {
	for _, test := range []struct {
		workers int
		mean    time.Duration
	}{{2, 250 * time.Millisecond}, {8, 500 * time.Millisecond}, {100, 2 * time.Second}} {
		synctest.Test(t, func(t *testing.T) {
			s := newSite(t, 3, test.workers, 0, withBreakerOn, `,"timeout":"5s"`)
			t.Log(test.workers, "workers")
			r := rand.New(rand.NewPCG(1, 0))
			s.backend.takes = func() time.Duration { return time.Duration(r.Int64N(int64(2 * test.mean))) }
			gap := 2 * test.mean / time.Duration(test.workers)
			s.close(time.Minute)
			s.send(int(15*time.Second/gap), gap)
			s.reopen()
			s.send(int(30*time.Second/gap), gap)
			s.wantLost(t, 0)
		})
	}
}

func TestReleaseSendsNoBurstWhenHoldsRunOut(t *testing.T) {
	for _, timeout := range []string{"5s", "30s"} {
		synctest.Test(t, func(t *testing.T) {
			s := newSite(t, 1, 2, 250*time.Millisecond, withBreakerOn, `,"timeout":"`+timeout+`"`)
			s.close(5 * time.Second)
			s.send(900, 0)
			s.reopen()
			s.lost()
			if backlog := time.Until(s.backend.free[1]); backlog > 0 {
				t.Errorf("the service works for another %s on requests that have failed", backlog)
			}
		})
	}
}

func TestReleaseWaitsForTheTrial(t *testing.T) {
	for name, test := range map[string]struct {
		cluster, mode string
		held, lost    int
	}{
		"repaired":     {withBreakerOn, "200", 20, 0},
		"nothing held": {withBreakerOn, "200", 0, 0},
		"still broken": {withBreakerOn, "503", 20, 30},
		"ejected":      {`,"panicPercent":0,"health":{"passive":{"maxEjectedPercent":100}}`, "200", 20, 0},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newSite(t, 1, 50, 1500*time.Millisecond, test.cluster, withoutRetry)
				s.sicken()
				s.close(10 * time.Second)
				s.backend.mode.Store(test.mode)
				s.backend.received.Store(0)
				s.send(test.held, 0)
				s.reopen()
				s.send(10, time.Millisecond)
				s.wantLost(t, test.lost)
				s.nodes[0].wantBetween("failed requests at the backend", &s.backend.received, 0, 1)
			})
		})
	}
}

// Without a breaker, only the requests that reach the failing service would be lost.
func TestHeldRequestsOutlastABreak(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, 1, 50, 100*time.Millisecond, withBreakerOn, withoutRetry)
		s.close(time.Minute)
		s.backend.mode.Store("503")
		s.send(100, 0)
		s.reopen()
		time.Sleep(time.Second)
		failed := int(s.backend.received.Load())
		if failed == 0 || failed > 50 {
			t.Errorf("%d requests have reached the failing service, want the breaker to open after a few", failed)
		}
		s.backend.mode.Store("200")
		s.wantLost(t, failed)
	})
}

func TestReleaseBeginsSmallAtALateInstance(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, 1, 2, 250*time.Millisecond, withBreakerOn, `,"timeout":"5s"`)
		s.close(time.Minute)
		s.backend.mode.Store("refuse")
		s.send(50, 200*time.Millisecond)
		s.reopen()
		s.send(50, 200*time.Millisecond)
		s.backend.mode.Store("200")
		s.send(100, 200*time.Millisecond)
		s.wantLost(t, 0)
	})
}

func TestReleaseUsesTheWholeLimit(t *testing.T) {
	for _, limit := range []string{`,"maxConcurrent":8,"queue":{}`, `,"maxConcurrent":8`, `,"maxConnections":8`} {
		t.Run(limit, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newSite(t, 1, 8, 500*time.Millisecond, limit, `,"timeout":"5s"`)
				s.close(20 * time.Second)
				s.send(130, 90*time.Millisecond)
				s.reopen()
				s.send(600, 90*time.Millisecond)
				s.wantLost(t, 0)
			})
		})
	}
}

func TestReleaseToALargeSlowServiceEndsWithinTheHold(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, 1, 1000, 2*time.Second, "", `,"timeout":"10s"`)
		s.close(20 * time.Second)
		s.send(990, 10*time.Millisecond)
		s.reopen()
		s.wantLost(t, 0)
	})
}

func TestReleaseWithCheapAndSlowRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, 1, 200, 0, withBreakerOn, `,"timeout":"5s"`)
		r := rand.New(rand.NewPCG(1, 0))
		s.backend.takes = func() time.Duration { return oneOf[time.Duration](r, 10, 12, 15, 20, 50, 3000) * time.Millisecond }
		s.close(20 * time.Second)
		var held lastEnd
		s.send(400, 28*time.Millisecond, held.watch)
		s.reopen()
		reopened := time.Now()
		s.send(800, 28*time.Millisecond)
		s.wantLost(t, 0)
		if took := held.Load().Sub(reopened); took > 10*time.Second {
			t.Errorf("the held requests took %s", took)
		}
	})
}

func TestExpiredHoldsOpenNoBreaker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, 1, 8, 100*time.Millisecond, withBreakerOn, `,"timeout":"5s"`)
		s.close(20 * time.Second)
		s.backend.mode.Store("refuse")
		s.send(90, 200*time.Millisecond)
		s.reopen()
		s.send(50, 200*time.Millisecond)
		s.backend.mode.Store("200")
		s.send(100, 200*time.Millisecond)
		const expired = 41 // those of the first 8 seconds
		if lost, rejected := s.lost(); lost > expired || rejected > 0 {
			t.Errorf("%d requests were lost, %d of them at the breaker; want at most %d and none", lost, rejected, expired)
		}
	})
}

func TestMaxHeld(t *testing.T) {
	for _, test := range []struct {
		field      string
		sent, lost int
	}{{"", 1010, 10}, {`,"maxHeld":5`, 8, 3}, {`,"maxHeld":2500`, 2510, 10}} {
		synctest.Test(t, func(t *testing.T) {
			s := newSite(t, 1, 50, 20*time.Millisecond, "", "")
			s.setWindow(`{"enabled":true,"hold":"20s"` + test.field + `}`)
			s.send(test.sent, 0)
			s.reopen()
			s.send(20, 0)
			synctest.Wait()
			want := int64(test.sent - test.lost + 20 - 1) // the first one has been sent
			if got := s.nodes[0].cluster("c").state.held.Now(); got != want {
				t.Errorf("%+v: %d requests wait in the release, want %d", test, got, want)
			}
			s.wantLost(t, test.lost)
		})
	}
}

func TestRaisedMaxHeldPassesTheLimitOfWaitingRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		edge := rate.NewEdge(&spec.Edge{GlobalConcurrencyLimit: 2}, exchange.Step{}, new(rate.Connections), nil, nil)
		for hasRoom := true; hasRoom; {
			x := new(exchange.Exchange)
			x.Request.Target = []byte("/")
			hasRoom = edge.Admit(x) && x.BeginWait()
		}
		s := newSite(t, 1, 1, time.Millisecond, "", "")
		s.setWindow(`{"enabled":true,"hold":"20s","maxHeld":20000}`)
		s.send(5, time.Millisecond, func(x *exchange.Exchange) { edge.Admit(x) })
		s.reopen()
		s.wantLost(t, 0)
	})
}
