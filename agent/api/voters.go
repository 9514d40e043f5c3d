package api

import (
	"cmp"
	"context"
	"slices"

	"grapevine/internal/operation"
)

// PeerList is the response to GET /v1/raft/peers.
type PeerList struct {
	Peers []Peer `json:"peers" doc:"voters and learners, by name"`
}

// Transfer is the body of POST /v1/raft/transfer-leadership.
type Transfer struct {
	Node string `json:"node,omitempty" doc:"the new leader, by name or id; by default the voter with the newest log"`
}

// Leadership is the response to it.
type Leadership struct {
	Leader string `json:"leader" doc:"the name of the new leader"`
}

// Voter is the body of POST /v1/raft/promote and /v1/raft/demote.
type Voter struct {
	Node string `json:"node" doc:"the node, by name or id"`
}

// RoleChange is the response to it.
type RoleChange struct {
	Node string `json:"node" doc:"the node"`
	Role string `json:"role" doc:"its new role: voter or learner"`
}

func (a *API) peers(c *operation.Call) error {
	return a.ask(c, func(ctx context.Context) (any, error) {
		peers, err := a.Cluster.Peers(ctx)
		peers = append([]Peer{}, peers...)
		slices.SortFunc(peers, func(a, b Peer) int { return cmp.Or(cmp.Compare(a.Node, b.Node), cmp.Compare(a.ID, b.ID)) })
		return PeerList{Peers: peers}, err
	})
}

func (a *API) transferLeadership(c *operation.Call) error {
	var doc Transfer
	if err := c.Optional(&doc); err != nil {
		return err
	}
	return a.ask(c, func(ctx context.Context) (any, error) {
		leader, err := a.Cluster.TransferLeadership(ctx, doc.Node)
		return Leadership{Leader: leader}, err
	})
}

func (a *API) promote(c *operation.Call) error { return a.changeRole(c, "voter", a.Cluster.Promote) }

func (a *API) demote(c *operation.Call) error { return a.changeRole(c, "learner", a.Cluster.Demote) }

func (a *API) changeRole(c *operation.Call, role string, change func(context.Context, string) error) error {
	var doc Voter
	if err := c.Document(operation.MaxSmallBody, &doc); err != nil {
		return err
	}
	if doc.Node == "" {
		return operation.CodeBadRequest.Errorf("node: is missing")
	}
	return a.ask(c, func(ctx context.Context) (any, error) {
		return RoleChange{Node: doc.Node, Role: role}, change(ctx, doc.Node)
	})
}
