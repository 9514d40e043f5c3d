// Package wsrelay copies the bytes of a WebSocket, or of another protocol after an upgrade, between a client and a backend.
package wsrelay

import (
	"errors"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"grapevine/gateway/protocol/asyncread"
)

var errIdle = errors.New("the tunnel was idle for too long")

// Client is the client's end of a tunnel: a connection of HTTP/1.1 or a stream of HTTP/2. Its methods are called
// concurrently. Like the backend's end, it should also implement asyncread.Socket or asyncread.Awaiter, so that it needs no buffer
// while it is idle.
type Client interface {
	io.Reader
	// Send writes all of p. It fails once the client is leaving.
	Send(p []byte) error
	// BackendEnded is called when the backend's direction has ended, before EndSending or Fail. It may send a close frame.
	BackendEnded()
	// EndSending tells the client that the backend has ended its direction. It returns false if it can't.
	EndSending() bool
	// Leaving reports whether a close frame was sent to the client. Then the backend's end is closed, and Read has a
	// timeout. Leaving may wait for Send.
	Leaving() bool
	// Fail closes both ends. err may be io.EOF. Fail may be called several times, also just after the relay has ended.
	Fail(err error)
}

// Relay is one tunnel. The zero value is ready for Start.
type Relay struct {
	client  Client
	backend io.ReadWriter
	done    func(up, down int64)

	fromClient, fromBackend asyncread.Feed
	up, down                int64 // each belongs to its direction until that has ended

	began   time.Time
	timeout time.Duration
	heard   atomic.Int64 // time from began until the last bytes arrived

	// mu guards the fields below.
	mu   sync.Mutex
	idle *time.Timer
	open int // number of directions that have not ended
}

// Start copies in other goroutines until both directions have ended. It then calls done with the numbers of bytes that the
// backend and the client have received. early is what was already read from the client, and must stay valid until then.
// The tunnel fails if neither end sends anything for idleTimeout.
func (r *Relay) Start(client Client, backend io.ReadWriter, early []byte, idleTimeout time.Duration, done func(up, down int64)) {
	r.client, r.backend, r.done, r.began, r.timeout = client, backend, done, time.Now(), idleTimeout
	r.mu.Lock()
	r.open, r.idle = 2, time.AfterFunc(idleTimeout, r.checkIdle)
	r.mu.Unlock()
	go r.fromBackend.Run(backend, r.sendDown, r.endDown)
	go func() {
		if err := r.sendUp(early); err != nil {
			r.endUp(err)
			return
		}
		r.fromClient.Run(client, r.sendUp, r.endUp)
	}()
}

// Wake must be called after an end was closed, because an idle direction has no goroutine that would notice it. It may
// be called at any time, also before Start.
func (r *Relay) Wake() {
	r.fromClient.Wake()
	r.fromBackend.Wake()
}

func (r *Relay) checkIdle() {
	left := r.timeout - time.Since(r.began) + time.Duration(r.heard.Load())
	if left <= 0 {
		r.client.Fail(errIdle)
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.open > 0 {
		r.idle.Reset(left)
	}
}

// sendUp writes to the backend. What a leaving client still sends is dropped, because closing its connection could reset it
// before the client has read the close frame.
func (r *Relay) sendUp(p []byte) error {
	if len(p) == 0 {
		return nil
	}
	r.heard.Store(int64(time.Since(r.began)))
	n, err := r.backend.Write(p)
	r.up += int64(n)
	if err != nil && r.client.Leaving() {
		return nil
	}
	return err
}

func (r *Relay) endUp(err error) {
	half, ok := r.backend.(interface{ CloseWrite() error })
	if !ok || err != io.EOF || r.client.Leaving() || half.CloseWrite() != nil {
		r.client.Fail(err)
	}
	r.fromBackend.Wake() // CloseWrite may have closed the backend's end
	r.endDirection()
}

func (r *Relay) sendDown(p []byte) error {
	r.heard.Store(int64(time.Since(r.began)))
	err := r.client.Send(p)
	if err == nil {
		r.down += int64(len(p))
	}
	return err
}

func (r *Relay) endDown(err error) {
	r.client.BackendEnded()
	// If the client is leaving, the other direction waits for its end or for the timeout.
	if !r.client.Leaving() && (err != io.EOF || !r.client.EndSending()) {
		r.client.Fail(err)
	}
	r.endDirection()
}

func (r *Relay) endDirection() {
	r.mu.Lock()
	r.open--
	last := r.open == 0
	r.mu.Unlock()
	if last {
		r.idle.Stop()
		r.done(r.up, r.down)
	}
}
