package cache_test

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"

	"grapevine/gateway/exchange"
	"grapevine/gateway/httpcache/purge"
)

// waitingContext reports when its exchange begins to wait for a fetch, which is the first call of Done.
type waitingContext struct {
	context.Context
	waits func()
}

func (waitingContext) WillBlock() {}

func (c waitingContext) Done() <-chan struct{} {
	c.waits()
	return c.Context.Done()
}

// waiter is a request without a connection.
type waiter struct {
	x      *exchange.Exchange
	leave  context.CancelFunc
	headed chan struct{}
}

// begin returns when the request waits for the backend, or has a response.
func (s *cachedSite) begin(target string, fields ...string) *waiter {
	ctx, cancel := context.WithCancel(context.Background())
	w, waiting := &waiter{new(exchange.Exchange), cancel, make(chan struct{})}, make(chan struct{})
	waits := sync.OnceFunc(func() { close(waiting) })
	w.x.Reset(waitingContext{ctx, waits})
	w.x.Request = exchange.Request{Method: "GET", Target: []byte(target), Authority: []byte("gateway.test"), Protocol: "1.1", Scheme: "http"}
	for _, field := range fields {
		name, value, _ := strings.Cut(field, ": ")
		w.x.Request.Fields.Add(name, []byte(value))
	}
	go func() {
		s.Gateway.Serve(w.x)
		close(w.headed)
		waits()
	}()
	<-waiting
	s.T.Cleanup(w.finish)
	return w
}

func (w *waiter) finish() {
	w.leave()
	<-w.headed
	w.x.Finish(nil)
}

// read returns up to n bytes of the body.
func (w *waiter) read(n int64) string {
	<-w.headed
	body, err := io.ReadAll(io.LimitReader(w.x.Response.Body, n))
	if err != nil {
		return err.Error()
	}
	return string(body)
}

// pause makes the backend wait before each response, until resume is called.
func (s *cachedSite) pause() (arrived <-chan struct{}, resume func()) {
	requests, resumed := make(chan struct{}, 2000), make(chan struct{})
	s.use(func(http.ResponseWriter, *http.Request) bool {
		requests <- struct{}{}
		<-resumed
		return true
	})
	resume = sync.OnceFunc(func() { close(resumed) })
	s.T.Cleanup(resume)
	return requests, resume
}

func TestCacheCollapsesMisses(t *testing.T) {
	s := startCached(t, `"cache":"on"`)
	next := make(chan struct{})
	s.use(func(w http.ResponseWriter, _ *http.Request) bool {
		for _, part := range []string{"first", "second"} {
			select {
			case <-next:
			case <-t.Context().Done():
			}
			io.WriteString(w, part)
			w.(http.Flusher).Flush()
		}
		return false
	})
	var all []*waiter
	for range 1000 {
		all = append(all, s.begin("/", fresh, "Set-Set-Cookie: a=b"))
	}
	all[0].finish() // the others don't depend on the client that has started the fetch
	next <- struct{}{}
	all = append(all[1:], s.begin("/"))
	for _, w := range all {
		if got, r := w.read(5), &w.x.Response; got != "first" || r.Fields.Has("Set-Cookie") || string(r.Fields.Get("Cache-Status")) != "grapevine; fwd=miss; collapsed" {
			t.Fatalf("while the backend still sends: got %q with %q", got, r.Fields)
		}
	}
	next <- struct{}{}
	for _, w := range all {
		if got := w.read(100); got != "second" {
			t.Fatalf("the rest: got %q", got)
		}
	}
	if s.want("firstsecond", "hit", "/"); s.requests.Load() != 1 {
		t.Errorf("the backend got %d requests, want 1", s.requests.Load())
	}
}

func TestCacheSharesNoPrivateResponse(t *testing.T) {
	for _, fields := range [][]string{{"Set-Cache-Control: private, max-age=60"}, {fresh, "Authorization: Bearer a"}, {"Set-Cache-Control: no-cache", `Set-ETag: "a"`}} {
		s := startCached(t, `"cache":"on"`)
		seen := map[string]bool{}
		for round := range 2 {
			arrived, resume := s.pause()
			var all []*waiter
			for range 5 {
				all = append(all, s.begin("/", fields...))
			}
			for range 5 * round { // in the second round, none waits for another
				<-arrived
			}
			resume()
			for _, w := range all {
				seen[w.read(10)] = true
			}
		}
		if len(seen) != 10 {
			t.Errorf("%q: 10 clients got the responses %v", fields, seen)
		}
	}
}

func TestCacheCollapsesEachVariant(t *testing.T) {
	s := startCached(t, `"cache":"on"`)
	_, resume := s.pause()
	var all []*waiter
	for i := range 30 {
		all = append(all, s.begin("/", fresh, "Set-Vary: Pad", fmt.Sprint("Pad: v", i%3)))
	}
	resume()
	for i, w := range all {
		if got := w.read(10); !strings.HasSuffix(got, fmt.Sprint("v", i%3)) {
			t.Errorf("client %d got %q", i, got)
		}
	}
	if n := s.requests.Load(); n != 3 {
		t.Errorf("the backend got %d requests, want 3", n)
	}
}

func TestCacheStoresNothingThatIsPurgedWhileFetched(t *testing.T) {
	for _, p := range []purge.Purge{{URL: "/a"}, {Prefix: "/"}, {Route: "r"}, {Tag: "news"}} {
		s := startCached(t, `"cache":"on"`)
		arrived, resume := s.pause()
		before := s.begin("/a", fresh, "Set-Cache-Tag: news")
		<-arrived
		s.Gateway.PurgeCache(p)
		after := s.begin("/a")
		resume()
		if old, now := before.read(10), after.read(10); old != "1" || now != "2" {
			t.Errorf("%v: the requests before and after it got %q and %q", p, old, now)
		}
		s.want("3", "miss", "/a")

		rest := make(chan struct{})
		s.use(func(w http.ResponseWriter, _ *http.Request) bool {
			w.(http.Flusher).Flush()
			<-rest
			fmt.Fprint(w, s.requests.Load())
			return false
		})
		s.Gateway.PurgeCache(purge.Purge{})
		during := s.begin("/a", fresh, "Set-Cache-Tag: news")
		<-during.headed
		s.Gateway.PurgeCache(p)
		close(rest)
		if got := during.read(10); got != "4" {
			t.Errorf("%v during the body: got %q", p, got)
		}
		s.want("5", "miss", "/a")
	}
}

func TestCacheRevalidatesInTheBackground(t *testing.T) {
	s := startCached(t, `"cache":{"staleWhileRevalidate":"1h"}`)
	s.want("1", "stored", "/", fresh, aged)
	arrived, resume := s.pause()
	for range 3 {
		s.want("1", "detail=stale-while-revalidate", "/", fresh)
	}
	<-arrived
	resume()
	for s.Get("/", fresh).Body == "1" {
	}
	s.want("2", "hit; ttl=3", "/")
}

func TestLargeResponsesStreamPastTheCache(t *testing.T) {
	large := strings.Repeat("0123456789", 30_000)
	for _, fields := range [][]string{{fresh}, {fresh, "Set-Content-Length: 300000"}} {
		s := startCached(t, `"cache":{"maxResponseBytes":"20KB"}`)
		resumed := make(chan struct{})
		s.use(func(w http.ResponseWriter, _ *http.Request) bool {
			<-resumed
			io.WriteString(w, large)
			return false
		})
		var readers sync.WaitGroup
		for i := range 4 {
			w := s.begin("/", fields...)
			readers.Go(func() {
				want := large[:len(large)>>i] // those that leave early don't stop the others
				if got := w.read(int64(len(want))); got != want {
					t.Errorf("%q: got %d bytes %.40q, want %d", fields, len(got), got, len(want))
				}
				w.finish()
			})
		}
		close(resumed)
		readers.Wait()
		s.want(large, "fwd=miss", "/", fields...)
		s.wantExplained("larger than cache.maxResponseBytes", "/")
	}
}

// loopContext fails the test if its exchange leaves an event loop.
type loopContext struct {
	context.Context
	t *testing.T
}

func (c loopContext) Done() <-chan struct{} {
	c.t.Error("the request has left its event loop")
	return nil
}

func TestCacheHitStaysInItsLoop(t *testing.T) {
	s := startCached(t, `"cache":"on"`)
	s.want("1", "stored", "/", fresh)
	x := new(exchange.Exchange)
	x.Reset(loopContext{t.Context(), t})
	x.Request = exchange.Request{Method: "GET", Target: []byte("/"), Authority: []byte("gateway.test"), Protocol: "1.1", Scheme: "http"}
	s.Gateway.Serve(x)
	defer x.Finish(nil)
	if body, ok := x.Response.Body.(interface{ Buffered() []byte }); !ok || string(body.Buffered()) != "1" {
		t.Errorf("got %+v, want a body in memory", x.Response)
	}
}
