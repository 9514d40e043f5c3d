package consensus

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"grapevine/internal/base/sleep"
)

// maxTransferTries is the number of attempts. If the first server can't take over, another one may.
const maxTransferTries = 2

// lagPoll is how often a leader that hands over checks whether its successor has caught up.
const lagPoll = 5 * time.Millisecond

// TransferLeadership makes another voter the leader, if this node leads. to is the voter's server id. If it is
// "", the most up-to-date reachable voter is chosen; raft itself might choose a dead one. It returns when the
// other node leads.
//
// Errors: a *NotLeaderError if this node does not lead; ErrNotMember if there is no such voter or no reachable
// one; otherwise raft's error, after which this node or another one leads.
func (r *Raft) TransferLeadership(ctx context.Context, to string) error {
	if r.isClosed() {
		return ErrClosed
	}
	return r.handOver(ctx, to)
}

// handOver does the work of TransferLeadership. Shutdown calls it too, after the Raft is marked as closed.
func (r *Raft) handOver(ctx context.Context, to string) error {
	i := r.instance()
	if i == nil || i.raft.State() != raft.Leader {
		return r.notLeader()
	}
	targets := r.targets(to)
	if len(targets) == 0 {
		return fmt.Errorf("leadership to %q: %w: no such voter is reachable", to, ErrNotMember)
	}
	// Until the transfer ends, mayWrite and stillLeads reject the writes and reads that need a leader.
	r.addHandingOver(1)
	defer r.addHandingOver(-1)
	var err error
	for n := range maxTransferTries {
		target := targets[n%len(targets)]
		if err = r.handOverTo(ctx, i, target); err == nil {
			r.log.Info("leadership was handed over", "to", target.ID)
			return nil
		}
		if ctx.Err() != nil || i.raft.State() != raft.Leader {
			break
		}
	}
	return err
}

// targets returns the reachable voters other than this node, the most up-to-date first. If to is not "", only the voter with that
// server id qualifies.
func (r *Raft) targets(to string) []Peer {
	peers := slices.DeleteFunc(r.Peers(), func(p Peer) bool {
		return p.ID == r.server() || p.Role != RoleVoter || !p.Reachable || to != "" && p.ID != to
	})
	slices.SortStableFunc(peers, func(a, b Peer) int { return cmp.Compare(a.Lag, b.Lag) })
	return peers
}

// handOverTo makes one attempt to transfer leadership to target, and waits until this node follows another leader.
func (r *Raft) handOverTo(ctx context.Context, i *instance, target Peer) error {
	if err := r.awaitCaughtUp(ctx, target.ID); err != nil {
		return fmt.Errorf("leadership to %s: %w", target.ID, err)
	}
	future := i.raft.LeadershipTransferToServer(raft.ServerID(target.ID), raft.ServerAddress(target.Address))
	err := i.awaitBy(ctx, func() raft.Future { return future })
	if err == nil {
		err = r.awaitOtherLeader(ctx)
	}
	if err != nil {
		return fmt.Errorf("leadership to %s: %w", target.ID, err)
	}
	return nil
}

// awaitCaughtUp waits until a server has the whole log. Raft would wait for that too, but its second attempt for a server
// whose replication hangs may never end, and the node then rejects all writes whenever it leads.
func (r *Raft) awaitCaughtUp(ctx context.Context, server string) error {
	deadline := time.Now().Add(r.o.config("").ElectionTimeout)
	for slices.ContainsFunc(r.Peers(), func(p Peer) bool { return p.ID == server && p.Lag > 0 }) {
		if time.Now().After(deadline) {
			return errors.New("the log of that server is behind, and has not caught up in time")
		}
		if !sleep.For(ctx, lagPoll) {
			return ctx.Err()
		}
	}
	return nil
}

// awaitOtherLeader waits until this node follows another leader. Raft only reports that this node no longer
// leads, which may have other reasons.
func (r *Raft) awaitOtherLeader(ctx context.Context) error {
	elected := time.After(2 * r.o.config("").ElectionTimeout)
	for {
		to, here, changed := r.leader()
		if to.Address != "" && !here {
			return nil
		}
		select {
		case <-changed:
		case <-elected:
			return ErrNoLeader
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

func (r *Raft) addHandingOver(n int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.handingOver += n
}

func (r *Raft) isHandingOver() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.handingOver > 0
}
