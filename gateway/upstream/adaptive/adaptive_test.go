package adaptive_test

import (
	"container/heap"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/gateway/spec"
	"grapevine/gateway/upstream/adaptive"
	"grapevine/internal/testing/testutil"
)

const ms = time.Millisecond

// phase is a period of constant conditions. The backend has a number of workers and a queue.
type phase struct {
	lasts time.Duration
	// load is the rate of requests, relative to the backend's capacity. clients, if set, each send one at a time instead.
	load    float64
	clients int
	// Requests take fast, or slow with the probability slowShare.
	fast, slow time.Duration
	slowShare  float64
	// failing is the share of requests that fail after failAfter, without using a worker.
	failing   float64
	failAfter time.Duration
	// unqueued is the share of requests that bypass the queue.
	unqueued float64
	want     func(*testing.T, result)
}

func (p phase) mean() time.Duration {
	return time.Duration(float64(p.fast)*(1-p.slowShare) + float64(p.slow)*p.slowShare)
}

type result struct {
	goodput, p99 float64 // relative to the capacity, and to the p99 without load
	rejected     int
}

func copes(t *testing.T, r result) {
	t.Helper()
	if r.goodput <= 0.9 || r.p99 >= 3 {
		t.Errorf("%+v; want a goodput above 0.9 and a p99 below 3", r)
	}
}

// staysBounded is for a load so near the capacity that a node may lift its limit, and has to notice the queue again.
func staysBounded(t *testing.T, r result) {
	t.Helper()
	if r.goodput <= 0.9 || r.p99 >= 5 {
		t.Errorf("%+v; want a goodput above 0.9 and a p99 below 5", r)
	}
}

func rejectsNothing(t *testing.T, r result) {
	t.Helper()
	if r.rejected > 0 {
		t.Errorf("%+v; want no rejections", r)
	}
}

func TestLimiter(t *testing.T) {
	plain, slower, mixed := phase{fast: 20 * ms}, phase{fast: 80 * ms}, phase{fast: 5 * ms, slow: 200 * ms, slowShare: 0.1}
	at := func(p phase, load float64, seconds time.Duration, want func(*testing.T, result)) phase {
		p.load, p.lasts, p.want = load, seconds*time.Second, want
		return p
	}
	clients := func(n int, seconds time.Duration, want func(*testing.T, result)) phase {
		return phase{fast: 20 * ms, clients: n, lasts: seconds * time.Second, want: want}
	}
	failing := func(after time.Duration) phase { return phase{fast: 20 * ms, failing: 0.2, failAfter: after} }
	for name, c := range map[string]struct {
		workers int
		phases  []phase
	}{
		"overload":              {32, []phase{at(plain, 0.5, 5, rejectsNothing), at(plain, 3, 2, nil), at(plain, 3, 30, copes), at(plain, 0.5, 3, nil), at(plain, 0.7, 10, rejectsNothing)}},
		"overload at the start": {32, []phase{at(plain, 3, 5, nil), at(plain, 3, 20, copes)}},
		"slight overload":       {32, []phase{at(plain, 0.5, 5, nil), at(plain, 1.05, 10, nil), at(plain, 1.05, 20, staysBounded)}},
		"fixed clients":         {32, []phase{clients(8, 5, rejectsNothing), clients(200, 5, nil), clients(200, 20, copes)}},
		"only fixed clients":    {32, []phase{clients(200, 10, nil), clients(200, 20, copes)}},
		"an unfair queue":       {32, []phase{clients(8, 5, nil), {fast: 20 * ms, clients: 200, unqueued: 0.2, lasts: 5 * time.Second}, clients(200, 10, copes)}},
		"slower for good":       {32, []phase{at(plain, 0.5, 5, nil), at(plain, 3, 5, nil), at(slower, 3, 20, nil), at(slower, 3, 30, copes)}},
		"faster for good":       {32, []phase{at(slower, 0.5, 5, nil), at(slower, 3, 5, nil), at(plain, 3, 30, nil), at(plain, 3, 20, copes)}},
		"mixed paths":           {64, []phase{at(mixed, 0.5, 20, rejectsNothing), at(mixed, 3, 5, nil), at(mixed, 3, 30, copes)}},
		"failures":              {32, []phase{at(failing(ms), 0.5, 5, rejectsNothing), at(failing(time.Second), 0.5, 5, rejectsNothing), at(failing(ms), 3, 3, nil), at(failing(ms), 3, 20, copes)}},
		"light load":            {500, []phase{at(plain, 0.002, 60, rejectsNothing), at(plain, 0.5, 3, rejectsNothing)}},
		"light and mixed":       {500, []phase{at(mixed, 0.1, 30, rejectsNothing), at(phase{fast: ms, slow: time.Second, slowShare: 0.02}, 0.05, 60, rejectsNothing)}},
		"light and slower":      {500, []phase{at(plain, 0.05, 5, rejectsNothing), at(slower, 0.2, 30, rejectsNothing)}},
	} {
		for _, nodes := range []int{1, 3, 5} {
			if nodes != 3 && testutil.Short() {
				continue
			}
			t.Run(fmt.Sprintf("%s/%d nodes", name, nodes), func(t *testing.T) {
				s := newSimulation(nodes, c.workers)
				for _, p := range c.phases {
					if r := s.run(p); p.want != nil {
						p.want(t, r)
					}
				}
			})
		}
	}
}

// This is the simplest case again, with a goroutine for each request.
func TestConcurrentRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const workers, work, lasts = 8, 50 * ms, 8 * time.Second
		l, busy := adaptive.New(adaptive.NewPolicy(&spec.AdaptiveConcurrency{})), make(chan struct{}, workers)
		var requests sync.WaitGroup
		var good atomic.Int64
		for start := time.Now(); time.Since(start) < 2*lasts; time.Sleep(work / workers / 3) {
			began := time.Now()
			if !l.Enter(began) {
				continue
			}
			requests.Go(func() {
				busy <- struct{}{}
				time.Sleep(work)
				<-busy
				if l.Leave(time.Now(), time.Since(began)); began.Sub(start) >= lasts && time.Since(began) < 3*work {
					good.Add(1)
				}
			})
		}
		requests.Wait()
		if capacity := int64(workers * lasts / work); good.Load() <= capacity*9/10 {
			t.Errorf("%d requests succeeded in time; the capacity is %d", good.Load(), capacity)
		}
		time.Sleep(time.Minute)
		for i := range 1000 {
			if !l.Enter(time.Now()) {
				t.Fatalf("request %d of a later burst was rejected", i)
			}
		}
	})
}

// simulation runs events in one goroutine and with its own clock, so that its results are always the same.
type simulation struct {
	*rand.Rand
	nodes   []*adaptive.Limiter
	workers []time.Time // when each is free
	events  events
	now     time.Time

	phase     phase
	clients   int
	latencies []time.Duration
	rejected  int
}

func newSimulation(nodes, workers int) *simulation {
	s := &simulation{Rand: rand.New(rand.NewPCG(1, 2)), now: time.Unix(1e9, 0), workers: make([]time.Time, workers)}
	for range nodes {
		s.nodes = append(s.nodes, adaptive.New(adaptive.NewPolicy(&spec.AdaptiveConcurrency{})))
	}
	return s
}

func (s *simulation) run(p phase) result {
	s.phase, s.latencies, s.rejected = p, nil, 0
	end, capacity := s.now.Add(p.lasts), float64(len(s.workers))/p.mean().Seconds()
	var arrive, client func()
	arrive = func() {
		if s.now.Before(end) {
			s.request(func() {})
			s.after(time.Duration(s.ExpFloat64()/(p.load*capacity)*float64(time.Second)), arrive)
		}
	}
	client = func() { s.request(func() { s.after(time.Duration(s.IntN(int(2*ms))), client) }) }
	if p.load > 0 {
		arrive()
	}
	for ; s.clients < p.clients; s.clients++ {
		client()
	}
	for len(s.events) > 0 && s.events[0].at.Before(end) {
		e := heap.Pop(&s.events).(event)
		s.now = e.at
		e.do()
	}
	slices.Sort(s.latencies)
	return result{
		goodput: float64(len(s.latencies)) / p.lasts.Seconds() / capacity, rejected: s.rejected,
		p99: float64(s.latencies[len(s.latencies)*99/100]) / float64(max(p.fast, p.slow)),
	}
}

func (s *simulation) request(done func()) {
	node, p, now := s.nodes[s.IntN(len(s.nodes))], s.phase, s.now
	switch {
	case !node.Enter(now):
		s.rejected++
		s.after(10*ms, done)
		return
	case s.Float64() < p.failing:
		s.after(p.failAfter, func() { node.Leave(s.now, 0); done() })
		return
	}
	work := p.fast
	if s.Float64() < p.slowShare {
		work = p.slow
	}
	work = time.Duration(float64(work) * (0.9 + s.Float64()/5))
	free := s.workers[0]
	if free.Before(now) {
		free = now
	}
	free = free.Add(work)
	i, _ := slices.BinarySearchFunc(s.workers[1:], free, time.Time.Compare)
	copy(s.workers, s.workers[1:i+1])
	s.workers[i] = free
	latency := free.Sub(now)
	if p.unqueued > 0 && s.Float64() < p.unqueued {
		latency = work
	}
	s.after(latency, func() {
		node.Leave(s.now, latency)
		s.latencies = append(s.latencies, latency)
		done()
	})
}

func (s *simulation) after(d time.Duration, do func()) { heap.Push(&s.events, event{s.now.Add(d), do}) }

type event struct {
	at time.Time
	do func()
}

// events is a heap.
type events []event

func (e events) Len() int           { return len(e) }
func (e events) Less(i, j int) bool { return e[i].at.Before(e[j].at) }
func (e events) Swap(i, j int)      { e[i], e[j] = e[j], e[i] }
func (e *events) Push(x any)        { *e = append(*e, x.(event)) }

func (e *events) Pop() any {
	last := (*e)[len(*e)-1]
	*e = (*e)[:len(*e)-1]
	return last
}
