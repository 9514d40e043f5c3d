package http2

import (
	"cmp"
	"crypto/rand"
	"encoding/base64"
	"io"
	"net/http"

	"grapevine/gateway/http1"
	"grapevine/gateway/protocol/wsrelay"
)

// askUpgrade converts an HTTP/2 request for a WebSocket (RFC 8441) to the HTTP/1.1 form (RFC 6455 §4.1), which all
// steps and backends support. It generates a Sec-WebSocket-Key, because HTTP/2 requests have none.
func (s *stream) askUpgrade() {
	r := &s.x.Request
	r.Method, r.Upgrade = http.MethodGet, "websocket"
	var nonce [16]byte
	_, _ = rand.Read(nonce[:]) // never fails
	r.Fields.Set("Sec-WebSocket-Key", base64.StdEncoding.AppendEncode(nil, nonce[:]))
}

// tunnel is the client's end of a WebSocket. It implements wsrelay.Client. far is the connection to the backend.
type tunnel struct {
	// goAway and the idle timer may run after s has been released. They may use s only while t.ended is false.
	s       *stream
	c       *conn
	far     io.ReadWriteCloser
	copying wsrelay.Relay

	// The fields below are guarded by the connection's mu.

	frames  wsrelay.Tracker // tracks the frames sent to the client
	leaving bool            // a close frame was sent to the client
	ended   bool            // the server has ended its side of the stream, or the tunnel has ended
	err     error           // the first error, except io.EOF and errors after ended was set
}

// switchProtocols accepts a request for a WebSocket. Unless it fails, other goroutines copy the data and finish the stream.
func (s *stream) switchProtocols() error {
	r := &s.x.Response
	t := &tunnel{s: s, c: s.c, far: r.Tunnel}
	if !writable(r.Fields) {
		s.cutOff(codeInternal)
		return errUnwritable
	}
	r.Fields.Del("Sec-WebSocket-Accept") // the backend's answer to the key that askUpgrade has generated
	s.length, r.ContentLength, r.Trailers = -1, -1, nil
	r.Status = http.StatusOK
	s.c.mu.Lock()
	// Register the tunnel first. Once the response is queued, another stream may send it at any time.
	s.tunnel = t
	s.body.timeout = -1 // the tunnel has its own idle timeout, which covers both directions
	s.c.mu.Unlock()
	_, err := s.sendNow(nil, false)
	r.Status = http.StatusSwitchingProtocols // the hooks must see status 101
	if err != nil {
		s.c.mu.Lock()
		s.tunnel = nil
		s.c.mu.Unlock()
		return err
	}
	s.c.flush()
	t.start()
	return nil
}

// hasOpenTunnel reports whether s is a WebSocket whose response has been queued. The caller must hold s.c.mu.
func (s *stream) hasOpenTunnel() bool { return s.tunnel != nil && s.begun }

func (t *tunnel) start() {
	s := t.s
	unwatch := s.ctx.AfterFunc(t.closeFar)
	t.copying.Start(t, t.far, nil, cmp.Or(s.x.Response.TunnelIdle, t.c.s.TunnelIdle, http1.DefaultTunnelIdle), func(_, _ int64) {
		unwatch()
		s.finish(t.end())
	})
}

// end is called when both directions have ended. It returns the tunnel's error.
func (t *tunnel) end() error {
	s, c := t.s, t.c
	c.mu.Lock()
	s.tunnel = nil
	if t.ended && !s.gone {
		s.complete()
	}
	t.ended = true
	err := t.err
	c.mu.Unlock()
	c.flush()
	return err
}

func (t *tunnel) closeFar() {
	t.far.Close()
	t.copying.Wake()
}

// Await implements asyncread.Awaiter.
func (t *tunnel) Await() {
	t.c.mu.Lock()
	defer t.c.mu.Unlock()
	t.s.body.await(t.c)
}

func (t *tunnel) Read(p []byte) (int, error) { return t.s.body.Read(p) }

// BackendEnded closes the WebSocket cleanly if a deploy has stopped its backend, and that has sent no close frame.
func (t *tunnel) BackendEnded() {
	t.c.mu.Lock()
	isOpen := !t.frames.HasClose
	t.c.mu.Unlock()
	if isOpen && t.s.x.DestinationStops() {
		t.goAway()
	}
}

func (t *tunnel) EndSending() bool {
	t.c.mu.Lock()
	if !t.s.gone && !t.ended {
		t.endStream(nil)
	}
	t.c.mu.Unlock()
	t.c.flush()
	return true
}

// Send sends p to the client, unless a close frame was sent.
func (t *tunnel) Send(p []byte) error {
	c := t.c
	for len(p) > 0 {
		if _, err := t.s.awaitCapacity(); err != nil {
			return err
		}
		c.mu.Lock()
		if t.leaving || t.s.gone {
			c.mu.Unlock()
			return io.ErrClosedPipe
		}
		n := t.s.appendData(p, false)
		t.frames.Feed(p[:n])
		t.s.x.BytesOut += int64(n)
		c.mu.Unlock()
		c.flush()
		p = p[n:]
	}
	return nil
}

func (t *tunnel) Leaving() bool {
	t.c.mu.Lock()
	defer t.c.mu.Unlock()
	return t.leaving
}

// endStream sends p and ends the server's side of the stream. After that, the client must end its own side. Each
// read from the client times out after a second. c.mu is held.
func (t *tunnel) endStream(p []byte) {
	t.ended = true
	t.s.appendData(p, true)
	t.s.body.timeout = closeFrameTimeout
	t.s.body.canRead.Broadcast() // a waiting read must use the new timeout
}

// Fail closes the tunnel, and resets the stream unless the server has already ended its side. It stores err in
// t.err if err is the first error and not io.EOF.
func (t *tunnel) Fail(err error) {
	c := t.c
	c.mu.Lock()
	if t.err == nil && err != io.EOF && !t.ended {
		t.err = err
	}
	if !t.ended {
		c.abort(t.s, codeCancel)
	}
	c.mu.Unlock()
	t.closeFar()
	c.flush()
}

// goAway sends a close frame with status 1001 to a WebSocket client. The client has a second to respond. If the last
// frame sent to the client is incomplete, or the client accepts no data, goAway resets the stream instead.
func (t *tunnel) goAway() {
	s, c := t.s, t.c
	c.mu.Lock()
	if t.ended || s.gone {
		c.mu.Unlock()
		return
	}
	if t.frames.Between() && s.capacity() >= len(wsrelay.GoingAway) {
		t.leaving = true
		t.endStream(wsrelay.GoingAway)
	} else {
		c.abort(s, codeCancel)
	}
	c.startWriter() // flush would block the caller if the client does not read
	c.mu.Unlock()
	t.closeFar()
}
