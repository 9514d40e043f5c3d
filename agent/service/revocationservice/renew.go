package revocationservice

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"slices"
	"time"

	"grapevine/internal/base/peer"
)

const (
	// sessionPing is how long a node may take to show that it responds, before the next one is asked.
	sessionPing = 1500 * time.Millisecond
	// sessionTimeout is longer than the time limit of a renewal at the provider.
	sessionTimeout = 12 * time.Second
	// A node renews a session itself after sessionSilent nodes did not respond, or sessionSkipped nodes did not renew it.
	sessionSilent, sessionSkipped = 3, 10
)

// CallRenew asks a node to renew a session. Package login defines the bodies, and the provider decides the result.
var CallRenew = peer.Post[json.RawMessage, json.RawMessage]("/node/session").Within(sessionTimeout).FromReadOnly()

// Renew implements login.Cluster.Renew for a node that may be read-only. All nodes sort the gateways in the same order for a
// session (rendezvous hashing), and ask the first one that responds. Read-only edges are not asked, because they would learn the
// tokens of all sessions.
func Renew(ctx context.Context, peers peer.Cluster, readOnly bool, session string, request json.RawMessage) (answer json.RawMessage, alone bool) {
	if peers.ID() == "" {
		return nil, false
	}
	skipped, silent := 0, 0
	for _, node := range rank(peers, session) {
		if node.Self || silent == sessionSilent || skipped == sessionSkipped {
			break
		}
		// A node that hangs must not get the question: it would use the refresh token later.
		if _, err := peer.Ping.Within(sessionPing).Ask(ctx, peers, node.ID, peer.None{}); err != nil {
			silent++
		} else if renewed, err := CallRenew.Ask(ctx, peers, node.ID, request); err == nil {
			answer = renewed
			break
		}
		skipped++
	}
	alone = skipped == 0 && (answer != nil || !readOnly) // without another gateway, each read-only edge renews for itself
	return answer, alone
}

// rank returns the gateways that may renew a session, in an order that depends on it.
func rank(peers peer.Cluster, session string) (nodes []peer.Member) {
	weights := map[string]uint64{}
	for node := range peers.Members() {
		if node.Alive && node.Gateway && !node.ReadOnly {
			sum := sha256.Sum256([]byte(node.ID + session))
			nodes, weights[node.ID] = append(nodes, node), binary.BigEndian.Uint64(sum[:])
		}
	}
	slices.SortFunc(nodes, func(a, b peer.Member) int { return cmp.Compare(weights[a.ID], weights[b.ID]) })
	return nodes
}
