package consensus

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"grapevine/internal/base/sleep"
)

const (
	reconcileEvery = time.Second
	reconcileFor   = 10 * time.Second // time limit of one change
	responsePoll   = 10 * time.Millisecond
)

// Reconcile executes the steps of Decide, whenever this node leads, until ctx is done. It returns ctx's error.
// members is called before every step. It must include dead nodes until they have left: a server without a
// member is never changed.
func (r *Raft) Reconcile(ctx context.Context, members func() []Member) error {
	var ended uint64 // index of the log's last entry at the last check
	failures := newRepeats()
	pause := reconcileEvery
	for {
		if !sleep.For(ctx, pause) {
			return ctx.Err()
		}
		pause = reconcileEvery
		servers, index, leads := r.committed()
		if !leads {
			ended = 0 // in a later term, a learner that has only reached this index is behind
			continue
		}
		known := members()
		lag, last := r.lags(ended)
		ended = last
		step, why, ok := Decide(NodeState{Members: known, Servers: servers, Leader: r.server(), Lag: lag, Silent: r.silences(servers)})
		if !ok && r.SnapshotProblem() == nil {
			continue
		}
		err := r.step(ctx, step, index, ok)
		if err == nil && ok {
			failures = newRepeats()
			r.log.Info("voters were changed", "change", step.String(), "why", why)
			if len(step.newVoters(toConfiguration(servers).Servers)) == 2 { // writes now stop if either fails
				pause = responsePoll
			}
		}
		if err == nil {
			continue
		}
		if _, due := failures.next(step.String()); due && ok {
			r.log.Warn("voters were not changed", "change", step.String(), "why", why, "err", err)
		} else if due {
			r.log.Warn("new nodes can't catch up", "err", err)
		}
	}
}

// committed returns the configuration and its index, if this node leads and has settled, see settle.
func (r *Raft) committed() (servers []Server, index uint64, leads bool) {
	i := r.instance()
	if i == nil {
		return nil, 0, false
	}
	if _, settled := i.isSettled(); !settled {
		return nil, 0, false
	}
	c, index := i.configuration()
	return fromConfiguration(c), index, true
}

// step makes the change if due is true. If the change adds a learner, or the last snapshot failed, it first
// takes a snapshot. reconcileFor does not limit the snapshot, because its duration depends on the size of the
// store.
func (r *Raft) step(ctx context.Context, change Change, index uint64, due bool) error {
	if i := r.instance(); i != nil && (change.Kind == AddLearner || r.SnapshotProblem() != nil) {
		if err := i.freshen(ctx, r.snapshotState); err != nil || !due {
			return err
		}
	}
	ctx, cancel := context.WithTimeout(ctx, reconcileFor)
	defer cancel()
	if err := r.awaitNewVoters(ctx, change); err != nil {
		return err
	}
	return r.Change(ctx, change, index)
}

// newVoters returns the voters after the change, or nil if they stay the same.
func (c Change) newVoters(servers []raft.Server) []string {
	voters := voterIDs(servers)
	at := slices.Index(voters, c.Server)
	switch {
	case c.Kind == Promote:
		return append(voters, c.Server)
	case at >= 0 && (c.Kind == Demote || c.Kind == Remove):
		return slices.Delete(voters, at, at+1)
	}
	return nil
}

// awaitNewVoters waits until a majority of the voters after a change has responded to a new call. A server that failed a
// moment ago still counts as healthy, and a change that needs it could be neither committed nor undone.
func (r *Raft) awaitNewVoters(ctx context.Context, change Change) error {
	i := r.instance()
	if i == nil {
		return r.notLeader()
	}
	voters := change.newVoters(i.servers())
	term, before := i.raft.CurrentTerm(), r.transport.sent.Load()
	for voters != nil && !r.isConfirmedBy(voters, i, term, before) {
		if !sleep.For(ctx, responsePoll) {
			return errors.New("no majority of the new voters responds")
		}
	}
	return nil
}

// lags returns the number of log entries that each reachable server lacks. It only counts entries up to the
// index ended, which is the last index at the previous check. last is the log's last index now. So a learner
// that keeps up with the writes lacks no entries, regardless of the number and size of the writes.
func (r *Raft) lags(ended uint64) (lags map[string]uint64, last uint64) {
	i := r.instance()
	if i == nil {
		return nil, 0
	}
	last = i.raft.LastIndex()
	if ended == 0 || ended > last {
		ended = last
	}
	lags = map[string]uint64{}
	for _, peer := range r.Peers() {
		if peer.Reachable {
			has := r.transport.peers.get(raft.ServerID(peer.ID)).last
			lags[peer.ID] = ended - min(has, ended)
		}
	}
	return lags, last
}

// silences returns how long each unreachable server has not responded.
func (r *Raft) silences(servers []Server) map[string]time.Duration {
	silences := map[string]time.Duration{}
	for _, server := range servers {
		if silent := r.transport.peers.silence(raft.ServerID(server.ID)); silent > 0 && server.ID != r.server() {
			silences[server.ID] = silent
		}
	}
	return silences
}
