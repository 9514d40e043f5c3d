package tunnel

import (
	"context"
	"maps"
	"slices"
	"time"

	"grapevine/internal/base/sleep"
)

// moveTimeout limits a shutdown while an instance has not moved to another node. New requests for this instance wait
// until this node is back, so a WebSocket must not delay the restart for long.
const moveTimeout = 5 * time.Second

// Shutdown calls endLeases, which must close all tunnels and prevent new ones. Then it waits until the gateways have
// finished their requests, or ctx is done, and closes the remaining connections. A node that is leaving its cluster
// also waits for its instances to move, because their keys disappear with the node.
func (h *Hub) Shutdown(ctx context.Context, leaving bool, endLeases func()) {
	open := slices.DeleteFunc(h.all(), func(t *Tunnel) bool { return t.life.Err() != nil })
	if len(open) > 0 {
		_ = h.own.Hold() // can't fail; announcements at other nodes now take precedence
	}
	endLeases()
	for start := time.Now(); ; {
		moved := !slices.ContainsFunc(open, func(t *Tunnel) bool { return !h.hasMoved(t.instance) })
		finished := len(h.all()) == 0 && (moved || !leaving)
		if finished || !moved && time.Since(start) > moveTimeout || !sleep.For(ctx, checkEvery) {
			break
		}
	}
	for _, t := range h.all() {
		h.o.Logger.Warn("requests through a tunnel were still in progress and were aborted", "instance", t.instance)
		t.abort()
	}
	h.heartbeats.Wait()
}

func (h *Hub) all() []*Tunnel {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.Collect(maps.Values(h.tunnels))
}
