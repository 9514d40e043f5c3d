package gossip

import (
	"context"
	"errors"
	"fmt"
	"net"

	"grapevine/internal/base/sleep"
	"grapevine/kv"
)

// This file serves the connections that other nodes open, and applies the changes that they push. A connection begins with a hello
// in each direction, in which a node says who it is and what it has. It then carries either one pull, or a session: a long exchange
// of pushes between neighbours.

// accept serves connections from other nodes until the listener is closed.
func (p *Peer) accept() {
	for {
		conn, err := p.o.Spread.Listener.Accept()
		if err != nil {
			if errors.Is(err, net.ErrClosed) || !sleep.For(p.ctx, acceptPause) {
				return
			}
			continue
		}
		if !tryAcquire(p.greeting) {
			p.count(&p.counts.ConnectionsRefused, 1)
			conn.Close()
			continue
		}
		p.group.Go(func() { p.serve(conn) })
	}
}

// tryAcquire takes a slot of a semaphore without waiting, and reports whether one was free.
func tryAcquire(slots chan struct{}) bool {
	select {
	case slots <- struct{}{}:
		return true
	default:
		return false
	}
}

// serve handles one accepted connection until it ends. The caller has taken a slot of p.greeting, which serve releases after the
// hellos.
func (p *Peer) serve(conn net.Conn) {
	defer conn.Close()
	stop := context.AfterFunc(p.ctx, func() { conn.Close() })
	defer stop()
	c := p.connect(conn)
	theirs, err := p.acceptHello(c)
	<-p.greeting
	if err != nil {
		p.count(&p.counts.ConnectionsRefused, 1)
		p.log.Debug("connection refused", "from", conn.RemoteAddr().String(), "err", err)
		return
	}
	defer p.releaseSlot(theirs.digest.id)
	if theirs.purpose == toPull {
		err = p.servePull(c, theirs)
	} else {
		err = p.serveSession(p.sender(theirs.digest), newSession(c, theirs, false))
	}
	p.log.Debug("connection closed", "from", conn.RemoteAddr().String(), "member", string(theirs.digest.id), "err", err)
}

// admit takes a slot for a connection from a node. It fails if there are too many connections, in total or from that node.
func (p *Peer) admit(id NodeID) error {
	if !tryAcquire(p.connected) {
		return errors.New("too many connections")
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.accepted[id] >= maxConnectionsPerNode {
		<-p.connected
		return fmt.Errorf("node %s has %d connections already", id, maxConnectionsPerNode)
	}
	p.accepted[id]++
	return nil
}

// releaseSlot releases the slot that admit has taken.
func (p *Peer) releaseSlot(id NodeID) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.accepted[id]--; p.accepted[id] == 0 {
		delete(p.accepted, id)
	}
	<-p.connected
}

// acceptHello reads the other node's hello, and responds with this node's hello or with a refusal. After a success, the caller must
// call releaseSlot.
func (p *Peer) acceptHello(c *connection) (hello, error) {
	theirs, err := readHello(c)
	if err == nil {
		err = p.checkHello(c.Conn, theirs)
	}
	if err == nil && c.restricted != nil && len(p.connected) >= maxReadOnlyConnected {
		err = errors.New("too many connections of read-only nodes")
	}
	if err == nil {
		err = p.admit(theirs.digest.id)
	}
	if err != nil {
		return hello{}, errors.Join(err, c.write(frameRefusal, []byte(err.Error())))
	}
	if err := p.sendHello(c, theirs.purpose); err != nil {
		p.releaseSlot(theirs.digest.id)
		return hello{}, err
	}
	return theirs, nil
}

// takeFrame handles one frame that has arrived in a session. An error ends the session.
func (p *Peer) takeFrame(s *session, kind frameKind, body []byte) error {
	from := s.theirs.digest
	switch kind {
	case frameBrief:
		return p.takeBrief(s, body)
	case frameDigest:
		d, err := decodeDigest(body)
		if err != nil {
			return err
		}
		if d.id != from.id || d.boot != from.boot {
			return fmt.Errorf("node %s sent the digest of node %s", from.id, d.id)
		}
		p.handleDigest(d, true) // the sender pushes nothing after a digest
		return nil
	case frameChanges:
		c, err := decodeChanges(body)
		if err != nil {
			return err
		}
		return p.takePush(p.sender(from), c, false)
	case frameFlood:
		c, err := decodePlaneChanges(body)
		if err != nil {
			return err
		}
		return p.takeFlood(s.connection, p.sender(from), c, false)
	}
	return fmt.Errorf("unexpected frame of kind %d", kind)
}

// sender returns the member that has sent a digest. If memberlist has not reported that member yet, the result has only its id and
// boot, and counts as an edge.
func (p *Peer) sender(from digest) Member {
	if member, known := p.members.heard(fullName(from.id, from.boot)); known {
		return member
	}
	return Member{ID: from.id, boot: from.boot, Role: Edge}
}

// takePush handles changes of a stream that a member has pushed. If they continue from this node's head, it applies them. If earlier
// changes are missing, it buffers them and schedules a pull. packet says that they came in a UDP packet. A gap then starts no pull,
// because the packet may only have overtaken others.
func (p *Peer) takePush(from Member, c changes, packet bool) error {
	s := p.stream(c.stream)
	if s == nil {
		return fmt.Errorf("stream %d is unknown", c.stream)
	}
	p.count(&p.counts.Received, len(c.list))
	ours := s.Head()
	if decide(ours, c.upTo, p.raftState()) != pull {
		if p.consider(from, s, c.upTo, true) == answer || relate(ours, c.upTo) == equal {
			p.count(&p.counts.Repeated, 1)
		}
		return nil
	}
	if packet && !p.verify(from, s, ours, c.upTo) {
		return nil
	}
	p.knows(from, c.stream, c.upTo)
	if !follows(relate(ours, c.since)) {
		p.reorder.add(c)
		if !packet {
			p.consider(from, s, c.upTo, true)
		}
		return nil
	}
	return p.apply(from, s, c)
}

// apply applies changes to a stream, one call at a time. An error means that the sender violates the protocol.
func (p *Peer) apply(from Member, s Stream, c changes) error {
	if err := p.lockApply(); err != nil {
		return err
	}
	defer p.unlockApply()
	if p.leftToRaft() {
		return nil
	}
	before := s.Head()
	err := s.Apply(c.list)
	if err == nil {
		p.applyBuffered(s)
	}
	after := s.Head()
	if relate(before, after) == newer {
		p.count(&p.counts.Applied, int(after.Rev.Rev-before.Rev.Rev))
	}
	switch {
	case err == nil:
		return nil
	case errors.Is(err, ErrForged):
		p.alarms.raise(Forged, from, s.ID(), before, c.upTo, err)
		return err
	case errors.Is(err, kv.ErrDiverged):
		p.alarms.raise(Diverged, from, s.ID(), before, c.upTo, err)
		return nil
	case errors.Is(err, kv.ErrGap), errors.Is(err, kv.ErrCompacted):
		p.consider(from, s, c.upTo, true)
		return nil
	}
	p.log.Warn("changes were not applied", "from", string(from.ID), "stream", int(s.ID()), "rev", c.upTo.Rev.String(), "err", err)
	return err
}

// lockApply waits for the exclusive right to apply or restore.
func (p *Peer) lockApply() error {
	select {
	case p.applying <- struct{}{}:
		return nil
	case <-p.ctx.Done():
		return p.ctx.Err()
	}
}

func (p *Peer) unlockApply() { <-p.applying }
