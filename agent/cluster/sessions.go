package cluster

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"slices"
	"time"

	"grapevine/agent/internal/calls"
	"grapevine/internal/peer"
	"grapevine/kv/gossip"
)

const (
	// sessionLevel is the first feature level whose nodes renew sessions for each other.
	sessionLevel = 2
	// sessionPing is how long a node may take to show that it responds, before the next one is asked.
	sessionPing = 1500 * time.Millisecond
	// sessionTimeout is longer than the time limit of a renewal at the provider.
	sessionTimeout = 12 * time.Second
	// A node renews a session itself after sessionSilent nodes did not respond, or sessionSkipped nodes did not renew it.
	sessionSilent, sessionSkipped = 3, 10
)

// RenewSession: see login.Cluster. All nodes sort the gateways in the same order for a session (rendezvous hashing), and
// ask the first one that responds. Read-only edges are not asked, because they would learn the tokens of all sessions.
func (n *Node) RenewSession(ctx context.Context, session string, request json.RawMessage) (answer json.RawMessage, alone func() bool) {
	m := n.member.Load()
	if m == nil {
		return nil, func() bool { return false }
	}
	skipped, silent := 0, 0
	for _, node := range rank(slices.DeleteFunc(slices.Clone(m.members()), func(g gossip.Member) bool { return !serves(g) || g.ReadOnly }), session) {
		if string(node) == n.o.ID || silent == sessionSilent || skipped == sessionSkipped {
			break
		}
		// A node that hangs must not get the question: it would use the refresh token later.
		if _, err := callLeader.Within(sessionPing).Do(ctx, m.client, byID(node), peer.None{}); err != nil {
			silent++
		} else if renewed, err := calls.Session.Within(sessionTimeout).Do(ctx, m.client, byID(node), request); err == nil {
			answer = renewed
			break
		}
		skipped++
	}
	isFirst := skipped == 0 && (answer != nil || !n.ReadOnly()) // without another gateway, each read-only edge renews for itself
	return answer, func() bool { return isFirst && m.lowestLevel() >= sessionLevel }
}

// PassLogout lets the leader verify a provider's logout token and write its revocation. It returns when this node's store has it.
func (n *Node) PassLogout(ctx context.Context, provider, token string) error {
	m, err := n.in()
	if err != nil {
		return err
	}
	if _, err := onLeader(ctx, m, calls.Logout, calls.LogoutToken{Provider: provider, Token: token}, calls.Logout.Local(n.router)); err != nil {
		return err
	}
	return n.Read(ctx)
}

// rank returns the ids of nodes in an order that depends on a session.
func rank(nodes []gossip.Member, session string) []gossip.NodeID {
	ids, weights := make([]gossip.NodeID, len(nodes)), make(map[gossip.NodeID]uint64, len(nodes))
	for i, node := range nodes {
		sum := sha256.Sum256([]byte(string(node.ID) + session))
		ids[i], weights[node.ID] = node.ID, binary.BigEndian.Uint64(sum[:])
	}
	slices.SortFunc(ids, func(a, b gossip.NodeID) int { return cmp.Compare(weights[a], weights[b]) })
	return ids
}
