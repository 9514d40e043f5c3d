package peer

import (
	"context"
	"iter"
	"time"
)

// Cluster is what a feature needs to reach the other nodes. Package agent/cluster implements it.
type Cluster interface {
	// ID returns the id of the cluster, or "" while the node is in none.
	ID() string
	// Members returns the known nodes, including this one and those that have left. There are none until it has joined.
	Members() iter.Seq[Member]
	Member(id string) (Member, bool)
	// Gateways returns the names of the live gateways by id, and a channel that is closed when they may have changed.
	Gateways() (names map[string]string, changed <-chan struct{})
	// Absent returns the names of the gateways that don't count as alive. cutOff means that they are probably alive, so that a
	// wait for all nodes has to include them.
	Absent() (names []string, cutOff bool)
	// Removed reports whether an operator has removed a member with force-leave, within the last hour.
	Removed(ctx context.Context, id string) bool
	// Leader returns the id of the leader, or "" if it is unknown.
	Leader() string
	// Facts returns what a node has published about itself.
	Facts(id string) (facts Facts, known bool)

	// Route returns the way to a node, for Call.Ask. Unless readOnly is set, the client never reaches a read-only edge.
	Route(id string, readOnly bool) (client *Client, address string, err error)
	// FindLeader begins a search for Call.AskLeader, which lasts until ctx is done.
	FindLeader(ctx context.Context) (*Client, Search, error)
	Router() *Router
}

// Member is a node of the cluster.
type Member struct {
	ID, Name, Region, Address string
	// A suspect node counts as alive. A node that is neither alive nor dead has left.
	Alive, Dead                    bool
	Self, Voter, Gateway, ReadOnly bool
}

// Condition is a node's state for operators. Events and the list of problems both get it from ConditionOf, so that they agree.
type Condition int

// These are the conditions.
const (
	Unremarkable Condition = iota
	Down
	// Drained is also the condition of a drained node that is dead, because its host is meant to be switched off.
	Drained
)

// ConditionOf returns the condition of a node that has not left its cluster.
func ConditionOf(dead, drained bool) Condition {
	switch {
	case drained:
		return Drained
	case dead:
		return Down
	}
	return Unremarkable
}

// Facts are what a node publishes about itself.
type Facts struct {
	Addresses map[string]string // of its listeners, by name
	ClockSkew time.Duration     // how far its clock is ahead of the cluster's time; 0 if that is small or unknown
	Drained   bool              // an operator has taken its host out
}

// Problem describes a node that is behind, or else can't be reached.
type Problem struct {
	ID, Name, Reason string
	Behind           bool
}

// Ping shows that a node responds. All releases serve it.
var Ping = Get[None]("/node/leader")

// Ask makes the call to the node with an id.
func (c Call[In, Out]) Ask(ctx context.Context, cluster Cluster, node string, in In) (Out, error) {
	out, _, err := c.AskAny(ctx, cluster, node, in)
	return out, err
}

// AskAny is like Ask, and reports whether the response may be from a read-only edge.
func (c Call[In, Out]) AskAny(ctx context.Context, cluster Cluster, node string, in In) (out Out, readOnly bool, err error) {
	member, _ := cluster.Member(node)
	readOnly = c.toReadOnly && member.ReadOnly
	client, address, err := cluster.Route(node, readOnly)
	if err == nil {
		out, err = c.Do(ctx, client, address, in)
	}
	return out, readOnly, err
}

// AskLeader makes the call to the leader, which may be this node. It waits for one until ctx is done.
func (c Call[In, Out]) AskLeader(ctx context.Context, cluster Cluster, in In) (out Out, err error) {
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	client, search, err := cluster.FindLeader(ctx)
	if err != nil {
		return out, err
	}
	return c.OnLeader(ctx, client, search, in, c.Local(cluster.Router()))
}
