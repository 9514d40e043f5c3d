package http1_test

import (
	"context"
	"fmt"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/gateway/exchange"
	"grapevine/gateway/http1"
)

// hold starts n concurrent exchanges, so that each has its own connection.
func hold(t *testing.T, u *http1.Upstream, n int) []*exchange.Exchange {
	t.Helper()
	held := make([]*exchange.Exchange, n)
	for i := range held {
		held[i] = ask("GET", "/")
		if err := u.RoundTrip(held[i], wide); err != nil {
			t.Fatal(err)
		}
	}
	return held
}

func finish(held []*exchange.Exchange) {
	for _, x := range held {
		io.Copy(io.Discard, x.Response.Body)
		x.Finish(nil)
	}
}

// numbered responds with the number of its connection, in chunks. The connection is in use until the body is
// read.
func numbered(c *visit) {
	for c.request() != nil {
		c.say(fmt.Sprintf("HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n%x\r\n%d\r\n0\r\n\r\n", len(fmt.Sprint(c.n)), c.n))
	}
}

// The most recently used connection is taken first, so that the others can expire.
func TestPoolLastUsedFirst(t *testing.T) {
	u := newUpstream(t, serveRaw(t, numbered))
	held := hold(t, u, 3)
	for _, last := range []int{0, 2, 1} {
		io.Copy(io.Discard, held[last].Response.Body)
	}
	for _, want := range []string{"200 2", "200 2"} {
		expect(t, "next", outcome(u, ask("GET", "/"), wide), want)
	}
	held = append(held, hold(t, u, 1)...)
	expect(t, "while 2 is in use", outcome(u, ask("GET", "/"), wide), "200 3")
	finish(held)
}

// A heavy load keeps all its connections. Soon after it has ended, only KeptIdle stay.
func TestPoolFollowsTheRecentLoad(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		u, visits := pipeUpstream(t, numbered)
		const many = http1.KeptIdle + 20
		held := hold(t, u, many)
		finish(held[:many/2])
		u.Spread()
		finish(held[many/2:])
		for range 3 {
			pass(4 * time.Second)
			finish(hold(t, u, many))
		}
		if n := visits.Load(); n != many {
			t.Errorf("%d connections were opened, want %d", n, many)
		}
		pass(6 * time.Second)
		synctest.Wait()
		if all, idle := u.Links(); all != http1.KeptIdle || idle != all {
			t.Errorf("%d connections, %d idle; want %d idle", all, idle, http1.KeptIdle)
		}
		if open := u.Drain(func(net.Addr) bool { return false }); open != 0 {
			t.Errorf("%d connections are open after a drain", open)
		}
	})
}

func TestDrainClosesAConnectionThatWasInUse(t *testing.T) {
	u := newUpstream(t, serveRaw(t, numbered))
	held := hold(t, u, 1)
	if open := u.Drain(func(net.Addr) bool { return false }); open != 1 {
		t.Errorf("%d connections are open during the request, want 1", open)
	}
	finish(held)
	if all, _ := u.Links(); all != 0 {
		t.Errorf("%d connections are open after the request, want none", all)
	}
	expect(t, "the next request", outcome(u, ask("GET", "/"), wide), "200 2")
}

func TestPoolIdleConnectionsEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var open atomic.Int32
		u, visits := pipeUpstream(t, func(c *visit) {
			open.Add(1)
			answers(helloOK)(c)
			open.Add(-1)
		})
		for range 2 {
			expect(t, "answer", outcome(u, ask("GET", "/"), wide), "200 hello")
			pass(29 * time.Second)
			synctest.Wait()
			if n := open.Load(); n != 1 {
				t.Errorf("%d connections after 29 s", n)
			}
		}
		pass(2 * time.Second)
		synctest.Wait()
		if n := open.Load(); n != 0 {
			t.Errorf("%d connections after 31 s", n)
		}
		expect(t, "answer", outcome(u, ask("GET", "/"), wide), "200 hello")
		if n := visits.Load(); n != 2 {
			t.Errorf("%d connections were opened", n)
		}
	})
}

// If there are several connections, those in use are kept.
func TestPoolOldestIdleConnectionsEndFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		u, _ := pipeUpstream(t, numbered)
		finish(hold(t, u, 3))
		for range 4 {
			pass(10 * time.Second)
			expect(t, "answer", outcome(u, ask("GET", "/"), wide), "200 3")
		}
		synctest.Wait()
		if all, idle := u.Links(); all != 1 || idle != 1 {
			t.Errorf("%d connections, %d idle; want 1", all, idle)
		}
	})
}

// Close immediately closes idle connections, and the others when they are no longer used. The sweeper ends with
// the last connection.
func TestPoolCloseUpstream(t *testing.T) {
	u := newUpstream(t, serveRaw(t, numbered))
	held := hold(t, u, 3)
	finish(held[:1])
	u.Close()
	if all, idle := u.Links(); all != 2 || idle != 0 {
		t.Errorf("%d connections, %d idle; want the 2 in use", all, idle)
	}
	finish(held[1:])
	expect(t, "after Close", outcome(u, ask("GET", "/"), wide), "200 4")
	if all, _ := u.Links(); all != 0 {
		t.Errorf("%d connections are left", all)
	}
}

// Concurrent exchanges get their own responses.
func TestPoolConcurrentExchanges(t *testing.T) {
	d := serveRaw(t, func(c *visit) {
		for r := c.request(); r != nil; r = c.request() {
			body, _ := io.ReadAll(r.Body)
			c.say(fmt.Sprintf("HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n%s%s", len(r.URL.Path)+len(body), r.URL.Path, body))
		}
	})
	u := newUpstream(t, d)
	var all sync.WaitGroup
	for i := range 16 {
		all.Go(func() {
			for j := range 50 {
				target := fmt.Sprintf("/%d/%d", i, j)
				x, want := ask("POST", target), "200 "+target
				switch j % 3 {
				case 1:
					withBody(x, memory("abc"), 3)
					want += "abc"
				case 2:
					withBody(x, &streamed{memory("abcd")}, -1)
					want += "abcd"
				}
				ctx, cancel := context.WithCancel(context.Background())
				if got := outcome(u, withContext(ctx, x), wide); got != want {
					t.Errorf("%s: got %q, want %q", target, got, want)
				}
				cancel()
			}
		})
	}
	all.Wait()
	if n := d.visits.Load(); n > 24 { // a few are closed because a request ended late
		t.Errorf("%d connections for 16 concurrent exchanges", n)
	}
}

// streamed hides that its body is in memory.
type streamed struct{ r io.Reader }

func (b *streamed) Read(p []byte) (int, error) { return b.r.Read(p) }

// pipeUpstream returns an upstream to serve that uses pipes, so that it works in a bubble.
func pipeUpstream(t *testing.T, serve func(c *visit)) (*http1.Upstream, *atomic.Int32) {
	t.Helper()
	visits := new(atomic.Int32)
	u := http1.NewUpstream(nowhere, http1.UpstreamOptions{Dial: func(context.Context, string, string) (net.Conn, error) {
		ours, theirs := net.Pipe()
		go func() {
			defer theirs.Close()
			serve(newVisit(theirs, int(visits.Add(1))))
		}()
		return tcpLikePipe{ours}, nil
	}})
	t.Cleanup(u.Close)
	return u, visits
}

// tcpLikePipe accepts a deadline after the other side has closed, as a TCP connection does. A pipe returns an error.
type tcpLikePipe struct{ net.Conn }

func (p tcpLikePipe) SetDeadline(at time.Time) error {
	_ = p.Conn.SetDeadline(at)
	return nil
}

// A request that can't be sent again never uses a connection that its destination may be about to close. A
// connection that was idle for a while is replaced by a new one.
func TestPoolOldConnectionsAreForRequestsThatCanBeRepeated(t *testing.T) {
	withBytes := func(method string) func() *exchange.Exchange {
		return func() *exchange.Exchange { return withBody(ask(method, "/"), memory("abc"), 3) }
	}
	plain := func(method string) func() *exchange.Exchange {
		return func() *exchange.Exchange { return ask(method, "/") }
	}
	for _, row := range []struct {
		name   string
		x      func() *exchange.Exchange
		idle   time.Duration
		visits int32
	}{
		{"GET", plain("GET"), 20 * time.Second, 1},
		{"PUT without a body", plain("PUT"), 20 * time.Second, 1},
		{"PUT", withBytes("PUT"), time.Second, 2},
		{"POST", withBytes("POST"), time.Second, 2},
		{"POST without a body", plain("POST"), 500 * time.Millisecond, 2},
		{"PATCH", withBytes("PATCH"), time.Second, 2},
		{"an unknown method", plain("APPROVE"), time.Second, 2},
		{"POST at once", withBytes("POST"), 100 * time.Millisecond, 1},
	} {
		synctest.Test(t, func(t *testing.T) {
			u, visits := pipeUpstream(t, answers(helloOK))
			expect(t, "first", outcome(u, ask("GET", "/"), wide), "200 hello")
			pass(row.idle)
			expect(t, row.name, outcome(u, row.x(), wide), "200 hello")
			if n := visits.Load(); n != row.visits {
				t.Errorf("%s after %v: %d connections, want %d", row.name, row.idle, n, row.visits)
			}
			if all, idle := u.Links(); all != 1 || idle != 1 {
				t.Errorf("%s: %d connections are left, %d idle; want 1", row.name, all, idle)
			}
		})
	}
}

// If a destination announces how long it keeps a connection, the gateway closes it first.
func TestPoolHonoursKeepAlive(t *testing.T) {
	for _, row := range []struct {
		said   string
		idle   time.Duration // an idle time after which the connection is used again
		longer time.Duration // an idle time after which it is not
	}{
		{"Keep-Alive: timeout=5, max=100", 3500 * time.Millisecond, 4500 * time.Millisecond},
		{"keep-alive: max=100,TIMEOUT=2", 700 * time.Millisecond, 1500 * time.Millisecond},
		{"Keep-Alive: timeout=1", 200 * time.Millisecond, 800 * time.Millisecond},
		{"Keep-Alive: timeout=0", 0, time.Millisecond},
		{"Keep-Alive: timeout=3600", 29 * time.Second, 31 * time.Second},
		{"Keep-Alive: timeout=soon", 29 * time.Second, 31 * time.Second},
		{"Keep-Alive: timeout=", 29 * time.Second, 31 * time.Second},
	} {
		synctest.Test(t, func(t *testing.T) {
			u, _ := pipeUpstream(t, answers("HTTP/1.1 200 OK\r\n"+row.said+"\r\nContent-Length: 5\r\n\r\nhello"))
			expect(t, "answer", outcome(u, ask("GET", "/"), wide), "200 hello")
			if pass(row.idle); row.idle > 0 {
				if all, _ := u.Links(); all != 1 {
					t.Errorf("%s: %d connections after %v", row.said, all, row.idle)
				}
			}
			pass(row.longer - row.idle)
			synctest.Wait()
			if all, _ := u.Links(); all != 0 {
				t.Errorf("%s: %d connections after %v", row.said, all, row.longer)
			}
		})
	}
}
