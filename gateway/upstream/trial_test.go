package upstream

import (
	"context"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/gateway/exchange"
)

// inTurn keeps sending requests to a sick instance, which the balancer auto would avoid before it is ejected.
const inTurn = `,"loadBalancing":"roundRobin"`

func withService(t *testing.T, instances int, settings string, test func(*service)) {
	synctest.Test(t, func(t *testing.T) { test(newService(t, instances, settings)) })
}

// putOnTrial lets the first instance hang until its ejection is over.
func (s *service) putOnTrial() *instance {
	setMode("hang", s.instances[0])
	s.run(8)
	time.Sleep(30 * time.Second)
	s.resetCounts()
	return s.instances[0]
}

func TestFrozenInstanceGetsOneTrial(t *testing.T) {
	withBody := func(x *exchange.Exchange) { x.Request.Body, x.Request.ContentLength = strings.NewReader("a"), 1 }
	for _, settings := range []string{"", `,"maxConnections":9,"queue":{}`, `,"panicPercent":0`} {
		withService(t, 3, inTurn+settings, func(s *service) {
			frozen := s.putOnTrial()
			s.run(60, withBody)
			s.wantBetween("lost requests", &s.lost, 1, 1)
			setMode("200", frozen)
			s.run(15)
			s.wantBetween("its requests after the second ejection", &frozen.served, 30, 35)
		})
	}
}

func TestAbandonedTrialDecidesNothing(t *testing.T) {
	withService(t, 3, inTurn, func(s *service) {
		frozen := s.putOnTrial()
		s.run(10, func(x *exchange.Exchange) {
			ctx, cancel := context.WithTimeout(x.Context(), time.Second)
			s.t.Cleanup(cancel)
			x.SetContext(ctx)
		})
		s.wantBetween("trials in 10 s", &frozen.received, 7, 10)
	})
}

func TestSlowUploadDoesNotHoldTheTrial(t *testing.T) {
	withService(t, 3, inTurn, func(s *service) {
		recovered := s.putOnTrial()
		setMode("200", recovered)
		body, upload := io.Pipe()
		defer upload.Close()
		s.run(1, func(x *exchange.Exchange) { x.Request.Body, x.Request.ContentLength = body, -1 })
		s.wantBetween("uploads", &recovered.received, 1, 1)
		s.run(5)
		s.wantBetween("requests beside the upload", &recovered.served, 10, 15)
	})
}

func TestLateListenerIsBackWithinSeconds(t *testing.T) {
	for _, settings := range []string{"", `,"health":{"passive":{"consecutiveFailures":2}}`} {
		withService(t, 3, settings, func(s *service) {
			setMode("refuse", s.instances[0])
			s.run(6)
			setMode("200", s.instances[0])
			s.run(3)
			s.wantBetween("its requests", &s.instances[0].served, 4, 11)
		})
	}
}

func TestBackupReplacesSparedDestinations(t *testing.T) {
	for primaries := 2; primaries <= 5; primaries++ {
		withService(t, primaries+1, withBreaker, func(s *service) {
			backup := s.instances[primaries]
			backup.fields = `,"status":"degraded"`
			s.deploy()
			setMode("503", s.instances[:primaries]...)
			s.run(25)
			s.wantBetween("lost requests", &s.lost, 5*primaries, 5*primaries)
			s.run(100)
			s.wantBetween("lost requests, with the trials", &s.lost, 6*primaries, 10*primaries)
			setMode("200", s.instances...)
			s.run(150)
			s.resetCounts()
			s.run(5)
			s.wantBetween("requests of the backup after the recovery", &backup.received, 0, 0)
		})
	}
}

func TestRecoveredInstanceMakesRoomForTheNextEjection(t *testing.T) {
	for _, seconds := range []int{3, 15, 40, 100} {
		for _, settings := range []string{"", `,"affinity":{"cookie":"a"}`, `,"affinity":{"cookie":"a"},"maxConnections":9,"queue":{}`} {
			withService(t, 3, inTurn+withBreaker+settings, func(s *service) {
				for n, i := range s.instances {
					stick := func(x *exchange.Exchange) {
						if a := s.cluster("c").affinity; a != nil {
							x.Request.Fields.Add("Cookie", a.lines[n].plain)
						}
					}
					setMode("503", i)
					s.run(3, stick)
					setMode("200", i)
					time.Sleep(time.Duration(seconds-3) * time.Second)
				}
				s.wantBetween("lost requests", &s.lost, 15, 20)
			})
		}
	}
}

func TestBreakerOpensIfEjectionCannotHelp(t *testing.T) {
	for name, tt := range map[string]struct {
		settings, mode string
		sick           int
	}{
		"no checks":                {withBreaker + `,"health":{"passive":{"enabled":false}}`, "503", 1},
		"a status of the breaker":  {`,"resilience":{"circuitBreaker":{"failureStatus":[500]}}`, "500", 1},
		"a low threshold":          {`,"resilience":{"circuitBreaker":{"failureThreshold":3,"minimumThroughput":3}}`, "503", 1},
		"a majority":               {withBreaker, "503", 2},
		"no limit of the ejection": {withBreaker + `,"health":{"passive":{"maxEjectedPercent":100}}`, "503", 3},
	} {
		withService(t, 3, inTurn+tt.settings, func(s *service) {
			setMode(tt.mode, s.instances[:tt.sick]...)
			s.run(5)
			s.wantBreaker("with "+name, "open")
		})
	}
}

func TestSickReplacementGetsAWholeBreak(t *testing.T) {
	withService(t, 1, withBreaker, func(s *service) {
		setMode("503", s.instances...)
		s.run(5)
		s.deploy()
		s.wantBreaker("after a write that replaces nothing", "open")
		s.instances[0] = s.newInstance()
		setMode("503", s.instances...)
		s.deploy()
		s.run(29)
		s.wantBetween("probes within the break", &s.instances[0].received, 1, 1)
		s.run(2)
		s.wantBetween("probes after the break", &s.instances[0].received, 2, 2)
	})
}
