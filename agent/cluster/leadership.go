package cluster

import (
	"context"
	"crypto/tls"
	"math/rand/v2"
	"sync"
	"time"

	"grapevine/internal/base/notify"
	"grapevine/internal/base/peer"
	"grapevine/internal/base/sleep"
	"grapevine/kv/consensus"
	"grapevine/kv/gossip"
)

const (
	// askEvery is how often a node outside of raft's configuration asks a voter for the leader.
	askEvery = 5 * time.Second
	// staleAfter is how long a node may know no leader before it reports that its data may be outdated.
	staleAfter = 5 * time.Second
)

// leadership holds what this node knows about the leader.
type leadership struct {
	*roster
	raft *consensus.Raft // nil on an edge, and until raft is open

	mu sync.Mutex // guards the fields below
	// heard is the last response of a voter in this node's epoch, on a node outside of raft's configuration.
	heard leaderResponse
	moved notify.Signal // heard has changed
	// chased is when voters were last asked because a request was waiting.
	chased time.Time
	since  time.Time // when a leader was last known
	own    time.Time // when a leader in this node's epoch was last known, without raft
	// mine means that this node leads and has applied everything committed before.
	mine bool
}

// leaderResponse is the leader according to a node. Address is empty if it is unknown.
type leaderResponse struct {
	Node    string `json:"node"`
	Address string `json:"address"`
	Term    uint64 `json:"term"`
	// Epoch is the epoch id of the responding node, in hex.
	Epoch string `json:"epoch"`
}

func (l *leadership) inRaft() bool { return l.raft != nil && l.raft.InRaft() }

// changed is called by raft when this node starts or stops leading.
func (l *leadership) changed(leads bool) {
	l.mu.Lock()
	l.mine = leads
	l.mu.Unlock()
	if g := l.met.Load(); g != nil {
		g.Refresh()
	}
}

func (l *leadership) leads() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.mine && !l.raft.Hangs()
}

// Leads reports whether this node leads its cluster.
func (n *Node) Leads() bool {
	m, err := n.in()
	return err == nil && m.raft != nil && m.lead.leads()
}

// APICertificate returns the certificate that the node shows to clients of its API.
func (n *Node) APICertificate() (*tls.Certificate, error) {
	m, err := n.in()
	if err != nil {
		return nil, err
	}
	return m.id.APICertificate(), nil
}

// CutOff returns for how long this node has not known a leader, or 0 if it knows one.
func (n *Node) CutOff() time.Duration {
	m, err := n.in()
	if err != nil || !m.lead.stale() {
		return 0
	}
	m.lead.mu.Lock()
	defer m.lead.mu.Unlock()
	return time.Since(m.lead.since)
}

// hears reports whether the node learns from its own raft which node leads. An edge, and a node whose disk
// hangs, must ask other nodes.
func (l *leadership) hears() bool { return l.inRaft() && !l.raft.Hangs() }

// hasAll reports whether this node leads and no other node can have newer changes, because no write is in
// progress.
func (l *leadership) hasAll() bool { return l.leads() && l.raft.HasAll() }

// response returns the current leader of this node's epoch.
func (l *leadership) response() leaderResponse {
	if l.hears() {
		to, here, _ := l.raft.Leader()
		node := l.roster.node
		if !here {
			node = leaderOf(l.raft)
		}
		return leaderResponse{node, to.Address, to.Term, epochOf(l.store)}
	}
	heard, _ := l.lastHeard()
	return heard
}

// leaderOf returns the id of the leader according to raft.
func leaderOf(raft *consensus.Raft) string {
	for _, peer := range raft.Peers() {
		if peer.Leader {
			return peer.Node
		}
	}
	return ""
}

func (l *leadership) node() gossip.NodeID { return gossip.NodeID(l.response().Node) }

// answers reports whether there is a leader, and so a quorum.
func (l *leadership) answers() bool { return l.response().Address != "" }

// follows reports whether there is a leader in the epoch of this node's store.
func (l *leadership) follows() bool {
	response := l.response()
	return response.Address != "" && response.Epoch == epochOf(l.store)
}

// ownFor is how long a node outside of raft's configuration assumes that its epoch's quorum still responds.
// Voters are asked at random, and some of them may be cut off from their leader.
const ownFor = 3 * askEvery

// ownQuorum reports whether the quorum of this node's epoch responds.
func (l *leadership) ownQuorum() bool {
	if l.follows() {
		return true
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return !l.own.IsZero() && time.Since(l.own) < ownFor && !l.inRaft()
}

// known returns the leader for writes of a node outside of raft's configuration. If the leader is unknown, it
// returns a voter of this node's epoch, which will redirect the caller.
func (l *leadership) known() (to consensus.Leader, changed <-chan struct{}) {
	heard, moved := l.lastHeard()
	if heard.Address == "" {
		if voter, ok := l.ownVoter(); ok {
			return consensus.Leader{Address: voter.Peer}, moved
		}
	}
	return consensus.Leader{Address: heard.Address, Term: heard.Term}, moved
}

// lastHeard returns heard, unless this node has changed its epoch since, and moved.
func (l *leadership) lastHeard() (leaderResponse, <-chan struct{}) {
	l.mu.Lock()
	heard, moved := l.heard, l.moved.Next()
	l.mu.Unlock()
	if !l.epochs.isOurs(heard.Epoch) {
		heard = leaderResponse{}
	}
	return heard, moved
}

// follow asks voters for their epoch, and for the leader while raft does not know it. It records when a leader was
// last known.
func (l *leadership) follow(ctx context.Context) {
	for {
		members := l.met.Load().Changed()
		l.ask(ctx)
		l.note()
		pause := askEvery/2 + rand.N(askEvery)
		if !l.answers() {
			pause /= 4
		}
		select {
		case <-time.After(pause):
		case <-members:
			if !sleep.For(ctx, time.Second) { // there may be many changes at once
				return
			}
		case <-ctx.Done():
			return
		}
	}
}

// ask asks one voter of this node's epoch, unless raft knows the leader, and all voters that are not known to be in it.
func (l *leadership) ask(ctx context.Context) {
	l.epochs.keep(l.members())
	var asked sync.WaitGroup
	defer asked.Wait()
	own, ok := l.ownVoter()
	if !ok {
		l.hear(leaderResponse{})
	}
	for _, voter := range l.otherVoters() {
		if !l.epochs.shares(voter) {
			asked.Go(func() { l.askForNewer(ctx, voter, askEvery) })
		}
	}
	if ok && !l.hears() {
		l.hear(l.askForLeader(ctx, own))
	}
}

// askForLeader asks a voter for the leader. That voter alone may be cut off, so the last leader is asked before it is
// forgotten. Forgetting it would abort the writes that are on their way.
func (l *leadership) askForLeader(ctx context.Context, voter gossip.Member) leaderResponse {
	response := l.askOne(ctx, voter, askEvery)
	if response.Address != "" {
		return response
	}
	heard, _ := l.lastHeard()
	if leader, known := l.find(heard.Node); known && alive(leader) && leader.ID != voter.ID {
		return l.askOne(ctx, leader, askEvery/2)
	}
	return response
}

// askOne returns the leader according to a voter, or the zero value if the voter does not respond or is in another epoch.
func (l *leadership) askOne(ctx context.Context, voter gossip.Member, timeout time.Duration) leaderResponse {
	response, err := callLeader.Within(timeout).Do(ctx, l.client, byID(voter.ID), peer.None{})
	if err != nil || response.Epoch == "" {
		if ctx.Err() == nil && l.epochs.shares(voter) {
			l.epochs.note(voter.ID, "") // until it responds again, a write to it would only have an unknown outcome
		}
		return leaderResponse{}
	}
	if l.epochs.note(voter.ID, response.Epoch); !l.epochs.isOurs(response.Epoch) {
		return leaderResponse{}
	}
	return response
}

func (l *leadership) hear(response leaderResponse) {
	epoch := epochOf(l.store)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.set(response, epoch)
}

// askForNewer asks a voter for the leader, and ignores a voter that knows less than this node has heard already.
func (l *leadership) askForNewer(ctx context.Context, voter gossip.Member, timeout time.Duration) {
	response := l.askOne(ctx, voter, timeout)
	if response.Epoch == "" || l.hears() {
		return
	}
	epoch := epochOf(l.store)
	l.mu.Lock()
	defer l.mu.Unlock()
	older := response.Term < l.heard.Term || response.Term == l.heard.Term && response.Address == ""
	if response.Epoch != l.heard.Epoch || !older {
		l.set(response, epoch)
	}
}

// set updates heard. The caller holds mu. epoch is this node's epoch id.
func (l *leadership) set(response leaderResponse, epoch string) {
	// Others may not know yet that this node's raft has stopped. If it believed them, it would confirm their error forever.
	if response.Node == l.roster.node {
		response.Node, response.Address = "", ""
	}
	if response.Address != "" && response.Epoch == epoch {
		l.own = time.Now()
	}
	if response != l.heard {
		l.heard = response
		l.moved.Notify()
	}
}

// chaseEvery is how often a node outside of raft's configuration asks for the leader while it has a request in
// progress. An isolated leader does not respond, and the voters elect another one within seconds.
const chaseEvery = 500 * time.Millisecond

// chase asks the voters except the leader until ctx, of a request, is done. Concurrent requests don't ask more
// often than one. It asks all voters at once, because gossip does not know yet which of them are dead.
func (l *leadership) chase(ctx context.Context) {
	var asked sync.WaitGroup
	defer asked.Wait()
	pause := chaseEvery
	if !l.hears() {
		if to, _ := l.known(); to.Address == "" {
			pause = 0 // the request has no node to go to
		}
	}
	for ; sleep.For(ctx, pause); pause = chaseEvery {
		if l.hears() || !l.mayChase() {
			continue
		}
		leader := l.response().Node
		for _, voter := range l.otherVoters() {
			if string(voter.ID) == leader {
				continue
			}
			asked.Go(func() { l.askForNewer(ctx, voter, 2*chaseEvery) })
		}
	}
}

func (l *leadership) mayChase() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if time.Since(l.chased) < chaseEvery/2 {
		return false
	}
	l.chased = time.Now()
	return true
}

func (l *leadership) note() {
	if l.answers() {
		l.mu.Lock()
		l.since = time.Now()
		l.mu.Unlock()
	}
}

// stale reports whether the node has known no leader for a while.
func (l *leadership) stale() bool {
	return l.missingFor() > staleAfter
}

// missingFor returns for how long the node has known no leader.
func (l *leadership) missingFor() time.Duration {
	if l.answers() {
		return 0
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return time.Since(l.since)
}
