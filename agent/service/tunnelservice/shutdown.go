package tunnelservice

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
	h.abortAll()
}

// Dials returns the number of calls of Dial in progress.
func (h *Hub) Dials() int { return int(h.dials.Load()) }

// Len returns the number of tunnels that are open, or still have connections.
func (h *Hub) Len() int { return len(h.all()) }

// Linger and Finish replace Shutdown in a process that has a successor. Linger calls endLeases. The connections through
// tunnels stay open, and this node's gateway may go on using them.
func (h *Hub) Linger(endLeases func()) {
	h.lingers.Store(true)
	if h.Len() > 0 {
		_ = h.own.Hold() // as in Shutdown
	}
	endLeases()
}

// Finish waits until the gateways have finished their requests, or ctx is done, and closes the remaining connections.
func (h *Hub) Finish(ctx context.Context) {
	for h.Len() > 0 && sleep.For(ctx, checkEvery) {
	}
	h.abortAll()
}

func (h *Hub) abortAll() {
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
