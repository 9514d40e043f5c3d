package cluster

import (
	"context"
	"errors"
	"maps"
	"math/rand/v2"
	"slices"
	"time"

	"grapevine/internal/base/peer"
	"grapevine/internal/base/sleep"
	"grapevine/kv"
	"grapevine/kv/ephemeral"
	"grapevine/kv/gossip"
)

// This file finds out when a starting node has "caught up", that is, serves everything that its cluster serves: the stored
// configuration and the announced instances. A node that has data on its disk stops trying after CatchUpTime. A node without data,
// because it is new or has lost its store, tries for as long as it takes.

// localNew is set before a node asks to join, and deleted when it first serves the configuration of its cluster.
const localNew = "cluster/new"

// Joining reports whether the node was told to join a cluster, and has not served the cluster's configuration yet.
// A restart does not change the result.
func (n *Node) Joining() bool { return n.joining.Load() }

// CaughtUp reports whether the node has served everything that its cluster served, at some time since it started.
func (n *Node) CaughtUp() bool { return n.caughtUp.Load() }

const (
	// catchUpEvery is how often a starting node checks whether it has caught up.
	catchUpEvery = 200 * time.Millisecond
	// catchUpCall is the timeout of a request to another node and of the wait for its revision. After it, the node asks again.
	catchUpCall = time.Second
	// CatchUpTime is how long a node that has data on its disk tries to catch up before it counts as ready anyway.
	CatchUpTime = 30 * time.Second
	// instancesTime limits the wait for announced instances. The instances of a dead node are shown only after unlistedTime.
	instancesTime = unlistedTime + 5*time.Second
)

// awaitCluster returns when the node serves everything that its cluster serves, or when ctx is done. After an error the
// node must stop.
func (m *member) awaitCluster(ctx context.Context) error {
	n := m.n
	empty := n.Joining() || n.Lacking()
	if !empty {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, CatchUpTime)
		defer cancel()
	}
	for !m.hasLeadersState(ctx) && !(empty && m.hasOthersState(ctx)) {
		if !n.Behind() && m.lead.response().Node == "" { // other nodes with the old gossip key may be listed
			m.reachMissing(ctx)
		}
		if !sleep.For(ctx, catchUpEvery) {
			return nil
		}
	}
	if err := m.checkLeaderRelease(ctx); err != nil {
		return err
	}
	timing, cancel := context.WithTimeout(ctx, catchUpCall)
	_ = m.measureTime(timing) // windows and schedules need it; after an error, the node's own clock is used for a moment
	cancel()
	m.awaitInstances(ctx)
	rev := n.rev()
	for n.o.Gateway != nil && n.serves().rev.Compare(rev) < 0 && sleep.For(ctx, catchUpEvery/10) {
	}
	if ctx.Err() == nil {
		m.noteCaughtUp(empty, rev)
	}
	return nil
}

// noteCaughtUp records that the node serves its cluster's state. wasEmpty means that it has started without that state.
func (m *member) noteCaughtUp(wasEmpty bool, rev kv.Rev) {
	n := m.n
	if n.Returning() && !m.left.Load() { // it may have left again meanwhile
		if err := n.o.Store.DeleteLocal(localLeft); err != nil {
			n.o.Logger.Warn("can't record that this node has returned to its cluster, so the next start needs --join again", "err", err)
		}
	}
	n.caughtUp.Store(true)
	if !wasEmpty {
		return
	}
	n.joining.Store(false)
	if n.lacking.Swap(false) {
		n.o.Logger.Info("this node's data is restored", "rev", rev.String())
	}
	if err := errors.Join(n.o.Store.DeleteLocal(localLacking), n.o.Store.DeleteLocal(localNew)); err != nil {
		n.o.Logger.Warn("can't record that this node has its cluster's data, so the next start waits for the cluster again", "err", err)
	}
}

// Behind reports whether a node that gossip doesn't list has responded with a newer revision since this node started.
func (n *Node) Behind() bool { return n.behind.Load() }

// reachMissing asks a random node that gossip remembers but can't reach for its revision, and sets Node.behind if that revision is
// newer. The call uses TLS, so it works even if the gossip key was replaced while this node was off.
func (m *member) reachMissing(ctx context.Context) {
	missing := m.gossip.Missing()
	if len(missing) == 0 {
		return
	}
	head, err := callHead.Within(catchUpCall).Do(ctx, m.client, missing[rand.IntN(len(missing))], peer.None{})
	if err == nil && head.rev().Compare(m.n.rev()) > 0 {
		m.n.behind.Store(true)
	}
}

// hasLeadersState reports whether the store has everything that the leader has committed.
func (m *member) hasLeadersState(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, catchUpCall)
	defer cancel()
	return m.n.Read(ctx) == nil
}

// hasOthersState reports whether the store has everything that the other nodes have. It replaces hasLeadersState while there is no
// leader.
func (m *member) hasOthersState(ctx context.Context) bool {
	have := m.n.rev()
	applied, others := m.gossip.Applied(), m.others()
	if len(others) == 0 || have.Rev == 0 {
		return false
	}
	heardAll := true
	for _, other := range others {
		at, known := applied[other.ID]
		if at.Rev.Compare(have) > 0 {
			return false
		}
		heardAll = heardAll && known
	}
	if m.n.Lacking() { // the voters may have lost their stores too
		return heardAll
	}
	for _, at := range applied { // the node that was sending its data may have died
		if at.Rev.Compare(have) > 0 {
			return false
		}
	}
	// In a large cluster it takes minutes to hear from all nodes, so one voter is enough.
	voter, lives := m.anyVoter()
	if heardAll || !lives {
		return heardAll
	}
	head, err := callHead.Within(catchUpCall).Do(ctx, m.client, voter.Peer, peer.None{})
	return err == nil && head.Rev > 0 && head.rev().Compare(have) <= 0
}

// awaitInstances waits until the gateway serves the announced instances that another node serves, up to instancesTime.
func (m *member) awaitInstances(ctx context.Context) {
	if m.n.o.Gateway == nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, instancesTime)
	defer cancel()
	marks, err := m.askInstances(ctx)
	for ; err != nil && sleep.For(ctx, catchUpEvery); marks, err = m.askInstances(ctx) {
	}
	m.owners.setServedElsewhere(maps.Clone(marks))
	delete(marks, kv.OwnerID(m.node))
	for {
		for _, s := range m.store.Owners() {
			if s.Purged || s.State != ephemeral.Unlisted && s.Mark.Compare(marks[s.Owner]) >= 0 {
				delete(marks, s.Owner)
			}
		}
		if len(marks) == 0 || !sleep.For(ctx, catchUpEvery/10) {
			break
		}
	}
	if err = errors.Join(err, m.n.o.Gateway.WaitOwned(ctx, kv.OwnerID(m.node), kv.OwnerMark{})); m.ctx.Err() == nil && (err != nil || len(marks) > 0) {
		m.log.Warn("some announced instances may not have arrived yet", "owners", len(marks), "err", err)
	}
}

// askInstances asks another node for the result of its instanceMarks. It prefers the leader, and then a voter. It returns nil without
// an error if this node leads and there is no node to ask.
func (m *member) askInstances(ctx context.Context) (map[kv.OwnerID]kv.OwnerMark, error) {
	others, leader := slices.DeleteFunc(m.others(), isReadOnly), m.lead.response().Node
	if len(others) == 0 && leader != m.node {
		return nil, errors.New("no other node is known")
	}
	if len(others) == 0 {
		return nil, nil
	}
	asked, lives := m.anyVoter()
	if !lives {
		asked = others[rand.IntN(len(others))]
	}
	if i := slices.IndexFunc(others, func(other gossip.Member) bool { return string(other.ID) == leader }); i >= 0 {
		asked = others[i]
	}
	response, err := callOwner.Within(catchUpCall).Do(ctx, m.client, asked.Peer, ownerRequest{Owner: kv.OwnerID(m.node), Instances: true})
	return response.Instances, err
}

// instanceMarks returns the nodes that own a visible instance in the store, each with its mark: the position up to which the store
// has that node's changes.
func instanceMarks(store *kv.Store) map[kv.OwnerID]kv.OwnerMark {
	marks := map[kv.OwnerID]kv.OwnerMark{}
	for entry := range store.View().Under("gateway/instances/") {
		if _, seen := marks[kv.OwnerID(entry.By)]; !seen {
			marks[kv.OwnerID(entry.By)], _ = store.OwnerMark(kv.OwnerID(entry.By))
		}
	}
	return marks
}
