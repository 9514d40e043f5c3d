package gossip

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"slices"
	"time"

	"grapevine/internal/base/sleep"
	"grapevine/internal/base/xslices"
)

// This file handles read-only members, which are edges whose changes other nodes accept only within limits. Such a member relays no
// changes of planes, so it is in none of the trees along which changes are pushed. It connects to a few other members, its feeders,
// which send it everything and relay its own changes.

const (
	// maxReadOnlyConnected is the number of accepted connections at which new connections of read-only members are refused.
	// The rest of maxConnected is left to the other members.
	maxReadOnlyConnected = 1536
	// readOnlyPullTime replaces pullTime for a pull from a read-only member.
	readOnlyPullTime = 30 * time.Second
	// readOnlyPulls is the number of pulls from read-only members that may wait. More are dropped: digests are repeated.
	readOnlyPulls = 4
)

// feeders returns the members to which the read-only node self connects: as many as there are trees, chosen by rendezvous hashing.
// members must contain no read-only members.
func feeders(self NodeID, members []Member) (ids []NodeID) {
	list := make([]treePosition, len(members))
	for i, m := range members {
		list[i] = treePosition{id: m.ID, hash: salted(0, 'f', self+m.ID)}
	}
	slices.SortFunc(list, treePosition.compare)
	for _, p := range xslices.First(list, trees) {
		ids = append(ids, p.id)
	}
	return ids
}

// MarkReadOnly makes the known runs of a node count as read-only edges, whatever their metadata says.
func (p *Peer) MarkReadOnly(id NodeID) { p.members.markReadOnly(id) }

func (m *members) markReadOnly(id NodeID) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if e := m.best()[id]; e == nil || e.ReadOnly {
		return
	}
	for _, e := range m.entries {
		if e.ID == id {
			e.provenReadOnly, e.ReadOnly, e.Role = true, true, Edge
		}
	}
	m.notifyChanged()
}

// connect wraps a connection to another node.
func (p *Peer) connect(conn net.Conn) *connection {
	c := newConnection(conn)
	if p.o.Restrict != nil {
		c.restricted = p.o.Restrict(conn)
	}
	return c
}

// planeFor returns the plane through which the node at the other end of c exchanges changes. For a read-only node, that is the
// restricted plane from Options.Restrict, and every other plane is an error.
func (c *connection) planeFor(state *planeState) (Plane, error) {
	if c.restricted != nil && c.restricted.ID() != state.ID() {
		return nil, fmt.Errorf("plane %d is not for read-only nodes", state.ID())
	}
	return cmp.Or(c.restricted, state.Plane), nil
}

// pullTime returns the time limit of a pull on c.
func (c *connection) pullTime() time.Duration {
	if c.restricted != nil {
		return readOnlyPullTime
	}
	return pullTime
}

type readOnlyPull struct {
	plane *planeState
	from  Member
}

// wantFromReadOnly schedules a pull of a read-only member's own changes, unless this node could not relay them.
func (p *Peer) wantFromReadOnly(c *planeState, from Member) {
	if p.o.Meta.ReadOnly {
		return
	}
	select {
	case p.readOnlyPulls <- readOnlyPull{c, from}:
	default:
	}
}

// pullFromReadOnly runs the pulls that wantFromReadOnly schedules. They are separate from all other pulls, so that a read-only
// member can't delay those.
func (p *Peer) pullFromReadOnly() {
	for {
		select {
		case w := <-p.readOnlyPulls:
			ctx, cancel := context.WithTimeout(p.ctx, readOnlyPullTime)
			if err := p.pullPlane(ctx, w.plane, w.from, func() {}); err != nil {
				p.puller.failed(w.plane.ID(), w.from, err)
			}
			cancel()
			sleep.For(p.ctx, jitter(maxPlanePause))
		case <-p.ctx.Done():
			return
		}
	}
}
