package consensus

import (
	"context"
	"time"

	"grapevine/kv"
)

// Propose executes a write on the leader, and retries across elections until ctx is done. If t has no ID, a
// random one is used. A caller that sets the ID may repeat the call without executing the write twice, unless
// 4,096 commits were made in between.
//
// Errors: the refusal by Check, Admit or the store; an *UnavailableError if no leader accepted the write; an
// *UnknownError if a leader may have executed it. The last two wrap ctx's error if it is done.
// A Result without Succeeded and without an error means that the transaction's compares failed.
func (r *Raft) Propose(ctx context.Context, t kv.Txn) (kv.Result, error) {
	return r.requests().propose(ctx, t, func(ctx context.Context, t kv.Txn) (kv.Result, error) {
		return r.proposeHere(ctx, 0, t)
	})
}

// DryRun lets the leader validate a write without executing it. It returns the same errors as Propose, except UnknownError.
func (r *Raft) DryRun(ctx context.Context, t kv.Txn) (kv.Result, error) {
	return r.requests().dryRun(ctx, t, func(ctx context.Context, t kv.Txn) (kv.Result, error) {
		return r.dryRunHere(ctx, 0, t)
	})
}

// Read returns this node's view once it includes everything that was acknowledged before the call on any node.
// Callers that accept older data read the Store directly. Errors: an *UnavailableError if no leader responds,
// and ctx's error if this node does not catch up in time.
func (r *Raft) Read(ctx context.Context) (kv.View, error) {
	return r.requests().read(ctx, func(ctx context.Context) (kv.Rev, error) { return r.readHere(ctx, 0) })
}

func (r *Raft) requests() requests {
	voters := r.o.Voters
	if voters == nil {
		voters = r.voters
	}
	return requests{route: route{leader: r.leader, voters: voters, quit: r.quit, timeout: r.o.LeaderTimeout}, store: r.o.Store, remote: r.o.Remote}
}

// Edge is the log of a node that is not in raft. It calls the leader. Its store gets commits by gossip.
type Edge struct {
	Store  *kv.Store
	Remote Remote
	// Leader returns the leader as far as this node knows. changed is closed when that may have changed. If it
	// is wrong or outdated, the called node returns the actual leader.
	Leader func() (to Leader, changed <-chan struct{})
	// Voters returns the ids of all voters, and of those that can't be reached.
	Voters func() (all, unreachable []string)
	// LeaderTimeout has the meaning of Options.LeaderTimeout.
	LeaderTimeout time.Duration
}

// Propose does the same as Raft.Propose.
func (e *Edge) Propose(ctx context.Context, t kv.Txn) (kv.Result, error) {
	return e.requests().propose(ctx, t, nil)
}

// DryRun does the same as Raft.DryRun.
func (e *Edge) DryRun(ctx context.Context, t kv.Txn) (kv.Result, error) {
	return e.requests().dryRun(ctx, t, nil)
}

// Read does the same as Raft.Read.
func (e *Edge) Read(ctx context.Context) (kv.View, error) {
	return e.requests().read(ctx, nil)
}

func (e *Edge) requests() requests {
	leader := func() (Leader, bool, <-chan struct{}) {
		to, changed := e.Leader()
		return to, false, changed
	}
	return requests{route: route{leader: leader, voters: e.Voters, timeout: e.LeaderTimeout}, store: e.Store, remote: e.Remote}
}
