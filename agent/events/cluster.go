package events

import (
	"context"

	"grapevine/internal/base/peer"
	"grapevine/internal/base/xslices"
)

// Cluster connects a Recorder to the other nodes.
type Cluster interface {
	// ID returns the id of the cluster, or "" while this node is not a member.
	ID() string
	// Leader returns the id of the leader, or "" if this node knows none.
	Leader() string
	// Members returns a new list of all known nodes, including this one.
	Members() []peer.Member
	// Reports returns false for a node that can't be the reporter or a replica, because it has no gateway.
	Reports(node string) bool
	// IsDrained reports whether an operator has taken a node's host out.
	IsDrained(node string) bool
	// Call calls Recorder.Answer on another node.
	Call(ctx context.Context, to peer.Member, request Request) (Response, error)
}

// minReplicas is the number of nodes that store the journal in a cluster with fewer live voters.
const minReplicas = 3

// participants returns the live members that take part, in the order in which they replace the leader as the
// reporter. The replicas store the journal, and the others don't.
func participants(c Cluster) (replicas, others []peer.Member) {
	var voters, edges, readOnly []peer.Member
	members := c.Members()
	xslices.SortBy(members, func(m peer.Member) string { return m.ID })
	for _, m := range members {
		switch {
		case !m.Alive:
		case m.ReadOnly || !c.Reports(m.ID): // a node without a gateway reports only crashes
			readOnly = append(readOnly, m)
		case m.Voter:
			voters = append(voters, m)
		default:
			edges = append(edges, m)
		}
	}
	n := min(len(edges), max(0, minReplicas-len(voters)))
	return append(voters, edges[:n]...), append(edges[n:], readOnly...)
}

// reporterOf returns the id of the node that should be the reporter, or "" if there is none.
func reporterOf(c Cluster) string {
	if leader := c.Leader(); leader != "" && c.Reports(leader) {
		return leader
	}
	if replicas, _ := participants(c); len(replicas) > 0 {
		return replicas[0].ID
	}
	return ""
}

// standalone is the Cluster of a node that runs without gossip.
type standalone struct{ id, name string }

func (s standalone) ID() string     { return s.id }
func (s standalone) Leader() string { return s.id }
func (s standalone) Members() []peer.Member {
	return []peer.Member{{ID: s.id, Name: s.name, Alive: true, Voter: true}}
}
func (standalone) Reports(string) bool   { return true }
func (standalone) IsDrained(string) bool { return false }

func (standalone) Call(context.Context, peer.Member, Request) (Response, error) {
	return Response{}, ErrUnavailable
}
