package tunnelservice

import (
	"context"
	"net"
	"slices"
	"time"

	"grapevine/internal/base/sleep"
	"grapevine/kv"
)

// trunkIdle is how long a trunk stays open without a stream.
const trunkIdle = time.Minute

// link is a trunk to another node, from the beginning of its dial.
type link struct {
	node  kv.OwnerID
	ready chan struct{} // closed when trunk or err is set
	trunk *trunk
	err   error

	// The hub's mu guards the fields below.
	users int // streams, and dials that wait for one
	idle  *time.Timer
}

// dialStream returns a connection to an instance on a trunk to its node.
func (h *Hub) dialStream(ctx context.Context, node kv.OwnerID, request relayRequest) (net.Conn, error) {
	l := h.reserve(node)
	s, err := l.open(ctx)
	if err != nil {
		h.release(l)
		return nil, err
	}
	s.onClose = func() { h.release(l) }
	before, _ := l.trunk.state()
	if _, err = requestRelay(ctx, s, request); err == nil {
		return s, nil
	}
	if after, _ := l.trunk.state(); after == before { // the network may have lost the connection without a reset
		h.retire(l)
	}
	return nil, err
}

func (l *link) open(ctx context.Context) (*stream, error) {
	if !sleep.On(ctx, l.ready) {
		return nil, context.Cause(ctx)
	}
	if l.err != nil {
		return nil, l.err
	}
	return l.trunk.open()
}

// reserve returns a link with room for a stream. The caller must call release.
func (h *Hub) reserve(node kv.OwnerID) *link {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, l := range h.links[node] {
		if l.hasRoom() {
			l.users++
			return l
		}
	}
	l := &link{node: node, ready: make(chan struct{}), users: 1}
	h.links[node] = append(h.links[node], l)
	go h.runLink(l) // ends with its connection: when it is idle, or the node leaves its cluster or stops
	return l
}

// hasRoom is called with the hub's mu.
func (l *link) hasRoom() bool {
	select {
	case <-l.ready:
	default:
		return l.users < maxStreams
	}
	if l.err != nil {
		return false
	}
	_, usable := l.trunk.state()
	return usable && l.users < maxStreams
}

func (h *Hub) release(l *link) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if l.users--; l.users == 0 && l.idle != nil {
		l.idle.Reset(trunkIdle)
	}
}

// retire gives a link no further streams.
func (h *Hub) retire(l *link) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.retireLocked(l)
}

func (h *Hub) retireLocked(l *link) {
	h.links[l.node] = slices.DeleteFunc(h.links[l.node], func(other *link) bool { return other == l })
	if len(h.links[l.node]) == 0 {
		delete(h.links, l.node)
	}
}

func (h *Hub) runLink(l *link) {
	l.trunk, l.err = h.dialTrunk(l.node)
	close(l.ready)
	if l.err == nil {
		h.mu.Lock()
		l.idle = time.AfterFunc(trunkIdle, func() { h.closeIfIdle(l) })
		h.mu.Unlock()
		l.trunk.run(nil)
	}
	h.retire(l)
}

func (h *Hub) closeIfIdle(l *link) {
	h.mu.Lock()
	idle := l.users == 0
	if idle {
		h.retireLocked(l)
	}
	h.mu.Unlock()
	if idle {
		l.trunk.fail(net.ErrClosed)
	}
}

// dialTrunk belongs to no request, because many may wait for it.
func (h *Hub) dialTrunk(node kv.OwnerID) (*trunk, error) {
	ctx, cancel := context.WithTimeout(context.Background(), relayTimeout)
	defer cancel()
	peer, err := h.dialNode(ctx, node)
	if err != nil {
		return nil, err
	}
	if _, err := requestRelay(ctx, peer, relayRequest{Trunk: true}); err != nil {
		return nil, err
	}
	return newTrunk(peer), nil
}
