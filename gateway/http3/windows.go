package http3

import (
	"context"
	"sync"

	"github.com/quic-go/quic-go"

	"grapevine/gateway/overload/inflight"
)

// firstWindow is the initial flow-control window of a connection in quic-go.
const firstWindow = 768 << 10

// windows counts the memory of a connection's request bodies. quic-go doesn't tell how many bytes it holds. So a
// connection counts with what its client may have sent: the rest of the bodies that nobody waits for, up to its window.
type windows struct {
	mu      sync.Mutex // guards the other fields, and the fields of all its countedBody values
	account inflight.Account
	grown   int64 // growth of the window
	bodies  int64 // the sum of countedBody.counted
}

type windowsKey struct{}

func windowsOf(ctx context.Context) *windows { return ctx.Value(windowsKey{}).(*windows) }

// mayGrow implements quic.Config.AllowConnectionWindowIncrease.
func (s *Server) mayGrow(c *quic.Conn, delta uint64) bool {
	w := windowsOf(c.Context())
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.account.Budget.HasRoomFor(int(delta)) || s.grown.Load() >= w.account.Budget.Guard().MaxGrowth() {
		return false
	}
	w.grown += int64(delta)
	s.grown.Add(int64(delta))
	context.AfterFunc(c.Context(), func() { s.grown.Add(-int64(delta)) })
	return true
}

// narrowWindow is the initial window of the streams of a connection that begins while the process is short of memory.
const narrowWindow = 32 << 10

// followingPressure returns a copy of config that applies narrowWindow.
func (s *Server) followingPressure(config *quic.Config) *quic.Config {
	narrow := config.Clone()
	narrow.InitialStreamReceiveWindow = narrowWindow
	following := config.Clone()
	following.GetConfigForClient = func(*quic.ClientInfo) (*quic.Config, error) {
		if s.limits().Budget.Guard().NarrowsWindows() {
			return narrow, nil
		}
		return config, nil
	}
	return following
}

// countedBody is the part of one request in windows. A nil countedBody counts nothing.
type countedBody struct {
	w             *windows
	left, counted int64
}

// count begins to count a body of a length, which is negative if it is unknown.
func (w *windows) count(length int64) *countedBody {
	if length == 0 || !w.account.Budget.On() {
		return nil
	}
	b := &countedBody{w: w, left: length}
	if length < 0 {
		b.left = 1 << 62
	}
	b.update(0, false, false)
	return b
}

// update records that n more bytes were read, whether a read now waits for the client, and whether the body has ended.
func (b *countedBody) update(n int, waits, ended bool) {
	if b == nil {
		return
	}
	w := b.w
	w.mu.Lock()
	defer w.mu.Unlock()
	if b.left = max(b.left-int64(n), 0); ended {
		b.left = 0
	}
	w.bodies -= b.counted
	if b.counted = min(b.left, firstWindow+w.grown); waits {
		b.counted = 0
	}
	w.bodies += b.counted
	w.account.Set(int(min(w.bodies, firstWindow+w.grown)))
}
