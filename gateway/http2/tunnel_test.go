package http2_test

import (
	"context"
	"io"
	"net"
	"net/netip"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/gateway/exchange"
	"grapevine/gateway/http2"
)

// webSocket contains the fields of a request for a WebSocket (RFC 8441 §5.1).
var webSocket = []string{":method: CONNECT", ":protocol: websocket", ":scheme: http", ":path: /chat", ":authority: a.example", "sec-websocket-version: 13"}

// tunnels returns a server that opens a tunnel for each request. far is the backend's end of the latest tunnel.
func tunnels(t *testing.T) (s *http2.Server, far *net.Conn) {
	far = new(net.Conn)
	return newServer(func(x *exchange.Exchange) {
		r := &x.Request
		if r.Method != "GET" || r.Upgrade != "websocket" || r.Body != nil || len(r.Fields.Get("Sec-WebSocket-Key")) != 24 || !r.Fields.Has("Sec-WebSocket-Version") {
			t.Errorf("%s, upgrade %q, %q", r.Method, r.Upgrade, r.Fields)
		}
		near, other := net.Pipe()
		x.Response.Status, x.Response.Tunnel = 101, near
		x.Response.Fields.Add("Sec-WebSocket-Accept", []byte("x"))
		*far = other
	}), far
}

func TestWebSocket(t *testing.T) {
	s, far := tunnels(t)
	inMemory(t, s, func(c *client) {
		c.request(1, false, webSocket...)
		c.expect("1: 200")
		backend := *far
		c.must(c.framer.WriteData(1, false, []byte("hello")))
		got := make([]byte, 5)
		if _, err := io.ReadFull(backend, got); err != nil || string(got) != "hello" {
			t.Errorf("%q, %v", got, err)
		}
		go io.WriteString(backend, "world")
		c.expect(`1: "world"`)
		c.must(c.framer.WriteData(1, true, nil))
		if _, err := backend.Read(got); err != io.EOF {
			t.Error(err)
		}
	})
}

func TestWebSocketIsIdle(t *testing.T) {
	s, far := tunnels(t)
	s.TunnelIdle = time.Hour
	inMemory(t, s, func(c *client) {
		c.request(1, false, webSocket...)
		c.expect("1: 200")
		defer (*far).Close()
		if after := elapsed(func() { c.expect("1: CANCEL") }); after != time.Hour {
			t.Error("ended after", after)
		}
	})
}

// If the context of Shutdown ends, the server sends a close frame to WebSocket clients.
func TestWebSocketAtShutdown(t *testing.T) {
	s, far := tunnels(t)
	inMemory(t, s, func(c *client) {
		c.request(1, false, webSocket...)
		c.expect("1: 200")
		defer (*far).Close()
		down := make(chan error, 1)
		go func() {
			ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
			defer cancel()
			down <- s.Shutdown(ctx)
		}()
		c.expect("goaway 2147483647: NO_ERROR", `ping "leaving."`, "goaway 1: NO_ERROR", `1: "\x88\x02\x03\xe9" end`)
		c.must(c.framer.WriteData(1, true, []byte("\x88\x82\x00\x00\x00\x00\x03\xe9")))
		c.expect("end")
		if err := <-down; err != nil {
			t.Error(err)
		}
	})
}

// If the client of an aborted WebSocket doesn't reply to the close frame, the server resets the stream after a
// second.
func TestAbortWebSocket(t *testing.T) {
	owner := new(int)
	s, far := tunnels(t)
	open := s.Handler
	s.Handler = exchange.HandlerFunc(func(x *exchange.Exchange) {
		x.Hold(owner)
		open.Serve(x)
	})
	inMemory(t, s, func(c *client) {
		c.request(1, false, webSocket...)
		c.expect("1: 200")
		defer (*far).Close()
		synctest.Wait()
		go s.Abort(func(any, netip.Addr) bool { return true })
		c.expect(`1: "\x88\x02\x03\xe9" end`)
		if after := elapsed(func() { c.expect("1: NO_ERROR") }); after != time.Second {
			t.Error("reset after", after)
		}
	})
}

// closeHook is a connection that runs a callback whenever it is closed.
type closeHook struct {
	io.ReadWriteCloser
	onClose func()
}

func (c closeHook) Close() error {
	c.onClose()
	return c.ReadWriteCloser.Close()
}

// A client may disconnect while Abort closes its WebSockets one after another. Abort must not use the remaining
// streams, because they are back in the pool.
func TestClientLeavesDuringAbort(t *testing.T) {
	s, _ := tunnels(t)
	open := s.Handler
	var paused atomic.Bool
	s.Handler = exchange.HandlerFunc(func(x *exchange.Exchange) {
		x.Hold(s)
		open.Serve(x)
		x.Response.Tunnel = closeHook{x.Response.Tunnel, func() {
			if !paused.Swap(true) {
				time.Sleep(10 * time.Second) // fake time
			}
		}}
	})
	inMemory(t, s, func(c *client) {
		c.request(1, false, webSocket...)
		c.expect("1: 200")
		c.request(3, false, webSocket...)
		c.expect("3: 200")
		aborted := make(chan int)
		go func() { aborted <- s.Abort(func(any, netip.Addr) bool { return true }) }()
		synctest.Wait()
		c.conn.Close()
		if n := <-aborted; n != 2 {
			t.Errorf("Recall ended %d exchanges; want 2", n)
		}
	})
}

func TestAbortDoesNotWaitForClient(t *testing.T) {
	s, _ := tunnels(t)
	open := s.Handler
	s.Handler = exchange.HandlerFunc(func(x *exchange.Exchange) {
		x.Hold(s)
		open.Serve(x)
	})
	inMemory(t, s, func(c *client) {
		c.request(1, false, webSocket...)
		c.expect("1: 200")
		synctest.Wait()
		if took := elapsed(func() { s.Abort(func(any, netip.Addr) bool { return true }) }); took != 0 {
			t.Errorf("Recall waited %v for a client that does not read", took)
		}
		c.expect(`1: "\x88\x02\x03\xe9" end`)
	})
}
