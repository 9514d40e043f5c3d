package membership

import (
	"context"
	"time"

	"grapevine/agent/operation"
)

// Conflict is a node whose history contradicts the history of the answering node.
type Conflict struct {
	Kind        string    `json:"kind" doc:"histories diverged: the nodes have different content at the same revision; rival epochs: two epochs have the same number; higher epoch elsewhere: the other node is in a later epoch; leader is behind: the other node has a revision that the leader never made; forged: the other node sent a change without a valid signature"`
	Node        string    `json:"node" doc:"the name of the other node"`
	ID          string    `json:"id" doc:"its id"`
	Role        string    `json:"role" doc:"its role when this was first noticed: voter, learner or edge"`
	Ours        string    `json:"ours" doc:"the revision of the answering node when this was last noticed"`
	OurHash     string    `json:"ourHash" doc:"the first digits of the hash of its history"`
	Theirs      string    `json:"theirs" doc:"the revision of the other node"`
	TheirHash   string    `json:"theirHash" doc:"the first digits of the hash of the other node's history"`
	First       time.Time `json:"first" doc:"when it was first noticed"`
	Last        time.Time `json:"last" doc:"when it was last noticed"`
	Count       int       `json:"count" doc:"how many times it was noticed"`
	StopsWrites bool      `json:"stopsWrites" doc:"if the node that answers is the leader, it accepts no writes until this is resolved"`
}

// ConflictList is the response to GET /v1/alarms.
type ConflictList struct {
	Alarms []Conflict `json:"alarms" doc:"in the order in which they were noticed"`
}

// Values of KeyDifference.Is.
const (
	OnlyHere  = "only here"
	OnlyThere = "only there"
	Different = "different"
)

// Difference is the response to GET /v1/alarms/{node}.
type Difference struct {
	Node   string          `json:"node" doc:"the other node"`
	Ours   string          `json:"ours" doc:"the revision of the node that answers"`
	Theirs string          `json:"theirs" doc:"the revision of the other"`
	Voter  bool            `json:"voter" doc:"the other node's data can be kept: it is a voter or learner"`
	Keys   []KeyDifference `json:"keys" doc:"the keys that differ, without the nodes' own keys"`
}

// KeyDifference is a key with different content on two nodes.
type KeyDifference struct {
	Key string `json:"key" doc:"the key"`
	Is  string `json:"is" doc:"only here (the other node does not have it), only there, or different"`
}

// Keep determines whose content is kept when a contradiction is settled.
type Keep string

// Values of Keep.
const (
	KeepCluster Keep = "cluster" // the node takes the cluster's content
	KeepNode    Keep = "node"    // the node's content is written to the cluster first
)

// Settling is the body of POST /v1/alarms/{node}.
type Settling struct {
	Keep Keep `json:"keep" doc:"cluster: the node replaces its history by the cluster's; node: the same, but first its data is written to the cluster as a new revision"`
}

// Settled is the response to POST /v1/alarms/{node}.
type Settled struct {
	Node    string `json:"node" doc:"the name of the node whose history was replaced; the old history is kept beside its store"`
	Keep    Keep   `json:"keep" doc:"whose data was kept"`
	Keys    int    `json:"keys" doc:"how many keys were written to the cluster"`
	Rev     string `json:"rev,omitempty" doc:"the revision of that write"`
	Restart bool   `json:"restart" doc:"the node was a voter or learner: its agent stops, and takes over the cluster's state at its next start"`
}

func (h *Handler) conflicts(c *operation.Call) error {
	alarms, err := h.Cluster.Conflicts()
	return c.Result(ConflictList{Alarms: operation.OrEmpty(alarms)}, err)
}

func (h *Handler) difference(c *operation.Call) error {
	return c.RespondWithin(func(ctx context.Context) (any, error) {
		d, err := h.Cluster.Difference(ctx, c.Rest)
		d.Keys = operation.OrEmpty(d.Keys)
		return d, err
	})
}

func (h *Handler) settle(c *operation.Call, doc Settling) error {
	if doc.Keep != KeepCluster && doc.Keep != KeepNode {
		return operation.CodeBadRequest.Errorf("keep %.40q: must be %s or %s", doc.Keep, KeepCluster, KeepNode)
	}
	return c.RespondWithin(func(ctx context.Context) (any, error) { return h.Cluster.Settle(ctx, c.Rest, doc.Keep) })
}
