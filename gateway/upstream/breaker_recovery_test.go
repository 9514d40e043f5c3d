package upstream

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/gateway/exchange"
	"grapevine/internal/testing/testutil"
)

func withBreak(pause string) string {
	return fmt.Sprintf(`,"resilience":{"circuitBreaker":{"failureThreshold":0.5,"breakDuration":%q}}`, pause)
}

// withoutRetry is for the routes of tests that count the trials at a backend, so that they also hold with a default retry.
const withoutRetry = `,"retry":{"attempts":0}`

// likeResilient has the settings of the profile resilient.
const likeResilient = `,"loadBalancing":"auto","health":{"passive":{"ejectFor":"3s"}},` +
	`"resilience":{"circuitBreaker":{"failureThreshold":0.9,"breakDuration":"2s","nextTrialAfter":"2s"}}`

// awaitHalfOpen opens the breaker and waits for the end of its break. Then the instances get the mode.
func (s *service) awaitHalfOpen(mode string) {
	setMode("503", s.instances...)
	s.run(5)
	s.resetCounts()
	time.Sleep(time.Minute)
	s.wantBreaker("after the break", "half-open")
	setMode(mode, s.instances...)
}

// beginUpload sends a request whose body lasts until it is closed.
func (s *service) beginUpload() io.Closer {
	body, upload := io.Pipe()
	s.send(func(x *exchange.Exchange) { x.Request.Body, x.Request.ContentLength = body, -1 })
	synctest.Wait()
	return upload
}

func TestSlowUploadDoesNotKeepTheBreakerHalfOpen(t *testing.T) {
	for _, probes := range []int{1, 3} {
		withService(t, 1, fmt.Sprintf(`,"resilience":{"circuitBreaker":{"halfOpenRequests":%d}}`, probes), func(s *service) {
			s.awaitHalfOpen("200")
			defer s.beginUpload().Close()
			s.run(5)
			s.wantBreaker("beside the upload", "closed")
			s.wantBetween("rejected requests", &s.rejected, 17, 20)
		})
	}
}

func TestSlowUploadAloneClosesTheBreaker(t *testing.T) {
	withService(t, 1, withBreaker, func(s *service) {
		s.awaitHalfOpen("200")
		upload := s.beginUpload()
		time.Sleep(2 * trialUpload)
		upload.Close()
		s.clients.Wait()
		s.wantBreaker("after the upload", "closed")
	})
}

func TestHangingProbeKeepsOthersOut(t *testing.T) {
	withService(t, 1, withBreaker, func(s *service) {
		s.awaitHalfOpen("hang")
		s.run(20, func(x *exchange.Exchange) { x.Request.Body, x.Request.ContentLength = strings.NewReader("a"), 1 })
		s.wantBetween("probes", &s.instances[0].received, 1, 1)
	})
}

const withNextTrial = `,"resilience":{"circuitBreaker":{"nextTrialAfter":"930ms"}}`

func TestUnansweredTrialMakesRoomForTheNext(t *testing.T) {
	withService(t, 1, withNextTrial, func(s *service) {
		s.awaitHalfOpen("hang")
		s.run(3)
		s.wantBetween("trials", &s.instances[0].received, 3, 3)
	})
}

func TestUnansweredTrialLastsOneBreakByDefault(t *testing.T) {
	withService(t, 1, `,"resilience":{"circuitBreaker":{"breakDuration":"930ms"}}`, func(s *service) {
		s.awaitHalfOpen("hang")
		s.run(3)
		s.wantBetween("trials", &s.instances[0].received, 3, 3)
	})
}

func TestNextTrialPrefersAnotherPath(t *testing.T) {
	withService(t, 1, withNextTrial, func(s *service) {
		s.awaitHalfOpen("hang")
		s.run(3, asPoll)
		s.wantBetween("trials with the same path", &s.instances[0].received, 2, 2)
		setMode("200", s.instances...)
		s.send()
		time.Sleep(time.Second / 2)
		s.wantBreaker("after one other request", "closed")
	})
}

func TestMaintenanceWithoutHoldGrantsOneTrial(t *testing.T) {
	for _, expires := range []bool{false, true} {
		for mode, want := range map[string]string{"200": "closed", "503": "open"} {
			synctest.Test(t, func(t *testing.T) {
				s := newSite(t, 1, 8, time.Millisecond, withBreaker, withoutRetry)
				node := s.nodes[0]
				s.sicken()
				node.resetCounts()
				s.setWindow(fmt.Sprintf(`{"enabled":true,"until":%q}`, time.Now().Add(3*time.Second).UTC().Format(time.RFC3339)))
				node.run(1)
				node.wantBreaker("during the maintenance", "open")
				s.backend.mode.Store(mode)
				if !expires {
					s.reopen()
				}
				node.run(5)
				node.wantBreaker("after the maintenance", want)
				if want == "open" {
					node.wantBetween("trials", &s.backend.received, 1, 1)
				}
			})
		}
	}
}

// lostInStall returns the mean number of requests that are lost if all instances stall for 8 seconds.
func lostInStall(t *testing.T, settings string) int {
	const seeds = 3
	lost := 0
	for seed := range uint64(seeds) {
		synctest.Test(t, func(t *testing.T) {
			s := newBalancedSite(t, seed, usualShape, strings.TrimPrefix(settings, ","))
			s.run(6 * time.Second)
			end := time.Now().Add(8 * time.Second)
			s.setFault(func(_ int, j *job) { j.waits = time.Until(end) })
			results := s.run(40 * time.Second)
			s.clients.Wait()
			lost += results.lost
		})
	}
	t.Logf("%d lost with %s", lost/seeds, settings)
	return lost / seeds
}

func TestShortBreakMakesAStallCheap(t *testing.T) {
	testutil.Slow(t)
	const auto = `,"loadBalancing":"auto"`
	without := lostInStall(t, auto)
	long := lostInStall(t, auto+withBreak("30s"))
	short := lostInStall(t, auto+withBreak("5s"))
	profile := lostInStall(t, likeResilient)
	if profile > short || short >= long {
		t.Errorf("breaks of 2, 5 and 30 s cost %d, %d and %d requests, want ascending numbers", profile, short, long)
	}
	if profile > 2*without {
		t.Errorf("the profile costs %d requests, want at most twice the %d without a breaker", profile, without)
	}
}

// lineCounter counts the log lines above the level debug.
type lineCounter struct {
	slog.Handler
	lines atomic.Int64
}

func (*lineCounter) Enabled(_ context.Context, level slog.Level) bool { return level > slog.LevelDebug }

func (c *lineCounter) WithAttrs([]slog.Attr) slog.Handler { return c }

func (c *lineCounter) Handle(context.Context, slog.Record) error {
	c.lines.Add(1)
	return nil
}

func TestLongOutageWithAShortBreakIsQuiet(t *testing.T) {
	for _, mode := range []string{"503", "hang", "refuse"} {
		for _, instances := range []int{1, 4} {
			t.Run(fmt.Sprint(mode, "/", instances), func(t *testing.T) {
				withService(t, instances, likeResilient, func(s *service) { s.playLongOutage(mode) })
			})
		}
	}
}

func (s *service) playLongOutage(mode string) {
	const seconds = 600
	log := new(lineCounter)
	*s.registry.o.Logger = *slog.New(log)
	setMode(mode, s.instances...)
	s.run(30)
	s.resetCounts()
	log.lines.Store(0)
	for second := range seconds {
		s.run(1)
		if len(s.registry.OpenBreakers()) != 1 {
			s.t.Fatalf("the breaker's event has ended after %d s", second)
		}
	}
	s.clients.Wait()
	// One trial follows each break. An ejection, which soon lasts 30 seconds, can end a break early.
	trials := seconds/2 + len(s.instances)*seconds/30
	s.wantBetween("rejected requests", &s.rejected, seconds*s.rate-trials, seconds*s.rate)
	s.wantBetween("log lines", &log.lines, 0, 10)
	setMode("200", s.instances...)
	s.run(3)
	s.wantBreaker("after the outage", "closed")
}
