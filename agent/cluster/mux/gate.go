package mux

import (
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"sync"
)

// maxStrangers is the maximum number of connections with unauthenticated peers: during the handshake, and while
// joining. If a thousand nodes reconnect at the same time, they need a few attempts.
const maxStrangers = 256

// gate limits the connections with unauthenticated peers. When it is full, a new connection is accepted anyway,
// and the oldest one of the source with the most connections is closed. So a client that holds many connections
// open only hurts itself.
type gate struct {
	logger *slog.Logger

	// mu guards the fields below, and the fields of all slots.
	mu       sync.Mutex
	full     bool // the limit was reached and logged
	count    int
	next     uint64 // number of the next place
	bySource map[string][]*slot
}

// slot is what a connection holds while the gate counts it.
type slot struct {
	gate   *gate
	conn   net.Conn
	source string
	number uint64
	out    bool // it was closed to make room
}

func newGate(logger *slog.Logger) *gate {
	return &gate{logger: logger, bySource: map[string][]*slot{}}
}

func (g *gate) enter(conn net.Conn) *slot {
	p := &slot{gate: g, conn: conn, source: source(conn.RemoteAddr())}
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.count == maxStrangers {
		g.evict()
	}
	p.number = g.next
	g.next++
	g.count++
	g.bySource[p.source] = append(g.bySource[p.source], p)
	return p
}

// evict makes room for a connection. The caller holds mu.
func (g *gate) evict() {
	var worst *slot
	for _, slots := range g.bySource {
		oldest, most := slots[0], 0
		if worst != nil {
			most = len(g.bySource[worst.source])
		}
		if len(slots) > most || len(slots) == most && oldest.number < worst.number {
			worst = oldest
		}
	}
	if !g.full {
		g.full = true
		g.logger.Warn("too many handshakes at once: closing the oldest", "under way", g.count, "most from", worst.source)
	}
	worst.out = true
	g.remove(worst)
	worst.conn.Close() // its handshake logs the error
}

// remove releases a slot, if it is still taken. The caller holds mu.
func (g *gate) remove(p *slot) {
	slots := g.bySource[p.source]
	i := slices.Index(slots, p)
	if i < 0 {
		return
	}
	if slots = slices.Delete(slots, i, i+1); len(slots) == 0 {
		delete(g.bySource, p.source)
	} else {
		g.bySource[p.source] = slots
	}
	g.count--
	if g.count < maxStrangers/2 {
		g.full = false
	}
}

// leave releases the slot. Further calls do nothing.
func (p *slot) leave() {
	p.gate.mu.Lock()
	defer p.gate.mu.Unlock()
	p.gate.remove(p)
}

// evicted reports whether the connection was closed to make room.
func (p *slot) evicted() bool {
	p.gate.mu.Lock()
	defer p.gate.mu.Unlock()
	return p.out
}

// source returns what counts as one sender: an IPv4 address, or an IPv6 network of 64 bits, because one host may
// use all of its addresses (RFC 4291 §2.5.1).
func source(addr net.Addr) string {
	tcp, ok := addr.(*net.TCPAddr)
	if !ok {
		return addr.String()
	}
	ip := tcp.AddrPort().Addr().Unmap().WithZone("")
	if ip.Is4() {
		return ip.String()
	}
	return netip.PrefixFrom(ip, 64).Masked().String()
}
