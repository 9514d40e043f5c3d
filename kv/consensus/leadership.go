package consensus

import (
	"time"

	"github.com/hashicorp/raft"
)

// leader returns the leader that this node knows. If the node knows none, leader returns another voter, which may know
// the leader. changed is closed when the leader may have changed.
func (r *Raft) leader() (to Leader, here bool, changed <-chan struct{}) {
	// While its disk hangs, raft does not notice that the other nodes have a new leader.
	hangs := r.watch.Hangs()
	var others []string
	if hangs {
		others = r.otherVoters()
	}
	r.mu.Lock()
	i, changed := r.current, r.moved.Next()
	if hangs && i != nil && len(others) > 0 {
		i = nil
		if len(r.fallback) == 0 {
			r.fallback = others
		}
	}
	if i == nil && len(r.fallback) > 0 {
		// The other node returns the actual leader.
		to.Address = r.fallback[0]
		r.fallback = append(r.fallback[1:len(r.fallback):len(r.fallback)], to.Address)
	}
	r.mu.Unlock()
	if i == nil {
		return to, false, changed
	}
	address, id := i.raft.LeaderWithID()
	return Leader{Address: string(address), Term: i.raft.CurrentTerm()}, string(id) == r.server(), changed
}

// settleAgain is the pause before a leader retries settle, for example after a failed transfer.
const settleAgain = 100 * time.Millisecond

// watchLeadership notifies goroutines that wait for a leader, and calls OnLeadership, until the instance ends.
func (r *Raft) watchLeadership(i *instance) {
	seen := make(chan raft.Observation, 1) // one pending notification is enough
	observer := raft.NewObserver(seen, false, func(o *raft.Observation) bool {
		_, ok := o.Data.(raft.LeaderObservation)
		return ok
	})
	i.raft.RegisterObserver(observer)
	defer i.raft.DeregisterObserver(observer)
	leads := false
	tell := func(now bool) {
		if leads != now {
			leads = now
			r.transport.peers.forgetTerm()
			r.o.OnLeadership(now)
		}
	}
	defer tell(false)
	for {
		var again <-chan time.Time
		if elected := i.raft.State() == raft.Leader; !elected {
			tell(false)
			r.transport.streams.abortTransfers()
		} else if _, err := i.settle(); err == nil {
			tell(true)
		} else {
			again = time.After(settleAgain)
		}
		select {
		case <-seen:
			r.moved.Notify()
		case <-i.raft.LeaderCh():
			r.moved.Notify()
		case <-again:
		case <-i.ending:
			return
		}
	}
}
