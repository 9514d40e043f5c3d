package upstream

import (
	"cmp"
	"context"
	"math"
	"net/http"
	"slices"
	"sort"
	"sync"
	"sync/atomic"
	"time"

	"grapevine/gateway/exchange"
	"grapevine/gateway/limit"
)

// probeEvery is how often a release checks whether long polls have taken all turns.
const probeEvery = time.Second

// release sends the requests that one maintenance has held.
type release struct {
	window  string       // the id of the maintenance: the id of the cluster, or of a route that uses the cluster
	hold    atomic.Int64 // of the window, as a time.Duration
	maxHeld atomic.Int64 // of the window
	begin   sync.Once
	began   atomic.Pointer[time.Time] // nil until the window has ended
	// A service may accept streams at once, and yet have few workers for its other requests.
	requests, streams line
}

func newRelease(window string) *release {
	r := &release{window: window}
	r.requests.pace.turns, r.streams.pace.turns = 1, 1
	return r
}

// maxInRelease leaves room for new requests behind those that were held.
func (r *release) maxInRelease() int64 { return 2 * max(r.maxHeld.Load(), maxHeld) }

// maxHolds limits the duration of a release, in multiples of the hold. At a load of 80 %, a service needs four times the
// window's length to catch up.
const maxHolds = 4

// isOver reports whether new requests no longer line up. The release must have begun.
func (r *release) isOver() bool {
	age, hold := time.Since(*r.began.Load()), time.Duration(r.hold.Load())
	if age <= hold {
		return false
	}
	l := &r.requests
	l.mu.Lock()
	defer l.mu.Unlock()
	isCatchingUp := l.pace.responses > 0 && len(l.running) > 0
	return !isCatchingUp || age > maxHolds*hold
}

func (r *release) lineFor(x *exchange.Exchange) *line {
	if limit.IsLongLived(&x.Request) {
		return &r.streams
	}
	return &r.requests
}

// line sends its requests in the order of their arrival, as many at a time as its pace allows.
type line struct {
	fullSpeed atomic.Bool // there is room for new requests beside the released requests
	strained  atomic.Bool // see pace; also set until the first response

	// mu guards the fields below, and the fields of the turns in the lists.
	mu          sync.Mutex
	pace        pace
	waiting     []*turn     // ordered by arrival
	running     []*turn     // ordered by sent
	responses   []time.Time // since the oldest running request was sent
	silentSince time.Time
	timer       *time.Timer // calls probe; nil while no request waits
}

// turn is a request's place in a release.
type turn struct {
	release *release // nil if the window has ended before the request could wait
	arrived time.Time
	wasHeld bool          // false if it has arrived after the window
	limit   time.Time     // the end of its hold
	freed   time.Time     // when its first wait for the window ended
	pause   time.Duration // before it lines up again; 0 unless it was postponed
	timeout time.Duration // of one attempt
	kind    uint64        // the hash of the request's method and path, from hashOf

	granted   chan struct{}
	sent      time.Time
	isProbe   bool
	overtaken bool // a much later request has its response, so this one is in no backlog
}

// await returns false if ctx ends before the request may be sent to c. leave must follow in either case.
func (l *line) await(ctx context.Context, c *Cluster, t *turn) bool {
	nodes := 1
	if peers := c.registry.o.Peers; peers != nil {
		_, living, _ := peers.Gateways()
		nodes = max(len(living), 1)
	}
	t.granted = make(chan struct{})

	l.mu.Lock()
	l.pace.nodes = nodes
	l.pace.limit = min(cmp.Or(c.Planned.Policy.MaxConcurrent, math.MaxInt), cmp.Or(c.Planned.Policy.MaxConnections, math.MaxInt))
	l.pace.timeout = min(cmp.Or(l.pace.timeout, t.timeout), t.timeout)
	if l.pace.responses == 0 {
		l.strained.Store(true)
	}
	at := sort.Search(len(l.waiting), func(i int) bool { return l.waiting[i].arrived.After(t.arrived) })
	l.waiting = slices.Insert(l.waiting, at, t)
	l.dispatch()
	l.mu.Unlock()

	select {
	case <-t.granted:
		return true
	case <-ctx.Done():
		return false
	}
}

// leave passes the turn on. latency is how long destinations have had the request during the turn.
func (t *turn) leave(x *exchange.Exchange, latency time.Duration) {
	if t.release == nil {
		return
	}
	l := t.release.lineFor(x)
	l.mu.Lock()
	defer l.mu.Unlock()
	if at := slices.Index(l.running, t); at >= 0 {
		switch {
		case isServed(x):
			l.responded(at, max(latency, time.Microsecond))
		case latency >= t.timeout:
			l.pace.missedTimeout(l.servedBeside(t))
			l.strained.Store(true)
			l.fullSpeed.Store(false)
			l.silentSince = time.Now()
		}
		l.running = slices.Delete(l.running, at, at+1)
	} else if at := slices.Index(l.waiting, t); at >= 0 {
		l.waiting = slices.Delete(l.waiting, at, at+1)
	}
	l.dispatch()
}

// isServed reports whether a backend has worked on a request. Refusals are fast however small a service is.
func isServed(x *exchange.Exchange) bool {
	switch x.Response.Status {
	case 0, http.StatusTooManyRequests, http.StatusBadGateway, http.StatusServiceUnavailable, http.StatusGatewayTimeout:
		return false
	}
	return x.Reason == ""
}

// responded adapts the pace to the response of a running request. The caller holds mu.
func (l *line) responded(at int, latency time.Duration) {
	t := l.running[at]
	s := sample{latency: latency, timeout: t.timeout, served: l.servedBeside(t) + 1}
	stale, _ := slices.BinarySearchFunc(l.responses, l.running[0].sent, time.Time.Compare)
	l.responses = append(l.responses[stale:], time.Now())
	for _, earlier := range l.running[:at] {
		if t.sent.Sub(earlier.sent) <= latency {
			break
		}
		earlier.overtaken = true
		if t.isProbe {
			s.passed++
		}
	}
	if n := len(l.waiting); n > 0 {
		s.needed = latency * time.Duration(n) / time.Duration(l.pace.turns)
		s.behind = s.needed > time.Until(l.waiting[n-1].limit)
	}
	l.pace.responded(s)
	l.strained.Store(l.pace.strained)
	l.fullSpeed.Store(l.pace.isFullSpeed())
	l.silentSince = time.Now()
}

// servedBeside counts the responses since a request was sent. It omits the very first, because the request may have taken
// over one of their workers. The caller holds mu.
func (l *line) servedBeside(t *turn) int {
	from := t.sent.Add(time.Since(t.sent) / 16)
	before, _ := slices.BinarySearchFunc(l.responses, from, time.Time.Compare)
	return len(l.responses) - before
}

// isSaturated reports whether the service has shown that requests wait in its backlog.
func (l *line) isSaturated() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.pace.saturated
}

// dispatch gives the free turns to waiting requests. The caller holds mu.
func (l *line) dispatch() {
	l.running = slices.DeleteFunc(l.running, func(t *turn) bool { return t.overtaken && time.Since(t.sent) >= slowResponse })
	if len(l.running) == 0 {
		l.silentSince = time.Now()
	}
	for len(l.waiting) > 0 && len(l.running) < l.pace.turns {
		l.grant(0)
	}
	switch {
	case len(l.waiting) > 0 && l.timer == nil:
		l.timer = time.AfterFunc(probeEvery, l.probe)
	case len(l.waiting) == 0 && l.timer != nil:
		l.timer.Stop()
		l.timer = nil
	}
}

// grant lets a waiting request go. The caller holds mu.
func (l *line) grant(at int) {
	t := l.waiting[at]
	t.sent = time.Now()
	t.isProbe, t.overtaken = len(l.running) >= l.pace.turns, false
	l.waiting = slices.Delete(l.waiting, at, at+1)
	l.running = append(l.running, t)
	close(t.granted)
}

// probe sends further requests if the running ones may be long polls. It takes the newest ones, with another path if
// possible, because the clients of long polls are the first to be held.
func (l *line) probe() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.timer == nil {
		return
	}
	l.timer.Reset(probeEvery)
	for range min(len(l.waiting), l.pace.probes(len(l.running), time.Since(l.silentSince))) {
		at := len(l.waiting) - 1
		for at > 0 && l.waiting[at].kind == l.running[0].kind {
			at--
		}
		l.grant(at)
	}
	l.dispatch()
}
