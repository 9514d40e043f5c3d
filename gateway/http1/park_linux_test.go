//go:build !portable

package http1_test

import (
	"context"
	"fmt"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"

	"grapevine/gateway/exchange"
	"grapevine/gateway/http1"
)

func awaitCount(t *testing.T, what string, count func() int, want int) {
	t.Helper()
	for deadline := time.Now().Add(waitTimeout); count() != want; time.Sleep(time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("%d %s, want %d", count(), what, want)
		}
	}
}

func (c *client) mustEcho(target string) {
	c.Helper()
	c.send("GET " + target + " HTTP/1.1\r\n" + host + "\r\n")
	if _, body := c.receive("GET"); body != "GET "+target+"\n" {
		c.Fatalf("%s: got %q", target, body)
	}
}

// withParked runs test with a parked connection, with and without TLS. The server has room for only this connection.
func withParked(t *testing.T, test func(t *testing.T, s *http1.Server, c *client)) {
	for _, scheme := range []string{"http", "https"} {
		t.Run(scheme, func(t *testing.T) {
			s := &http1.Server{Handler: exchange.HandlerFunc(echo), Limits: func() http1.Limits {
				return http1.Limits{MaxConnections: 1, HeadTimeout: waitTimeout}
			}}
			var c *client
			if scheme == "https" {
				c, _ = dialTLS(t, listenTLS(t, s))
			} else {
				c = dial(t, listen(t, s))
				c.mustEcho("/first")
			}
			awaitCount(t, "parked connections", s.Parked, 1)
			test(t, s, c)
		})
	}
}

func TestParkedConnectionsEnd(t *testing.T) {
	for name, end := range map[string]func(t *testing.T, s *http1.Server, c *client){
		"idle timeout": func(_ *testing.T, s *http1.Server, _ *client) { s.ExpireReads() },
		"Close":        func(_ *testing.T, s *http1.Server, _ *client) { s.Close() },
		"Shutdown":     func(t *testing.T, s *http1.Server, _ *client) { s.Shutdown(t.Context()) },
		"new client":   func(t *testing.T, _ *http1.Server, c *client) { dial(t, c.RemoteAddr().String()).Close() },
		"client leaves": func(_ *testing.T, _ *http1.Server, c *client) {
			c.Conn.(interface{ CloseWrite() error }).CloseWrite()
		},
	} {
		t.Run(name, func(t *testing.T) {
			withParked(t, func(t *testing.T, s *http1.Server, c *client) {
				end(t, s, c)
				c.mustEnd()
				awaitCount(t, "connections", s.Connections, 0)
			})
		})
	}
}

// Requests are served whether they arrive before, while or after their connection is parked.
func TestRequestsArriveDuringParking(t *testing.T) {
	withParked(t, func(t *testing.T, s *http1.Server, c *client) {
		var parking sync.WaitGroup
		defer parking.Wait()
		for i := range 500 {
			parking.Go(func() {
				for range i % 20 {
					s.ParkAgain()
					runtime.Gosched()
				}
			})
			c.mustEcho("/" + itoa(i))
			c.send("POST / HTTP/1.1\r\n" + host + "Content-Length: 5\r\n\r\nhe")
			s.ParkAgain()
			c.send("llo")
			c.send("GET /next HTTP/1.1\r\n" + host + "\r\n")
			if _, body := c.receive("POST"); body != "POST /\nhello" {
				t.Fatalf("got %q", body)
			}
			c.receive("GET")
		}
	})
}

// More connections than one call of epoll_wait reports can be resumed at once.
func TestManyParkedConnections(t *testing.T) {
	s := &http1.Server{Handler: exchange.HandlerFunc(echo)}
	address, clients := listen(t, s), make([]*client, 200)
	for i := range clients {
		clients[i] = dial(t, address)
		clients[i].mustEcho("/first")
	}
	awaitCount(t, "parked connections", s.Parked, len(clients))
	for i, c := range clients {
		c.send("GET /" + itoa(i) + " HTTP/1.1\r\n" + host + "\r\n")
	}
	for i, c := range clients {
		_, body := c.receive("GET")
		expect(t, "response", body, "GET /"+itoa(i)+"\n")
	}
}

// A timeout that the sweeper doesn't enforce still closes a connection that is idle for long enough to be parked.
func TestShortIdleTimeoutPreventsParking(t *testing.T) {
	c := dial(t, listen(t, &http1.Server{Handler: exchange.HandlerFunc(echo), IdleTimeout: 600 * time.Millisecond}))
	c.mustEcho("/")
	c.mustEnd()
}

// tunnelGoroutines returns the number of goroutines that serve a connection or a direction of a tunnel.
func tunnelGoroutines() int {
	stacks := make([]byte, 1<<20)
	text := string(stacks[:runtime.Stack(stacks, true)])
	return strings.Count(text, "feed.(*Feed).follow") + strings.Count(text, "(*requestState).switchProtocols(")
}

// withParkedTunnel runs test with an idle tunnel to a real upstream, with and without TLS at the client's end.
func withParkedTunnel(t *testing.T, test func(s *http1.Server, c, far *client)) {
	for _, scheme := range []string{"http", "https"} {
		fars, logged := make(chan *client, 1), make(chan string, 1)
		u := newUpstream(t, serveRaw(t, func(c *visit) {
			c.request()
			c.say(switched)
			fars <- &client{TB: t, Conn: c.Conn, in: newReader(c.Conn)}
			<-t.Context().Done()
		}))
		s := &http1.Server{Handler: exchange.HandlerFunc(func(x *exchange.Exchange) {
			if x.Request.Upgrade == "" {
				echo(x)
				return
			}
			u.RoundTrip(x, wide)
			x.Response.Fields.DropHopByHop()
			x.OnFinish(headsHook(logged))
		})}
		var c *client
		if scheme == "https" {
			c, _ = dialTLS(t, listenTLS(t, s))
		} else {
			c = dial(t, listen(t, s))
		}
		c.send(upgrade)
		c.expect(switched)
		far := <-fars
		c.send("up")
		far.expect("up")
		far.send("\x81\x00")
		c.expect("\x81\x00")
		awaitCount(t, "goroutines", tunnelGoroutines, 0)
		test(s, c, far)
		expect(t, "the heads at the end", <-logged, "GET / 1")
		awaitCount(t, "connections", s.Connections, 0)
	}
}

// headsHook sends parts of the request and the response, whose first memory has been released and overwritten.
type headsHook chan string

func (h headsHook) Finished(x *exchange.Exchange, _ error) {
	h <- fmt.Sprintf("%s %s %s", x.Request.Method, x.Request.Target, x.Response.Fields.Get("X"))
}

func TestParkedTunnelsEnd(t *testing.T) {
	for name, end := range map[string]func(s *http1.Server, c, far *client){
		"Close": func(s *http1.Server, c, far *client) {
			s.Close()
			far.mustEnd()
		},
		"Shutdown": func(s *http1.Server, c, far *client) {
			ctx, cancel := context.WithCancel(context.Background())
			cancel()
			go s.Shutdown(ctx)
			c.expect("\x88\x02\x03\xe9")
			c.Close()
		},
		"client first": func(_ *http1.Server, c, far *client) {
			c.send("bye")
			c.Close()
			far.expect("bye")
			far.mustEnd()
			far.Close()
		},
		"backend first": func(_ *http1.Server, c, far *client) {
			far.send("bye")
			far.Close()
			c.expect("bye")
			c.mustEnd()
			c.Close()
		},
	} {
		t.Run(name, func(t *testing.T) { withParkedTunnel(t, end) })
	}
}
