package gossip

import (
	"slices"
	"sync"
	"testing"

	"github.com/hashicorp/memberlist"
)

// relayRecorder keeps the relayed messages that a node sends.
type relayRecorder struct {
	noMembers
	mu   sync.Mutex
	sent [][]byte
}

func (r *relayRecorder) SendToAddress(_ memberlist.Address, message []byte) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if message[0] == messageRelayed || message[0] == messagePassedOn {
		r.sent = append(r.sent, message)
	}
	return nil
}

func relayedQuestion(from, via, to NodeID) []byte {
	sender := Peer{o: Options{Meta: Meta{ID: from}}}
	return sender.relayed(via, to)
}

// A node that has taken over the receiver's address gets back the message that it passes on.
func TestRelayedMessageIsPassedOnOnce(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		var recorder relayRecorder
		c.change = func(_ *node, o *Options) {
			o.list = func(p *Peer) (membership, error) {
				recorder.noMembers = noMembers{p.transport}
				return &recorder, nil
			}
		}
		n := c.add(t)
		n.start(t)
		for _, id := range []NodeID{"sender", "receiver", n.id()} {
			n.peer.members.NotifyJoin(&memberlist.Node{Name: fullName(id, "1"), Addr: []byte{10, 0, 0, 1}, Meta: encodeMeta(Meta{ID: id, Name: string(id), Role: Edge})})
		}
		deliver := func(message []byte) [][]byte {
			if err := n.peer.handle(message); err != nil {
				t.Fatal(err)
			}
			recorder.mu.Lock()
			defer recorder.mu.Unlock()
			sent := recorder.sent
			recorder.sent = nil
			return sent
		}

		question := relayedQuestion("sender", n.id(), "receiver")
		passed := deliver(question)
		if len(passed) != 1 || !slices.Equal(passed[0][1:], question[1:]) {
			t.Fatalf("passed on %q, want the question once", passed)
		}
		for name, message := range map[string][]byte{
			"that came back":       passed[0],
			"from a stranger":      relayedQuestion("stranger", n.id(), "receiver"),
			"to a stranger":        relayedQuestion("sender", n.id(), "stranger"),
			"through another node": relayedQuestion("sender", "receiver", "receiver"),
		} {
			if sent := deliver(message); len(sent) > 0 {
				t.Errorf("a message %s was passed on: %q", name, sent)
			}
		}
	})
}
