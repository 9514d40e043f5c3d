package gossip

import (
	"context"
	"errors"
	"fmt"
	"net"

	"grapevine/internal/base/sleep"
	"grapevine/kv"
)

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

func tryAcquire(places chan struct{}) bool {
	select {
	case places <- struct{}{}:
		return true
	default:
		return false
	}
}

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
	defer p.dismiss(theirs.digest.id)
	if theirs.purpose == toPull {
		err = p.servePull(c, theirs)
	} else {
		err = p.serveSession(p.sender(theirs.digest), newSession(c, theirs, false))
	}
	p.log.Debug("connection closed", "from", conn.RemoteAddr().String(), "member", string(theirs.digest.id), "err", err)
}

// admit takes a slot for a connection from a node.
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

func (p *Peer) dismiss(id NodeID) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.accepted[id]--; p.accepted[id] == 0 {
		delete(p.accepted, id)
	}
	<-p.connected
}

// acceptHello reads a hello and responds with this node's. On success a slot is taken, see admit.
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
		p.dismiss(theirs.digest.id)
		return hello{}, err
	}
	return theirs, nil
}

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

// sender returns the member at the other end. Before memberlist reports it, only id and boot are known.
func (p *Peer) sender(from digest) Member {
	if member, known := p.members.heard(fullName(from.id, from.boot)); known {
		return member
	}
	return Member{ID: from.id, boot: from.boot, Role: Edge}
}

// takePush applies pushed changes if they follow this node's head. Otherwise it keeps them, and handles the
// sender's head. A gap in packets does not start a pull, because a packet may have overtaken others.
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
