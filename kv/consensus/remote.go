package consensus

import (
	"context"
	"time"

	"grapevine/kv"
)

// maxCallTimeout is the maximum time that a leader spends on a call, because the caller may have disconnected. The largest
// write needs minutes on a slow link.
const maxCallTimeout = 10 * time.Minute

// Leader is the leader as a node knows it. It may be outdated.
type Leader struct {
	// Address is the leader's host and port, or "" if it is unknown.
	Address string
	// Term is the raft term of the leadership. The leader refuses calls for another term, because a delayed call
	// must not be executed after its caller has tried another leader.
	Term uint64
}

// Remote calls the leader. A *NotLeaderError means that the other node does not lead in that term, an
// *UnreachableError that nothing was sent, and an *UnknownError that there was no response. Any other error is
// the leader's response. Client implements it over HTTP.
type Remote interface {
	Propose(ctx context.Context, to Leader, t kv.Txn) (kv.Result, error)
	DryRun(ctx context.Context, to Leader, t kv.Txn) (kv.Result, error)
	// Read returns a revision that includes everything acknowledged before the call. The leader confirms that it
	// leads.
	Read(ctx context.Context, to Leader) (kv.Rev, error)
}
