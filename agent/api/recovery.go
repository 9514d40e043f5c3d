package api

import (
	"context"

	"grapevine/internal/operation"
)

// Recovery describes the recovery of a cluster that has lost a majority of its voters.
type Recovery struct {
	Node        string         `json:"node" doc:"the node that becomes the only voter"`
	Epoch       uint32         `json:"epoch" doc:"the epoch that begins"`
	Rev         string         `json:"rev" doc:"the revision that it begins with; later revisions are lost, unless they are in the node's own log"`
	From        string         `json:"from,omitempty" doc:"the node that has this revision, if the recovering node has to fetch it"`
	Voters      []string       `json:"voters" doc:"the previous voters of the cluster"`
	Unreachable []string       `json:"unreachable" doc:"the previous voters that can't be reached; data that only they have is lost"`
	Nodes       []RecoveryNode `json:"nodes" doc:"the other live nodes and their revisions"`
}

// RecoveryNode is the state of another node.
type RecoveryNode struct {
	Node    string `json:"node" doc:"its name"`
	Rev     string `json:"rev" doc:"its revision"`
	EpochID string `json:"epochId" doc:"the id of its epoch, in hex"`
	Hash    string `json:"hash" doc:"the hash of its history, in hex"`
	MayVote bool   `json:"mayVote" doc:"the recovery could run on this node too"`
	Leader  string `json:"leader,omitempty" doc:"the leader that it follows"`
	Problem string `json:"problem,omitempty" doc:"why it did not answer"`
}

func (a *API) planRecovery(c *operation.Call) error {
	return a.ask(c, func(ctx context.Context) (any, error) {
		plan, err := a.Cluster.RecoveryPlan(ctx)
		return plan.withoutNil(), err
	})
}

func (a *API) recoverCluster(c *operation.Call) error {
	if err := c.Optional(&Nothing{}); err != nil {
		return err
	}
	return a.ask(c, func(ctx context.Context) (any, error) {
		plan, err := a.Cluster.Recover(ctx)
		return plan.withoutNil(), err
	})
}

// withoutNil returns r with empty lists instead of nil.
func (r Recovery) withoutNil() Recovery {
	r.Voters = append([]string{}, r.Voters...)
	r.Unreachable = append([]string{}, r.Unreachable...)
	r.Nodes = append([]RecoveryNode{}, r.Nodes...)
	return r
}
