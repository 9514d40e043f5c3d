package cluster

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"grapevine/agent/api"
	"grapevine/agent/nodeauth"
	"grapevine/kv"
	"grapevine/kv/consensus"
)

// This file restricts what an edge may do to its cluster. Edges are for hosts that are trusted less. A
// compromised edge may write configuration, as every operator on it may. But it can neither make itself a voter,
// which would give it the cluster's keys, nor readmit a revoked node. readonly.go restricts read-only edges further.

// ownPrefix is the prefix of the keys about the cluster itself, such as tokens and revocations.
const ownPrefix = "cluster"

// mayGovern returns an error if operators can't change the cluster through this node.
func (m *member) mayGovern() error {
	if m.id.Role() == nodeauth.Voter {
		return nil
	}
	if m.n.ReadOnly() {
		return &api.ReadOnlyError{Node: m.n.o.Name}
	}
	voters := m.voterAddresses()
	if len(voters) == 0 {
		voters = []string{"none known"}
	}
	return &api.RefusedError{Reason: "this node is an edge, and edges can't change the cluster itself; run the command on the host of a voter: " + strings.Join(voters, ", ")}
}

// asksAsEdge reports whether a request came from another node that is not a voter.
func asksAsEdge(ctx context.Context) (node string, edge bool) {
	peer, known := nodeauth.PeerFrom(ctx)
	return peer.Node, known && peer.Role != nodeauth.Voter
}

// permit rejects writes below ownPrefix from an edge.
func (m *member) permit(ctx context.Context, t kv.Txn) error {
	node, edge := asksAsEdge(ctx)
	if !edge {
		return nil
	}
	for _, op := range slices.Concat(t.Then, t.Else) {
		for _, key := range []string{string(op.Key), strings.TrimSuffix(op.Prefix, "/")} {
			if kv.Under(ownPrefix, kv.Key(key)) {
				return &consensus.RefusedError{Message: fmt.Sprintf("key %q: node %s is an edge, and only voters may write this key", key, m.nameOf(node))}
			}
		}
	}
	return nil
}

// onlyFromVoters rejects calls from edges.
func onlyFromVoters[In, Out any](m *member, do func(context.Context, In) (Out, error)) func(context.Context, In) (Out, error) {
	return func(ctx context.Context, in In) (out Out, err error) {
		if node, edge := asksAsEdge(ctx); edge {
			return out, refusef("node %s is an edge, and edges can't change the cluster itself", m.nameOf(node))
		}
		return do(ctx, in)
	}
}

// guardAPI allows edges to forward reads, and writes of keys, which are validated like all others.
func (m *member) guardAPI(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if node, edge := asksAsEdge(r.Context()); edge && !api.EdgeMayForward(r) {
			api.RefuseAsked(w, r, &api.RefusedError{Reason: fmt.Sprintf("node %s is an edge, and edges can't change the cluster itself", m.nameOf(node))})
			return
		}
		next.ServeHTTP(w, r)
	})
}

// governing is like in, but also fails unless this node may govern.
func (n *Node) governing() (*member, error) {
	m, err := n.in()
	if err != nil {
		return nil, err
	}
	return m, m.mayGovern()
}
