package http1

import (
	"cmp"
	"io"
	"sync"
	"syscall"
	"time"

	"grapevine/gateway/protocol/wsrelay"
)

// relay is the client's end of a tunnel. It implements wsrelay.Client.
type relay struct {
	c         *conn
	far       io.ReadWriteCloser
	websocket bool
	copying   wsrelay.Relay

	// mu is held while writing to the client. It guards frames and leaving.
	mu      sync.Mutex
	frames  wsrelay.Tracker
	leaving bool // a close frame was sent to the client

	closing sync.Once
	// errMu guards err, the first error, not counting io.EOF.
	errMu sync.Mutex
	err   error
}

// switchProtocols responds with 101 and serves the tunnel. If it returns true, the tunnel continues in other goroutines,
// which also end the connection.
func (t *requestState) switchProtocols() (isParked bool) {
	c := t.c
	r := &relay{c: c, far: t.x.Response.Tunnel, websocket: t.head.Upgrade != ""}
	if err := t.openRelay(r); err != nil {
		t.finishTunnel(err)
		return false
	}
	if !c.canPark {
		ended := make(chan error, 1)
		r.start(func(err error) { ended <- err })
		t.finishTunnel(<-ended)
		return false
	}
	r.start(func(err error) {
		defer c.s.endConn(c)
		defer c.s.recoverConn()
		t.finishTunnel(err)
	})
	return true
}

func (t *requestState) finishTunnel(err error) {
	t.c.relay.Store(nil)
	t.x.Finish(err)
	t.c.renewContext()
}

// openRelay sends the 101 response. It stores r in the connection first, because Shutdown or Abort may be called as
// soon as the client has the response. They need r to send a close frame.
func (t *requestState) openRelay(r *relay) error {
	out := pages.Get().(*page)
	defer out.release()
	head, err := appendResponseHead(out.b[:0], &t.x.Response, NoBody, -1, "", t.x.Request.Upgrade)
	if err != nil {
		return err
	}
	r.mu.Lock() // the close frame must not precede the response
	defer r.mu.Unlock()
	t.c.relay.Store(r)
	if err = t.send(head); err != nil {
		r.close()
	}
	return err
}

// start copies in other goroutines, and calls done when both directions have ended.
func (r *relay) start(done func(err error)) {
	t := r.c.t
	unwatch := r.c.exchangeCtx.Load().AfterFunc(r.close) // for the server's Close
	r.copying.Start(r, r.far, t.in[t.from:t.to], cmp.Or(t.x.Response.TunnelIdle, r.c.s.tunnelIdle()), func(up, down int64) {
		unwatch()
		r.close()
		t.x.BytesIn, t.x.BytesOut = up, down
		r.errMu.Lock()
		err := r.err
		r.errMu.Unlock()
		done(err)
	})
}

func (r *relay) Read(p []byte) (int, error) { return r.c.Read(p) }

// Socket implements asyncread.Socket.
func (r *relay) Socket() syscall.RawConn {
	if r.c.now != nil {
		return r.c.poll.socket
	}
	return r.c.raw
}

func (r *relay) ReadNow(fd uintptr, arrived bool, p []byte) (int, error) {
	if r.c.now != nil {
		return r.c.now.ReadNow(fd, arrived, p)
	}
	return r.c.direct.ReadNow(fd, arrived, p)
}

func (r *relay) SetReadDeadline(t time.Time) error { return r.c.conn.SetReadDeadline(t) }

// BackendEnded closes a WebSocket cleanly if a deploy has stopped its backend, and that has sent no close frame.
func (r *relay) BackendEnded() {
	r.mu.Lock()
	isOpen := r.websocket && !r.frames.HasClose
	r.mu.Unlock()
	if isOpen && r.c.t.x.DestinationStops() {
		r.goAway()
	}
}

func (r *relay) EndSending() bool { return r.c.closeWrite() }

// Send writes to the client, unless a close frame was sent.
func (r *relay) Send(p []byte) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.leaving {
		return io.ErrClosedPipe
	}
	if r.websocket {
		r.frames.Feed(p)
	}
	err := r.c.write(p, r.c.s.writeTimeout())
	if tooSlow(err) {
		r.c.reset() // as for a response
	}
	return err
}

func (r *relay) Leaving() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.leaving
}

// goAway sends a close frame with status 1001 (RFC 6455 §7.4.1) to a WebSocket client and waits for its end. If
// the stream is within a frame or has another protocol, it closes the tunnel instead.
func (r *relay) goAway() {
	_ = r.c.conn.SetWriteDeadline(time.Now().Add(closeFrameTimeout)) // a client that does not read must not block the lock below
	r.mu.Lock()
	defer r.mu.Unlock()
	_ = r.c.conn.SetWriteDeadline(time.Now().Add(closeFrameTimeout)) // again: a write may have replaced the deadline
	if r.leaving {
		return
	}
	if !r.websocket || !r.frames.Between() || r.c.writeOnce(wsrelay.GoingAway) != nil || !r.c.closeWrite() {
		r.close()
		return
	}
	r.leaving = true
	r.far.Close()
	r.copying.Wake()
	time.AfterFunc(closeFrameTimeout, r.close) // instead of closing at once, which could reset the connection before the client has read the frame
}

// Fail closes the tunnel. It records err if it is the first one and not io.EOF.
func (r *relay) Fail(err error) {
	r.errMu.Lock()
	if r.err == nil && err != io.EOF && !r.Leaving() {
		r.err = err
	}
	r.errMu.Unlock()
	r.close()
}

func (r *relay) close() {
	r.closing.Do(func() {
		r.c.conn.Close()
		r.far.Close()
		r.copying.Wake()
	})
}
