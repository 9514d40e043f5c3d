package gossip

import (
	"errors"
	"log/slog"
	"net"
	"testing"
	"time"

	"github.com/hashicorp/memberlist"

	"grapevine/internal/testing/memnet"
)

// noMembers is a membership without other members, which drops all packets.
type noMembers struct{ transport *transport }

func (noMembers) Join([]string) (int, error)                     { return 0, errors.New("no other members") }
func (noMembers) SendToAddress(memberlist.Address, []byte) error { return nil }
func (noMembers) Ping(string, net.Addr) (time.Duration, error) {
	return 0, errors.New("no other members")
}
func (noMembers) UpdateNode(time.Duration) error { return nil }
func (noMembers) Leave(time.Duration) error      { return nil }
func (n noMembers) Shutdown() error              { return n.transport.Shutdown() }

// Any packet, from a member or not, is handled without a panic. Nothing is accepted from it without a voter's
// signature, or the seal of a node that has a connection.
func FuzzMessages(f *testing.F) {
	c := newCluster("one", memnet.New(1))
	c.log, c.key = slog.New(slog.DiscardHandler), nil
	planes := withPlanes(c)
	change := c.change
	c.change = func(n *node, o *Options) {
		change(n, o)
		o.list = func(p *Peer) (membership, error) { return noMembers{p.transport}, nil }
	}
	n := c.add(f)
	n.start(f)
	f.Cleanup(func() { n.stop(); n.store.Close() })
	known := NodeID("01j8example0000000000000000")
	n.peer.members.NotifyJoin(&memberlist.Node{Name: fullName(known, "4f2a91"), Addr: []byte{10, 6, 6, 6}, Meta: encodeMeta(exampleMeta())})
	from := fullName(known, "4f2a91")
	f.Add(exampleDigest().encode([]byte{messageDigest}, packetProblem))
	f.Add(exampleDigest().encode([]byte{messageCompare}, packetProblem))
	f.Add(exampleDigest().brief().encode([]byte{messageBrief}))
	f.Add(departed(from))
	f.Add(relayedQuestion(known, n.id(), known))
	f.Add(exampleDigest().encode(relayedQuestion(known, known, n.id()), packetProblem))
	f.Add(pushPacket(messageChanges, from, nil, exampleChanges().encode()))
	f.Add(pushPacket(messageFlood, from, &packetKey{1}, planeChanges{plane: OwnStream, list: [][]byte{toyChange("a", 1)}}.encode()))
	f.Fuzz(func(t *testing.T, message []byte) {
		n.peer.handle(message)
		if got := n.store.View().Rev().Rev; got != 0 || len(planes[n].state()) != 0 {
			t.Errorf("at revision %d, with %v", got, planes[n].state())
		}
	})
}
