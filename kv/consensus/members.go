package consensus

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/raft"
)

// reachableFor is how long a server counts as reachable after its last message: a few heartbeats, or an
// election.
const reachableFor = 3 * time.Second

// changeTimeout is how long a configuration change waits for the previous one.
const changeTimeout = 5 * time.Second

// Server is one server of raft's configuration.
type Server struct {
	ID, Address string
	Voter       bool // otherwise a learner: it receives the log, but has no vote
}

// Role is a node's part in raft.
type Role string

const (
	RoleNone    Role = "edge"    // not in the configuration
	RoleLearner Role = "learner" // receives the log, but has no vote
	RoleVoter   Role = "voter"
)

// Peer is a server of the configuration, with its state for operators.
type Peer struct {
	Node    string
	ID      string
	Address string
	Role    Role
	Leader  bool // false for every peer while this node's disk hangs
	// Reachable means that it has sent this node a message recently. Only the leader hears from all servers.
	Reachable bool
	// Lag is the number of entries that its log is behind the leader's. It is 0 on nodes that don't lead,
	// because only the leader knows.
	Lag uint64
	// Unsent is the error that keeps this node, as the leader, from sending the peer a snapshot, and UnsentSince
	// is when it first failed. Unsent is "" if the last snapshot arrived or the peer needs none.
	Unsent      string
	UnsentSince time.Time
}

// Peers returns the servers of the newest configuration that this node knows, sorted by id.
func (r *Raft) Peers() []Peer {
	i := r.instance()
	if i == nil {
		return nil
	}
	_, leader := i.raft.LeaderWithID()
	if r.watch.Hangs() { // raft has not noticed that another node leads
		leader = ""
	}
	var peers []Peer
	for _, server := range i.servers() {
		peers = append(peers, r.peer(i, server, leader))
	}
	slices.SortFunc(peers, func(a, b Peer) int { return cmp.Compare(a.ID, b.ID) })
	return peers
}

// peer describes a server of the configuration, as this node sees it.
func (r *Raft) peer(i *instance, server raft.Server, leader raft.ServerID) Peer {
	p := Peer{
		Node: NodeOf(string(server.ID)), ID: string(server.ID), Address: string(server.Address),
		Role: roleOf(server), Leader: server.ID == leader,
	}
	if p.ID == r.server() {
		p.Reachable = true
		return p
	}
	known := r.transport.peers.get(server.ID)
	p.Reachable = time.Since(known.heard) <= reachableFor
	if string(leader) == r.server() {
		if last := i.raft.LastIndex(); last > known.last {
			p.Lag = last - known.last
		}
		if known.unsent != nil {
			p.Unsent, p.UnsentSince = known.unsent.Error(), known.unsentSince
		}
	}
	return p
}

// Role returns this node's part in the newest configuration that it knows.
func (r *Raft) Role() Role {
	i := r.instance()
	if i == nil {
		return RoleNone
	}
	self := raft.ServerID(r.server())
	for _, server := range i.servers() {
		if server.ID == self {
			return roleOf(server)
		}
	}
	return RoleNone
}

func roleOf(server raft.Server) Role {
	if server.Suffrage == raft.Voter {
		return RoleVoter
	}
	return RoleLearner
}

// InRaft reports whether this node is in the newest configuration that it knows, even while raft restarts and after
// Shutdown. It returns false if raft can't run, for example because the log is unreadable. Options.Store says what may
// be merged meanwhile.
func (r *Raft) InRaft() bool {
	r.mu.Lock()
	stopped, was := r.current == nil && r.problem == nil, r.wasMember
	r.mu.Unlock()
	if stopped {
		return was
	}
	return r.Role() != RoleNone
}

// HasAll reports whether this node leads and its store has everything that was committed before the call. It
// returns false during a write, because other nodes may get the change before this one.
func (r *Raft) HasAll() bool {
	if r.writing.Load() {
		return false
	}
	i := r.instance()
	if i == nil {
		return false
	}
	_, settled := i.isSettled()
	return settled
}

// Leader returns the leader as far as this node knows, and whether it is this node. changed is closed when that
// may have changed.
func (r *Raft) Leader() (to Leader, here bool, changed <-chan struct{}) {
	to, here, changed = r.leader()
	if r.instance() == nil || r.watch.Hangs() { // then leader returns only a guess
		return Leader{}, false, changed
	}
	return to, here, changed
}

// voters returns the ids of all voters, and the ids of the unreachable voters.
func (r *Raft) voters() (all, unreachable []string) {
	for _, peer := range r.Peers() {
		if peer.Role != RoleVoter {
			continue
		}
		all = append(all, peer.ID)
		if !peer.Reachable {
			unreachable = append(unreachable, peer.ID)
		}
	}
	return all, unreachable
}

func voterIDs(servers []raft.Server) []string {
	var ids []string
	for _, server := range servers {
		if server.Suffrage == raft.Voter {
			ids = append(ids, string(server.ID))
		}
	}
	return ids
}

func toConfiguration(servers []Server) raft.Configuration {
	var c raft.Configuration
	for _, server := range servers {
		suffrage := raft.Nonvoter
		if server.Voter {
			suffrage = raft.Voter
		}
		c.Servers = append(c.Servers, raft.Server{Suffrage: suffrage, ID: raft.ServerID(server.ID), Address: raft.ServerAddress(server.Address)})
	}
	return c
}

func fromConfiguration(c raft.Configuration) []Server {
	var servers []Server
	for _, server := range c.Servers {
		servers = append(servers, Server{ID: string(server.ID), Address: string(server.Address), Voter: server.Suffrage == raft.Voter})
	}
	slices.SortFunc(servers, func(a, b Server) int { return cmp.Compare(a.ID, b.ID) })
	return servers
}

// Configuration returns the last committed configuration that this node knows, and its index for Change.
func (r *Raft) Configuration() (servers []Server, index uint64) {
	i := r.instance()
	if i == nil {
		return nil, 0
	}
	c, index := i.configuration()
	return fromConfiguration(c), index
}

// configuration returns the last applied configuration, or the configuration of the newest snapshot if it is newer, because
// the snapshot may come from another node.
func (i *instance) configuration() (raft.Configuration, uint64) {
	c, index := i.machine.configuration()
	metas, err := i.store.snapshots.List()
	if err == nil && len(metas) > 0 && metas[0].ConfigurationIndex > index {
		return metas[0].Configuration, metas[0].ConfigurationIndex
	}
	return c, index
}

// ChangeKind is what a Change does to a server.
type ChangeKind string

const (
	// AddLearner adds a new server without a vote.
	AddLearner ChangeKind = "add learner"
	// Promote gives a learner a vote.
	Promote ChangeKind = "promote"
	// Demote makes a voter a learner.
	Demote ChangeKind = "demote"
	// Remove removes a server.
	Remove ChangeKind = "remove"
	// Move changes a server's address.
	Move ChangeKind = "move"
	// HandOver makes a server the leader, and does not change the configuration.
	HandOver ChangeKind = "hand over"
)

// Change is one step from one configuration to the next.
type Change struct {
	Kind    ChangeKind
	Server  string
	Address string // the server's address; only for AddLearner and Move
}

func (c Change) String() string { return string(c.Kind) + " " + c.Server }

// Change changes the configuration by one step, if this node leads. previous is the index of the configuration
// on which the step is based. If the configuration has changed since, the step is refused. It returns when the
// change is committed.
//
// Errors: a *NotLeaderError; ErrNotMember; a *RefusedError if nothing was changed; an *UnknownError if the
// change was started and may still take effect. Configuration shows whether it has.
func (r *Raft) Change(ctx context.Context, c Change, previous uint64) error {
	if c.Kind == HandOver {
		return r.TransferLeadership(ctx, c.Server)
	}
	i := r.instance()
	if i == nil {
		return r.notLeader()
	}
	if _, err := i.settleBy(ctx); err != nil {
		return cmp.Or(ctx.Err(), r.notLeader())
	}
	if c.Kind == AddLearner {
		if err := i.freshen(ctx, r.snapshotState); err != nil {
			return &RefusedError{Message: fmt.Sprintf("%s: %v", c, err)}
		}
	}
	configuration, _ := i.configuration()
	future, err := i.change(c, fromConfiguration(configuration), previous)
	if errors.Is(err, ErrNotMember) {
		return fmt.Errorf("%s: %w", c, err)
	}
	if err != nil {
		return &RefusedError{Message: fmt.Sprintf("%s: %v", c, err)}
	}
	err = i.awaitBy(ctx, func() raft.Future { return future })
	switch {
	case err == nil:
		return nil
	case errors.Is(err, raft.ErrNotLeader):
		return r.notLeader()
	case ctx.Err() != nil, errors.Is(err, raft.ErrLeadershipLost), errors.Is(err, raft.ErrRaftShutdown), errors.Is(err, raft.ErrAbortedByRestore):
		return &UnknownError{Err: fmt.Errorf("%s: %w", c, err)}
	}
	// If another change came first, Configuration must show it. An error only means that the caller can't try again.
	_ = i.machine.wait(ctx, i.raft.CommitIndex())
	return &RefusedError{Message: fmt.Sprintf("%s: %v", c, err)}
}

// change checks that c is possible with the current servers, and passes it to raft. previous is the index of the configuration on
// which c is based.
func (i *instance) change(c Change, servers []Server, previous uint64) (raft.Future, error) {
	id, address := raft.ServerID(c.Server), raft.ServerAddress(c.Address)
	at := slices.IndexFunc(servers, func(s Server) bool { return s.ID == c.Server })
	if c.Kind == AddLearner {
		if at >= 0 {
			return nil, errors.New("the server is already in the configuration")
		}
		return i.raft.AddNonvoter(id, address, previous, changeTimeout), nil
	}
	if at < 0 {
		return nil, ErrNotMember
	}
	switch server := servers[at]; {
	case c.Kind == Promote && !server.Voter:
		return i.raft.AddVoter(id, raft.ServerAddress(server.Address), previous, changeTimeout), nil
	case c.Kind == Demote && server.Voter:
		return i.raft.DemoteVoter(id, previous, changeTimeout), nil
	case c.Kind == Remove:
		return i.raft.RemoveServer(id, previous, changeTimeout), nil
	case c.Kind == Move && server.Voter:
		return i.raft.AddVoter(id, address, previous, changeTimeout), nil
	case c.Kind == Move:
		return i.raft.AddNonvoter(id, address, previous, changeTimeout), nil
	}
	return nil, fmt.Errorf("can't %s server %s: it already has that role", c.Kind, c.Server)
}
