package tunnelservice

import (
	"context"
	"net"

	"grapevine/kv"
)

// maxHandshakes is the maximum number of concurrent dials to one node. A node with too many handshakes in progress
// closes the oldest ones, which may belong to raft or gossip.
const maxHandshakes = 32

// handshakes limits the dials to one node.
type handshakes struct {
	slots chan struct{}
	dials int // waiting or in progress; guarded by the hub's mu
}

// dialNode waits for a free slot, and calls Options.DialNode.
func (h *Hub) dialNode(ctx context.Context, node kv.OwnerID) (net.Conn, error) {
	slots := h.countDials(node, 1)
	defer h.countDials(node, -1)
	select {
	case slots <- struct{}{}:
		defer func() { <-slots }()
		return h.o.DialNode(ctx, string(node))
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
}

// countDials adds delta to the number of dials to a node, and returns the node's slots.
func (h *Hub) countDials(node kv.OwnerID, delta int) chan struct{} {
	h.mu.Lock()
	defer h.mu.Unlock()
	s := h.handshakes[node]
	if s == nil {
		s = &handshakes{slots: make(chan struct{}, maxHandshakes)}
		h.handshakes[node] = s
	}
	if s.dials += delta; s.dials == 0 {
		delete(h.handshakes, node)
	}
	return s.slots
}
