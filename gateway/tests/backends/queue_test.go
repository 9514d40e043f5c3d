package backends_test

import (
	"fmt"
	"net"
	"net/http"
	"testing"
	"time"

	"grapevine/gateway/gatewaytest"
	"grapevine/kv"
)

const queueWaiting = `grapevine_queue_waiting{cluster="c"}`

// slowBackends are backends whose requests end when the test says so.
type slowBackends struct {
	t       *testing.T
	arrived chan slowRequest
}

type slowRequest struct {
	what string // the name of the backend, and the target
	end  chan int
}

func newSlowBackends(t *testing.T) *slowBackends {
	return &slowBackends{t, make(chan slowRequest, 100)}
}

func (s *slowBackends) start(name string) string {
	return gatewaytest.Serve(s.t, func(w http.ResponseWriter, r *http.Request) {
		request := slowRequest{name + r.RequestURI, make(chan int, 1)}
		s.arrived <- request
		select {
		case status := <-request.end:
			w.Header().Set("Cache-Control", "max-age=600")
			w.WriteHeader(status)
		case <-r.Context().Done():
		}
	})
}

// next checks the next request that reaches a backend, and returns the channel for its status.
func (s *slowBackends) next(want string) chan<- int {
	s.t.Helper()
	select {
	case r := <-s.arrived:
		if r.what != want {
			s.t.Fatalf("the next request is %s, want %s", r.what, want)
		}
		return r.end
	case <-time.After(gatewaytest.WaitTimeout):
		s.t.Fatalf("%s has not arrived", want)
		return nil
	}
}

// startQueue starts a gateway with the cluster c. route contains further fields of its route.
func startQueue(t *testing.T, cluster, route string) *gatewaytest.Fixture {
	f := gatewaytest.Start(t, "")
	ops := []kv.Op{kv.Put("gateway/clusters/c", []byte(cluster)), kv.Put("gateway/routes/r", []byte(`{"path":"/{**rest}","cluster":"c"`+route+`}`))}
	gatewaytest.MustSucceed(t, f.Check(ops...))
	f.Txn(ops...)
	return f
}

func wantStatuses(t *testing.T, status int, requests ...func() gatewaytest.Answer) {
	t.Helper()
	for i, end := range requests {
		if got := end().StatusCode; got != status {
			t.Errorf("request %d got %d, want %d", i+1, got, status)
		}
	}
}

func TestQueueServesInOrder(t *testing.T) {
	t.Parallel()
	for _, limit := range []string{"maxConnections", "maxConcurrent"} {
		t.Run(limit, func(t *testing.T) {
			s := newSlowBackends(t)
			cluster := fmt.Sprintf(`{"destinations":{"a":%q},%q:1,"queue":{"size":3}`, s.start("a"), limit)
			f := startQueue(t, cluster+"}", "")
			first := f.Begin("/1")
			end := s.next("a/1")
			second := f.Begin("/2")
			f.AwaitMetric(t, queueWaiting, 1)
			leaving, err := net.Dial("tcp", f.Address)
			gatewaytest.MustSucceed(t, err)
			fmt.Fprint(leaving, "GET /leaves HTTP/1.1\r\nHost: x\r\n\r\n")
			f.AwaitMetric(t, queueWaiting, 2)
			f.Put("gateway/clusters/c", cluster+`,"description":"changed"}`)
			third := f.Begin("/3")
			f.AwaitMetric(t, queueWaiting, 3)
			refused := f.Get("/4")
			refused.WantProblem(t, 503, "queue_full")
			if refused.Header.Get("Retry-After") == "" {
				t.Error("503 without Retry-After")
			}
			leaving.Close()
			f.AwaitMetric(t, queueWaiting, 2)
			end <- 200
			s.next("a/2") <- 200
			s.next("a/3") <- 200
			wantStatuses(t, 200, first, second, third)
			f.WantMetric(`grapevine_queue_rejected_total{cluster="c",reason="canceled"}`, 1)
		})
	}
}

func TestQueueTimeoutIsNoFailureOfTheBackend(t *testing.T) {
	t.Parallel()
	s := newSlowBackends(t)
	cluster := gatewaytest.ClusterWithBreaker("", s.start("a"))
	f := startQueue(t, `{"maxConnections":1,"queue":{"timeout":"1ms"},`+cluster[1:], "")
	first := f.Begin("/1")
	end := s.next("a/1")
	for range 10 {
		f.Get("/late").WantProblem(t, 503, "queue_timeout")
	}
	end <- 200
	wantStatuses(t, 200, first)
	if b := f.Gateway.Table().Clusters()[0].Breaker; b.State != "closed" || b.Failures != 0 {
		t.Errorf("the breaker is %+v", b)
	}
}

// A request that waits takes a destination that appears, and never one that is draining by then.
func TestQueueFollowsTheDestinations(t *testing.T) {
	t.Parallel()
	s := newSlowBackends(t)
	a, b := s.start("a"), s.start("b")
	const cluster = `{"destinations":{"a":{"address":%q%s}%s},"maxConnections":1,"queue":{}}`
	f := startQueue(t, fmt.Sprintf(cluster, a, "", ""), "")
	first := f.Begin("/1")
	endFirst := s.next("a/1")
	second := f.Begin("/2")
	f.AwaitMetric(t, queueWaiting, 1)
	third := f.Begin("/3")
	f.AwaitMetric(t, queueWaiting, 2)
	f.Put("gateway/clusters/c", fmt.Sprintf(cluster, a, `,"status":"draining"`, fmt.Sprintf(`,"b":%q`, b)))
	endSecond := s.next("b/2")
	endFirst <- 200
	wantStatuses(t, 200, first)
	// The third request may get the place at a before it notices the change. It then returns the place, and waits again.
	f.AwaitMetric(t, queueWaiting, 1)
	endSecond <- 200
	s.next("b/3") <- 200
	wantStatuses(t, 200, second, third)
}

func TestQueueKeepsThePositionOfARetry(t *testing.T) {
	t.Parallel()
	s := newSlowBackends(t)
	f := startQueue(t, fmt.Sprintf(`{"destinations":{"a":%q},"maxConnections":1,"queue":{}}`, s.start("a")), `,"retry":{"attempts":1,"on":["502"]}`)
	first := f.Begin("/1")
	end := s.next("a/1")
	second := f.Begin("/2")
	f.AwaitMetric(t, queueWaiting, 1)
	third := f.Begin("/3")
	f.AwaitMetric(t, queueWaiting, 2)
	end <- 502
	end = s.next("a/2") // the failed attempt has given up its place
	f.AwaitMetric(t, queueWaiting, 2)
	end <- 200
	s.next("a/1") <- 200
	s.next("a/3") <- 200
	wantStatuses(t, 200, first, second, third)
}

func TestQueueKeepsAffinity(t *testing.T) {
	t.Parallel()
	s := newSlowBackends(t)
	f := startQueue(t, fmt.Sprintf(`{"destinations":{"a":%q,"b":%q},"maxConnections":1,"queue":{},"affinity":{"cookie":"to"}}`, s.start("a"), s.start("b")), "")
	first := f.Begin("/1")
	r := <-s.arrived
	r.end <- 200
	own, cookie := r.what[:1], "Cookie: "+first().Cookies()[0].String()
	second := f.Begin("/2", cookie)
	end := s.next(own + "/2")
	third := f.Begin("/3", cookie)
	f.AwaitMetric(t, queueWaiting, 1)
	other := f.Begin("/4")
	s.next(map[string]string{"a": "b", "b": "a"}[own] + "/4") <- 200
	end <- 200
	s.next(own + "/3") <- 200
	wantStatuses(t, 200, second, third, other)
}

func TestCacheHitsDontWaitInTheQueue(t *testing.T) {
	t.Parallel()
	s := newSlowBackends(t)
	f := startQueue(t, fmt.Sprintf(`{"destinations":{"a":%q},"maxConnections":1,"queue":{}}`, s.start("a")), `,"cache":{}`)
	stored := f.Begin("/stored")
	s.next("a/stored") <- 200
	wantStatuses(t, 200, stored)
	first := f.Begin("/1")
	end := s.next("a/1")
	second := f.Begin("/2")
	f.AwaitMetric(t, queueWaiting, 1)
	f.WantStatus("/stored", 200)
	end <- 200
	s.next("a/2") <- 200
	wantStatuses(t, 200, first, second)
}

// As without a queue, a stream counts for maxConnections, but not for maxConcurrent.
func TestQueueCountsStreamsLikeTheLimits(t *testing.T) {
	t.Parallel()
	for limit, want := range map[string]int{"maxConnections": 503, "maxConcurrent": 200} {
		address, _ := gatewaytest.StreamBackend(t)
		f := startQueue(t, fmt.Sprintf(`{"destinations":{"a":%q},%q:1,"queue":{"timeout":"1ms"}}`, address, limit), "")
		stream, _ := f.OpenStream("Accept: text/event-stream")
		if got := f.Get("/").StatusCode; got != want {
			t.Errorf("%s: a request beside a stream got %d, want %d", limit, got, want)
		}
		stream.Close()
	}
}
