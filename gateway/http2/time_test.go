package http2_test

import (
	"context"
	"errors"
	"io"
	"net"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	xhttp2 "golang.org/x/net/http2"

	"grapevine/gateway/exchange"
	"grapevine/gateway/http1"
	"grapevine/gateway/http2"
)

// inMemory connects a client to s in memory, and calls f with this client. The test uses the fake time of
// testing/synctest.
func inMemory(t *testing.T, s *http2.Server, f func(c *client)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		near, far := net.Pipe()
		done := make(chan struct{})
		go func() {
			defer close(done)
			s.ServeConn(far, nil, netip.AddrPort{})
		}()
		f(begin(t, near))
		near.Close()
		<-done
		time.Sleep(time.Minute) // so that the goroutines of f end before the test ends
	})
}

// elapsed returns how long f took. It rounds down to seconds, because the server's timeouts may expire slightly
// late.
func elapsed(f func()) time.Duration {
	start := time.Now()
	f()
	return time.Since(start).Truncate(time.Second)
}

func limits() http1.Limits {
	return http1.Limits{HeadTimeout: 10 * time.Second, BodyTimeout: 20 * time.Second, WriteTimeout: 30 * time.Second}
}

func newServer(handler exchange.HandlerFunc) *http2.Server {
	return &http2.Server{Handler: handler, Limits: limits, KeepAlive: func() time.Duration { return time.Minute }}
}

func TestIdleTimeout(t *testing.T) {
	inMemory(t, newServer(echo), func(c *client) {
		time.Sleep(50 * time.Second)
		c.request(1, true, get...)
		c.expect("1: 200", `1: "GET /\n" end`)
		if after := elapsed(func() { c.expect("goaway 1: NO_ERROR", "end") }); after != time.Minute {
			t.Error("closed after", after)
		}
	})
}

func TestHeadTimeout(t *testing.T) {
	for name, part := range map[string]string{
		"part of a frame head":   "\x00\x00",
		"part of a head":         frame(1, 5, 1, "\x82\x86")[:10],
		"head without its end":   frame(1, 1, 1, "\x82\x86"),
		"small parts after that": frame(1, 1, 1, "\x82\x86"),
	} {
		inMemory(t, newServer(echo), func(c *client) {
			c.raw(part)
			if strings.HasPrefix(name, "small") {
				go func() {
					for range 5 {
						time.Sleep(3 * time.Second)
						_, _ = io.WriteString(c.conn, frame(9, 0, 1, "\x82"))
					}
				}()
			}
			if after := elapsed(func() { c.expect("goaway 0: NO_ERROR", "end") }); after != 10*time.Second {
				t.Errorf("%s: closed after %v", name, after)
			}
		})
	}
}

func TestBodyTimeout(t *testing.T) {
	inMemory(t, newServer(func(x *exchange.Exchange) {
		_, err := io.ReadAll(x.Request.Body)
		if !errors.Is(err, exchange.ErrTimeout) {
			t.Error(err)
		}
		text(x, "late")
	}), func(c *client) {
		c.request(1, false, with(get, ":method: POST")...)
		for range 3 {
			time.Sleep(19 * time.Second)
			c.must(c.framer.WriteData(1, false, []byte("abc")))
		}
		if after := elapsed(func() { c.expect("1: 200") }); after != 20*time.Second {
			t.Error("timed out after", after)
		}
		c.expect(`1: "late" end`, "1: NO_ERROR")
	})
}

// If a client accepts only a few bytes at a time, the server resets the stream after the write timeout.
func TestSlowReader(t *testing.T) {
	var finished hook
	inMemory(t, newServer(func(x *exchange.Exchange) {
		x.OnFinish(finished)
		stream(x, readerFunc(func(p []byte) (int, error) { clear(p); return len(p), nil }))
	}), func(c *client) {
		finished = make(hook, 1)
		c.must(c.framer.WriteSettings(xhttp2.Setting{ID: xhttp2.SettingInitialWindowSize, Val: 0}))
		c.request(1, true, get...)
		c.expect("1: 200")
		reset := elapsed(func() {
			go func() {
				time.Sleep(time.Millisecond) // a round of the sweeper between two waits would count for neither
				for range 10 {
					time.Sleep(4 * time.Second)
					_ = c.framer.WriteWindowUpdate(1, 1)
				}
			}()
			for got := c.next(); got != "1: INTERNAL_ERROR"; got = c.next() {
				if got != `1: "\x00"` {
					c.Fatal(got)
				}
			}
		})
		if reset != 30*time.Second {
			t.Error("reset after", reset)
		}
		if err := <-finished; err == nil {
			t.Error("finished without an error")
		}
		time.Sleep(20 * time.Second) // so that the goroutine above ends before the test ends
	})
}

// The server disconnects a client that doesn't read from its connection, even if the flow-control windows are
// open.
func TestStalledConnection(t *testing.T) {
	var finished hook
	inMemory(t, newServer(func(x *exchange.Exchange) {
		x.OnFinish(finished)
		text(x, "a")
	}), func(c *client) {
		finished = make(hook, 1)
		c.request(1, true, get...)
		if after := elapsed(func() { <-finished }); after != 30*time.Second && after != 0 {
			t.Error("finished after", after)
		}
		time.Sleep(31 * time.Second)
		c.expect("end")
	})
}

func TestShutdown(t *testing.T) {
	s := newServer(func(x *exchange.Exchange) {
		if string(x.Request.Target) == "/slow" {
			time.Sleep(10 * time.Second)
		}
		text(x, "a")
	})
	inMemory(t, s, func(c *client) {
		c.request(1, true, with(get, ":path: /slow")...)
		synctest.Wait()
		down := make(chan error, 1)
		go func() { down <- s.Shutdown(context.Background()) }()
		c.expect("goaway 2147483647: NO_ERROR", `ping "leaving."`)
		c.request(3, true, get...) // accepted, because a client can send this request before it receives the GOAWAY frame
		c.expect("3: 200", `3: "a" end`)
		c.must(c.framer.WritePing(true, [8]byte([]byte("leaving."))))
		c.expect("goaway 3: NO_ERROR")
		c.request(5, true, get...) // ignored, because the last GOAWAY frame allows only streams up to 3
		c.expect("1: 200", `1: "a" end`, "end")
		if err := <-down; err != nil {
			t.Error(err)
		}
	})
}

// Shutdown sends a PING frame to each client. If a client doesn't reply, Shutdown continues after a second. It
// returns when its context ends.
func TestShutdownOfBusyClient(t *testing.T) {
	s := newServer(func(x *exchange.Exchange) {
		<-x.Context().Done()
	})
	inMemory(t, s, func(c *client) {
		c.request(1, true, get...)
		synctest.Wait()
		down := make(chan error, 1)
		go func() {
			ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
			defer cancel()
			down <- s.Shutdown(ctx)
		}()
		c.expect("goaway 2147483647: NO_ERROR", `ping "leaving."`, "goaway 1: NO_ERROR")
		if err := <-down; !errors.Is(err, context.DeadlineExceeded) {
			t.Error(err)
		}
		s.Close()
		c.expect("end")
	})
}

func TestCloseIdle(t *testing.T) {
	s := newServer(echo)
	inMemory(t, s, func(c *client) {
		c.request(1, true, get...)
		c.expect("1: 200", `1: "GET /\n" end`)
		closed := make(chan int, 1)
		go func() { closed <- s.CloseIdle() }()
		c.expect("goaway 1: NO_ERROR", "end")
		if n := <-closed; n != 1 {
			t.Errorf("closed %d connections", n)
		}
	})
}

func TestAbort(t *testing.T) {
	owner := new(int)
	s := newServer(func(x *exchange.Exchange) {
		if string(x.Request.Target) == "/held" {
			x.Hold(owner)
		}
		<-x.Context().Done()
		if !x.Aborted() {
			return
		}
		x.Fail(exchange.Problem{Status: 503, Code: "recalled"})
	})
	inMemory(t, s, func(c *client) {
		c.request(1, true, get...)
		c.request(3, true, with(get, ":path: /held")...)
		synctest.Wait()
		if n := s.Abort(func(by any, _ netip.Addr) bool { return by == owner }); n != 1 {
			t.Errorf("recalled %d exchanges", n)
		}
		c.expect("3: 503")
	})
}

// A client that sends requests but reads no responses can't fill the server's memory.
func TestRequestsWithoutReading(t *testing.T) {
	handled := 0
	s := newServer(func(x *exchange.Exchange) {
		handled++ // needs no lock, because the test waits for each handler before it sends the next request
		text(x, strings.Repeat("a", 1000))
	})
	inMemory(t, s, func(c *client) {
		for id := uint32(1); id < 6_000; id += 2 {
			if _, err := io.WriteString(c.conn, frame(1, 5, id, "\x82\x86\x84\x01\x01a")); err != nil {
				break
			}
			synctest.Wait()
		}
		// The output buffer has space for about 100 responses, and 250 streams can wait for space.
		if handled < 100 || handled > 1000 {
			t.Errorf("%d requests were handled", handled)
		}
	})
}

// A connection that is accepted during Shutdown is closed after its first requests.
func TestServeDuringShutdown(t *testing.T) {
	s := newServer(echo)
	if err := s.Shutdown(context.Background()); err != nil {
		t.Fatal(err)
	}
	inMemory(t, s, func(c *client) {
		c.request(1, true, get...)
		for got := c.next(); got != "end"; got = c.next() {
			if strings.HasPrefix(got, "goaway 0") {
				t.Error(got, "although the client couldn't know it")
			}
		}
	})
}

// A response can be complete before the request's body has arrived. If the rest of the body is short, the client
// has 5 seconds to send it, because some clients would lose the response if their stream was reset. Otherwise,
// the server resets the stream at once.
func TestEarlyResponse(t *testing.T) {
	inMemory(t, newServer(func(x *exchange.Exchange) { text(x, "a") }), func(c *client) {
		post := with(get, ":method: POST", "content-length: 10")
		c.request(1, false, post...)
		c.expect("1: 200", `1: "a" end`)
		c.must(c.framer.WriteData(1, true, make([]byte, 10)))
		c.request(3, false, post...)
		c.expect("3: 200", `3: "a" end`)
		if after := elapsed(func() { c.expect("3: NO_ERROR") }); after != 5*time.Second {
			t.Error("told to stop after", after)
		}
		c.must(c.framer.WriteData(3, false, []byte("late")))
		c.request(5, false, with(post, "content-length: 1000000")...)
		c.expect("5: 200", `5: "a" end`, "5: NO_ERROR")
		c.request(7, false, with(get, ":method: POST")...)
		c.expect("7: 200", `7: "a" end`, "7: NO_ERROR")
	})
}

// curl 7.88 loses a response if the stream is reset before it has stopped its upload.
func TestRefusedUploadIsNotResetAtOnce(t *testing.T) {
	for field, want := range map[string]time.Duration{
		"content-length: 8000000": 5 * time.Second, "x-length: unknown": 5 * time.Second, "expect: 100-continue": 5 * time.Second,
		"content-length: 100000000": 0,
	} {
		inMemory(t, newServer(func(x *exchange.Exchange) { text(x, "a"); x.Response.Status = 413 }), func(c *client) {
			c.request(1, false, with(get, ":method: POST", field)...)
			if after := elapsed(func() { c.expect("1: 413", `1: "a" end`, "1: NO_ERROR") }); after != want {
				t.Errorf("%s: told to stop after %v, want %v", field, after, want)
			}
		})
	}
}

// If a request is canceled before its handler starts, its data must not reduce the connection's flow-control
// window permanently.
func TestWindowOfCanceledRequests(t *testing.T) {
	inMemory(t, newServer(echo), func(c *client) {
		id := uint32(1)
		for range 100 {
			c.raw(frame(1, 4, id, "\x83\x86\x84\x01\x01a") + frame(0, 0, id, strings.Repeat("a", 10<<10)) + frame(3, 0, id, "\x00\x00\x00\x08"))
			synctest.Wait()
			id += 2
		}
		c.request(id, true, get...)
		c.expect(itoa(int(id)) + ": 200")
	})
}
