package cluster

import (
	"log/slog"
	"slices"
	"sync/atomic"

	"grapevine/internal/base/peer"
	"grapevine/kv"
	"grapevine/kv/consensus"
	"grapevine/kv/gossip"
)

// roster lists the cluster's nodes according to gossip, and has the clients that call them. Raft starts before gossip and already
// uses the roster, so the list is empty until gossip is open.
type roster struct {
	node       string                      // this node's id
	gossipPeer atomic.Pointer[gossip.Peer] // nil until gossip is open
	store      *kv.Store
	log        *slog.Logger
	epochs     epochs
	// client calls other nodes, but never reaches a read-only edge. readOnlyClient is for the calls that such an edge may answer.
	// clientFor chooses between them.
	client, readOnlyClient *peer.Client
	pacer                  *peer.Pacer // shared by both clients
}

func newRoster(node string, store *kv.Store, log *slog.Logger) *roster {
	return &roster{node: node, store: store, log: log, pacer: peer.NewPacer(), epochs: epochs{store: store, of: map[gossip.NodeID]string{}}}
}

// members returns all members that gossip lists, including this node and those that are dead or have left.
func (r *roster) members() []gossip.Member {
	if g := r.gossipPeer.Load(); g != nil {
		return g.Members()
	}
	return nil
}

// find returns the member with a node's id.
func (r *roster) find(node string) (gossip.Member, bool) {
	if g := r.gossipPeer.Load(); g != nil {
		return g.Member(gossip.NodeID(node))
	}
	return gossip.Member{}, false
}

// alive reports whether gossip counts a member as alive. That includes a member that is only suspected to be dead.
func alive(m gossip.Member) bool { return m.Status == gossip.Alive || m.Status == gossip.Suspect }

func isReadOnly(m gossip.Member) bool { return m.ReadOnly }

// living returns the members that are alive, including this node.
func (r *roster) living() []gossip.Member {
	return slices.DeleteFunc(r.members(), func(m gossip.Member) bool { return !alive(m) })
}

// others returns the living nodes except this one.
func (r *roster) others() []gossip.Member {
	return slices.DeleteFunc(r.members(), func(m gossip.Member) bool { return !alive(m) || string(m.ID) == r.node })
}

// otherVoters returns the living voters except this node, in any epoch.
func (r *roster) otherVoters() []gossip.Member {
	return slices.DeleteFunc(r.others(), func(other gossip.Member) bool { return other.Role != gossip.Voter })
}

// addressOfServer returns the current address of a raft server.
func (r *roster) addressOfServer(server string) (string, bool) {
	if member, known := r.find(consensus.NodeOf(server)); known && alive(member) {
		return member.Peer, true
	}
	return "", false
}

// nameOf returns the name of a node, or its id if the name is unknown.
func (r *roster) nameOf(node string) string {
	if member, known := r.find(node); known {
		return member.Name
	}
	return node
}

// nameOfAddress returns the name of the member that has an address, or the address if there is no such member.
func (r *roster) nameOfAddress(address string) string {
	for _, member := range r.members() {
		if member.Peer == address {
			return member.Name
		}
	}
	return address
}
