package upstream

import (
	"fmt"
	"math/rand/v2"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/internal/testing/exempt"
	"grapevine/internal/testing/testseed"
	"grapevine/internal/testing/testutil"
)

var (
	releaseExemptions exempt.Set

	exemptNoRoom       = releaseExemptions.Add("no room to try", "finding more workers takes a second request from each node, and the timeout has no room for it")
	exemptSlowTrial    = releaseExemptions.Add("slow trial", "requests wait for the breaker's trial for only half a timeout after their hold")
	exemptUnaccepted   = releaseExemptions.Add("unaccepted", "an event loop may accept a connection only when it has caught up, which is after the request's time")
	exemptShortTimeout = releaseExemptions.Add("short timeout", "growing fourfold would exceed the timeout of a small service that has looked the same so far")
)

// heldWindow is a service under a steady load, and its maintenance.
type heldWindow struct {
	nodes, workers        int
	load                  float64
	takes, timeout, hold  time.Duration
	held, streams         int // requests during the window
	breaker, queue, retry string
	broken                bool // before the window
	isEventLoop           bool
}

func roundsOf(requests, atOnce int) time.Duration {
	return time.Duration((requests + atOnce - 1) / atOnce)
}

func newHeldWindow(r *rand.Rand) heldWindow {
	w := heldWindow{
		nodes:   1 + r.IntN(5),
		workers: oneOf(r, 1, 1, 2, 2, 3, 4, 8, 16, 50, 200, 200),
		load:    oneOf(r, 0.1, 0.3, 0.5, 0.62, 0.7),
		takes:   oneOf[time.Duration](r, 5, 20, 100, 250, 500, 1000, 2000) * time.Millisecond,
		timeout: oneOf[time.Duration](r, 1, 2, 5, 5, 10, 30) * time.Second,
		hold:    oneOf[time.Duration](r, 5, 20, 20, 60, 300) * time.Second,
		streams: oneOf(r, 0, 0, 1, 20),
		breaker: oneOf(r, "", withBreaker, withBreakerOn, withBreakerOn),
		retry:   oneOf(r, "", "", `,"retry":{"attempts":2,"on":["reset","timeout"]}`),
		broken:  r.IntN(3) == 0,
	}
	w.timeout = max(w.timeout, roundsOf(w.nodes, w.workers)*w.takes*5/4)
	w.queue = oneOf(r, "", "", "", `,"maxConcurrent":500,"queue":{}`, fmt.Sprintf(`,"maxConnections":%d,"queue":{}`, w.workers),
		fmt.Sprintf(`,"maxConcurrent":%d,"queue":{}`, w.workers), fmt.Sprintf(`,"maxConcurrent":%d`, w.workers))
	length := w.hold * oneOf[time.Duration](r, 5, 15, 25, 50, 95, 150) / 100
	w.held = min(1+int(length/w.gap()), oneOf(r, 50, 100, 100, 300, 900)*w.nodes)
	return w
}

// newEventLoopWindow returns a service that answers open connections quickly, and accepts new ones slowly.
func newEventLoopWindow(r *rand.Rand) heldWindow {
	w := newHeldWindow(r)
	w.isEventLoop = true
	w.workers, w.queue = 1, ""
	w.takes = oneOf[time.Duration](r, 8, 20, 50) * time.Millisecond
	w.load = oneOf(r, 0.2, 0.4, 0.5)
	w.timeout = oneOf[time.Duration](r, 2, 5, 5, 10) * time.Second
	w.hold = 20 * time.Second
	w.held = int(oneOf[time.Duration](r, 5, 12, 15) * time.Second / w.gap())
	return w
}

// roomForAll is a number of workers that no test can occupy.
const roomForAll = 2000

// newSlowWindow returns a slow service with room for all requests, whose window ends shortly before the hold.
func newSlowWindow(r *rand.Rand) heldWindow {
	w := newHeldWindow(r)
	w.workers, w.queue = roomForAll, ""
	w.takes = oneOf[time.Duration](r, 2, 3, 4) * time.Second
	w.load = oneOf(r, 0.01, 0.03, 0.05)
	w.timeout = oneOf[time.Duration](r, 5, 10, 30) * time.Second
	w.hold = oneOf[time.Duration](r, 5, 15, 20) * time.Second
	w.held = int(w.hold * oneOf[time.Duration](r, 60, 80, 95) / 100 / w.gap())
	return w
}

// gap returns the time between two requests.
func (w heldWindow) gap() time.Duration {
	return time.Duration(float64(w.takes) / float64(w.workers) / w.load)
}

func TestReleaseFollowsTheService(t *testing.T) {
	releaseExemptions.Report(t)
	seeds := uint64(25)
	if os.Getenv("GRAPEVINE_LONG") != "" {
		seeds = 1000
	} else if testutil.Short() {
		seeds = 6
	}
	first := testseed.First(t)
	for seed := first; seed < first+seeds; seed++ {
		random := func() *rand.Rand { return rand.New(rand.NewPCG(seed, 0)) }
		run := func(kind string, play func(*testing.T)) {
			t.Run(fmt.Sprint(kind, ",seed=", seed), func(t *testing.T) { synctest.Test(t, play) })
		}
		run("workers", newHeldWindow(random()).play)
		if seed%6 == 3 { // these vary less
			run("event loop", newEventLoopWindow(random()).play)
			run("slow", newSlowWindow(random()).play)
			run("hanging", newHeldWindow(random()).playHanging)
		}
	}
}

// begin returns the site at the beginning of the window.
func (w heldWindow) begin(t *testing.T) *site {
	t.Logf("%d nodes, %d workers, %s each, load %v, timeout %s, hold %s, %d held, %d streams, broken %t%s",
		w.nodes, w.workers, w.takes, w.load, w.timeout, w.hold, w.held, w.streams, w.broken, w.breaker+w.queue+w.retry)
	s := newSite(t, w.nodes, w.workers, w.takes, w.breaker+w.queue, fmt.Sprintf(`,"timeout":"%dms"%s`, w.timeout.Milliseconds(), w.retry))
	if w.isEventLoop {
		s.useEventLoop(t)
	}
	if w.broken {
		s.sicken()
	}
	s.close(w.hold)
	return s
}

// playHanging lets the service hang after the window.
func (w heldWindow) playHanging(t *testing.T) {
	s := w.begin(t)
	s.backend.mode.Store("hang")
	var longest longestWaits
	s.send(w.held, w.gap(), longest.watch)
	s.reopen()
	s.send(w.held+20, w.gap(), longest.watch)
	s.lost()
	if longest.upstream != w.timeout {
		t.Errorf("the longest wait at the service was %s, want the timeout", longest.upstream)
	}
	if want := w.hold + w.timeout*3/2 + maxHoldPause; longest.total > want && w.queue == "" {
		t.Errorf("a client has waited for %s, want at most %s", longest.total, want)
	}
}

func (w heldWindow) play(t *testing.T) {
	s := w.begin(t)
	s.backend.mode.Store("200")
	var backlog lastEnd
	var longest longestWaits
	s.send(w.streams, 0, asStream)
	s.send(w.held, w.gap(), backlog.watch, longest.watch)
	s.reopen()
	reopened := time.Now()
	s.send(3*w.held+20, w.gap())
	lost, rejected := s.lost()

	remaining := w.hold - time.Duration(w.held)*w.gap()
	allowed := w.held + w.streams // what a window without hold loses
	servesAll := w.isEventLoop || w.workers == roomForAll
	if servesAll || roundsOf(w.held, w.workers)*w.takes <= remaining/2 {
		allowed = 0
	}
	hasSlowTrial := w.broken && w.breaker != "" && w.takes > w.timeout/2
	hasUsedItsTime := w.isEventLoop && longest.total >= w.hold+w.timeout*3/2
	hasRoom := servesAll || w.timeout >= max(roundsOf(2*w.nodes, w.workers), 3)*w.takes
	switch {
	case lost <= allowed && rejected == 0:
	case exemptNoRoom.If(!hasRoom):
	case exemptSlowTrial.If(hasSlowTrial && lost == rejected):
	case exemptUnaccepted.If(hasUsedItsTime && lost < releasedAtOnce && rejected == 0):
	default:
		t.Errorf("%d requests were lost, %d of them at breakers; want at most %d and none", lost, rejected, allowed)
	}
	isLarge := float64(w.workers)*(1-w.load) >= releasedAtOnce
	if isLarge && !exemptShortTimeout.If(w.timeout < 5*w.takes) {
		want := (roundsOf(w.held, releasedAtOnce/w.nodes*w.nodes) + 4) * w.takes
		if w.broken && w.breaker != "" {
			// An ended break lasts a nanosecond. In fake time, all held requests meet it, and take one random pause.
			want += holdPause
		}
		if took := backlog.Load().Sub(reopened); took > want {
			t.Errorf("the backlog took %s, want at most %s", took, want)
		}
	}
}
