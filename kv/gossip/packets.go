package gossip

import (
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"fmt"
	mathrand "math/rand/v2"
	"time"

	"grapevine/internal/base/sleep"
)

// Small pushes are sent by packet too, unless their changes can wait. After a loss, a TCP connection stalls for at least 200 ms until the
// retransmission; a packet arrives anyway. Duplicates are dropped.
const (
	// messageChanges is followed by a text, the sender's full name, and changes.
	messageChanges = 3
	// messageFlood is followed by a text, the sender's full name, a seal of 16 bytes, and planeChanges.
	messageFlood = 4
)

// packetKey authenticates the packets that one node pushes to another. It is exchanged over their connection. A
// node that has only the gossip key, such as one removed recently, must not be able to announce anything. The
// leader's changes are signed and need no seal.
type packetKey [16]byte

// packetSeal authenticates one packet. It is a truncated HMAC-SHA256 of the sender's name and the packet's body, made with a
// packetKey.
type packetSeal [16]byte

func newPacketKey() (key packetKey) {
	rand.Read(key[:]) // never returns an error: it ends the process instead
	return key
}

// seal returns the seal of a body from a sender.
func (k packetKey) seal(from string, body []byte) (seal packetSeal) {
	h := hmac.New(sha256.New, k[:])
	h.Write(append([]byte{byte(len(from))}, from...))
	h.Write(body)
	copy(seal[:], h.Sum(nil))
	return seal
}

// sendPush sends a push by packet if it is small enough. A nil key means no seal.
func (p *Peer) sendPush(to Member, message byte, key *packetKey, body []byte) {
	if len(body) > maxPacketPush || to.Address == "" {
		return
	}
	p.send(to, pushPacket(message, p.fullName(), key, body))
}

// pushPacket encodes a push as a packet: the kind of message, the sender's full name, a seal unless key is nil, and the body.
func pushPacket(message byte, from string, key *packetKey, body []byte) []byte {
	e := newEncoder(make([]byte, 0, 1+1+maxFullName+len(packetSeal{})+len(body)))
	e.U8(message)
	e.text(from, maxFullName)
	if key != nil {
		seal := key.seal(from, body)
		e.Raw(seal[:])
	}
	return append(e.Buf, body...)
}

// sealedBy returns the current session with the member from, and whether the seal of body was made with that member's key for this
// session.
func (p *Peer) sealedBy(from Member, seal packetSeal, body []byte) (*session, bool) {
	l := p.linked(from)
	if l == nil {
		return nil, false
	}
	s := l.connected()
	if s == nil {
		return nil, false
	}
	want := s.theirs.key.seal(from.fullName(), body)
	return s, hmac.Equal(want[:], seal[:])
}

// handlePush handles a push from a packet. The sender of a stream's changes is not authenticated.
func (p *Peer) handlePush(message byte, b []byte) error {
	d := newDecoder(b)
	name := d.text(maxFullName)
	if d.Problem != "" {
		return fmt.Errorf("push %s", d.Problem)
	}
	from, known := p.members.heard(name)
	if !known || from.ID == p.o.Meta.ID {
		return nil
	}
	if message == messageChanges {
		c, err := decodeChanges(d.Rest)
		if err != nil {
			return err
		}
		return p.takePush(from, c, true)
	}
	seal := packetSeal(d.Take(len(packetSeal{})))
	if d.Problem != "" {
		return fmt.Errorf("push %s", d.Problem)
	}
	s, valid := p.sealedBy(from, seal, d.Rest)
	if !valid {
		return fmt.Errorf("push from node %s has an invalid seal", from.ID) // or the seal belongs to an earlier connection
	}
	c, err := decodePlaneChanges(d.Rest)
	if err != nil {
		return err
	}
	return p.takeFlood(s.connection, from, c, true)
}

const (
	// appliedPause is the time during which reports are combined. The first one is sent immediately.
	appliedPause = 20 * time.Millisecond
	// minReportPause is the pause before a report is repeated, as it may have been lost. The pause doubles up to
	// maxReportPause. The leader of a thousand nodes gets 17 repeated reports a second.
	minReportPause = 200 * time.Millisecond
	maxReportPause = time.Minute
	// A socket's default buffer holds about burstMembers reports. Each further member adds spreadPerMember to the time
	// over which the nodes spread their reports, so that the leader gets about 20,000 a second at most.
	burstMembers    = 200
	spreadPerMember = 50 * time.Microsecond
)

// reportToLeader tells the leader which revision this node serves: immediately by packet, and then repeatedly with growing pauses.
// In a large cluster, each node first waits a random time, so that the reports don't all arrive at once.
func (p *Peer) reportToLeader() {
	pauses := sleep.Backoff{Least: minReportPause, Most: maxReportPause}
	leader, sent := NodeID(""), uint64(0)
	for {
		spread := time.Duration(max(p.members.count()-burstMembers, 0)) * spreadPerMember
		delay := time.Duration(mathrand.Float64() * float64(spread))
		if delay > 0 && !sleep.For(p.ctx, delay) {
			return
		}
		reported, refreshed := p.reported.Next(), p.refreshed.Next()
		if now, seq := p.o.Leader(), p.reportSeq(); now != leader || seq != sent {
			leader, sent = now, seq
			pauses.Reset()
		}
		if sent > 0 && leader != "" && leader != p.o.Meta.ID {
			p.reportTo(leader)
		}
		if !sleep.For(p.ctx, max(appliedPause, spread-delay)) {
			return
		}
		select {
		case <-reported:
		case <-refreshed:
		case <-time.After(pauses.Next()):
		case <-p.ctx.Done():
			return
		}
	}
}

// reportTo sends this node's digest, which contains its report, to the leader. It sends nothing if the leader is a connected
// neighbour, because the link then reports.
func (p *Peer) reportTo(leader NodeID) {
	member := p.members.find(leader)
	if !member.alive() || member.ID == "" {
		return
	}
	if l := p.linked(member); l != nil && l.connected() != nil {
		return
	}
	p.sendHead(member)
}

// reportSeq returns the sequence number of this node's latest report.
func (p *Peer) reportSeq() uint64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.report.seq
}
