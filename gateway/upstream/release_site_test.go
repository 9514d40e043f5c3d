package upstream

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/gateway/exchange"
	"grapevine/gateway/maintenance"
	"grapevine/gateway/plan"
	"grapevine/internal/base/sleep"
)

// workers is a backend that serves its backlog in order, including the requests that have timed out.
type workers struct {
	*instance // answers while its mode is not 200
	takes     func() time.Duration

	mu   sync.Mutex  // guards free
	free []time.Time // when each worker will have finished, in ascending order
}

func (w *workers) RoundTrip(x *exchange.Exchange, b bounds) error {
	if w.mode.Load() != "200" {
		return w.instance.RoundTrip(x, b)
	}
	var wait time.Duration
	switch string(x.Request.Target) {
	case "/poll":
		wait = 27 * time.Second // just within the default timeout
	case "/events":
	default:
		w.mu.Lock()
		wait = max(time.Until(w.free[0]), 0) + w.takes()
		done := time.Now().Add(wait)
		at, _ := slices.BinarySearchFunc(w.free[1:], done, time.Time.Compare)
		w.free = slices.Insert(w.free[1:], at, done)
		w.mu.Unlock()
	}
	return awaitResponse(x, b, time.After(wait))
}

func awaitResponse(x *exchange.Exchange, b bounds, response <-chan time.Time) error {
	select {
	case <-response:
		x.Response.Status = http.StatusOK
		return nil
	case <-time.After(b.Timeout + 1): // a response at the last moment wins
		return &exchange.AttemptError{Phase: exchange.PhaseTimeout, Err: exchange.ErrTimeout}
	case <-x.Context().Done():
		return &exchange.AttemptError{Phase: exchange.PhaseClientGone, Err: x.Context().Err()}
	}
}

// eventLoop is a backend like Node.js. In each round, it serves all open connections, and accepts only one new one.
type eventLoop struct {
	*workers
	ready, unaccepted chan chan time.Time
}

func (l *eventLoop) run(ctx context.Context) {
	for {
		var round []chan time.Time
		select {
		case response := <-l.unaccepted:
			round = append(round, response)
		default:
		}
		for range len(l.ready) {
			round = append(round, <-l.ready)
		}
		for _, response := range round {
			time.Sleep(l.takes())
			response <- time.Now()
		}
		if !sleep.For(ctx, l.takes()/50) { // the nodes send their next requests meanwhile
			return
		}
	}
}

// loopClient has one node's connections to an eventLoop.
type loopClient struct {
	*eventLoop
	idle chan struct{}
}

func (c loopClient) RoundTrip(x *exchange.Exchange, b bounds) error {
	if c.mode.Load() != "200" || string(x.Request.Target) == "/events" {
		return c.workers.RoundTrip(x, b)
	}
	response := make(chan time.Time, 1)
	select {
	case <-c.idle:
		c.ready <- response
	default:
		c.unaccepted <- response
	}
	err := awaitResponse(x, b, response)
	if err == nil {
		c.idle <- struct{}{}
	}
	return err
}

func (s *site) useEventLoop(t *testing.T) {
	const room = 20_000 // for all requests of a test
	l := &eventLoop{s.backend, make(chan chan time.Time, room), make(chan chan time.Time, room)}
	var running sync.WaitGroup
	running.Go(func() { l.run(t.Context()) })
	t.Cleanup(running.Wait)
	for _, n := range s.nodes {
		n.instances[0].client.upstream = loopClient{l, make(chan struct{}, room)}
	}
}

type gateways struct {
	Peers
	count int
}

func (gateways) CutOff() bool { return true }

func (g gateways) Gateways() (string, []string, <-chan struct{}) {
	return "", make([]string, g.count), nil
}

// site is several nodes in front of one backend. It needs fake time.
type site struct {
	nodes   []*service
	backend *workers
	sent    int
}

func newSite(t *testing.T, nodes, workerCount int, takes time.Duration, cluster, route string) *site {
	s := &site{backend: &workers{takes: func() time.Duration { return takes }, free: make([]time.Time, workerCount)}}
	for range nodes {
		n := newService(t, 1, cluster)
		n.put("gateway/routes/r", `{"path":"/r","cluster":"c"`+route+`}`)
		n.registry.o.Peers = gateways{count: nodes}
		n.registry.o.AwaitTable = func() {}
		n.registry.o.FindMove = func(*plan.Route) (*plan.Route, *Cluster) { return nil, nil }
		n.registry.Maintenance = maintenance.New(nil, time.Now)
		n.instances[0].client.upstream = s.backend
		s.backend.instance = n.instances[0]
		s.nodes = append(s.nodes, n)
	}
	return s
}

func (s *site) setWindow(value string) {
	synctest.Wait()
	for _, n := range s.nodes {
		n.put("gateway/maintenance/c", value)
		n.registry.Maintenance.(*maintenance.State).Use(n.plan, time.Now())
		n.registry.ExpectRelease("c")
	}
	synctest.Wait()
}

func (s *site) close(hold time.Duration) {
	s.setWindow(fmt.Sprintf(`{"enabled":true,"hold":"%dms"}`, hold.Milliseconds()))
}

func (s *site) reopen() { s.setWindow(`{"enabled":false}`) }

// send gives requests to the nodes in turn.
func (s *site) send(count int, gap time.Duration, change ...func(*exchange.Exchange)) {
	for range count {
		s.sent++
		s.nodes[s.sent%len(s.nodes)].send(change...)
		time.Sleep(gap)
	}
}

// lost waits for all requests, and resets the counts.
func (s *site) lost() (lost, rejected int) {
	for _, n := range s.nodes {
		n.clients.Wait()
		lost += int(n.lost.Swap(0))
		rejected += int(n.rejected.Swap(0))
	}
	return lost, rejected
}

// sicken makes the backend fail until the breakers are open.
func (s *site) sicken() {
	s.backend.mode.Store("503")
	s.send(30*len(s.nodes), 25*time.Millisecond)
	s.lost()
}

func asPoll(x *exchange.Exchange) { x.Request.Target = []byte("/poll") }

func asStream(x *exchange.Exchange) {
	x.Request.Target = []byte("/events")
	x.Request.Fields.Set("Accept", []byte("text/event-stream"))
}

// lastEnd records when the last of the watched requests has ended.
type lastEnd struct{ atomic.Pointer[time.Time] }

func (l *lastEnd) watch(x *exchange.Exchange) { x.OnFinish(l) }

func (l *lastEnd) Finished(*exchange.Exchange, error) { l.Store(new(time.Now())) }

// longestWaits records the longest times of the watched requests.
type longestWaits struct {
	mu              sync.Mutex // guards the fields below
	upstream, total time.Duration
}

func (l *longestWaits) watch(x *exchange.Exchange) { x.OnFinish(l) }

func (l *longestWaits) Finished(x *exchange.Exchange, _ error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.upstream = max(l.upstream, x.Upstream)
	l.total = max(l.total, x.Queued+x.Upstream)
}
