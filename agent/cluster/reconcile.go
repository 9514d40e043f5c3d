package cluster

import (
	"context"
	"slices"
	"time"

	"grapevine/internal/base/peer"
	"grapevine/kv"
	"grapevine/kv/consensus"
	"grapevine/kv/gossip"
)

// This file supplies the leader's automatic choice of voters with its input. consensus.Raft.Reconcile decides which nodes to add,
// promote or remove. For that it regularly needs the list of the candidates, which are the nodes that may vote, with their health.

// candidates is what the leader knows about the nodes that may vote. Only the goroutine of reconcile uses it.
type candidates struct {
	*roster
	raft *consensus.Raft
	self func() selfResponse // of this node
	// seen has the state of each node, by id. It is reset when term changes, because nodes may die, return and get other server ids
	// while this node doesn't lead.
	seen map[string]candidateState
	// term is the leader and the Raft term for which seen is valid.
	term leaderResponse
	// goal is this node's revision at the previous check. A node that has reached it keeps up.
	goal kv.Rev
}

// candidateState is what the leader knows about one node. since is when the node was last seen to appear or disappear.
type candidateState struct {
	alive  bool
	since  time.Time
	server string // according to the node; empty: an edge
	asked  bool   // the node has responded since it appeared
	// couldVote means that the node is dead, and had a server id when it was alive.
	couldVote bool
	// broken means that the node has reported that it can't take part in Raft. behind means that it has not responded, or has not
	// reached candidates.goal. at is when broken was updated.
	broken, behind bool
	at             time.Time
}

// reconcile maintains the voters that the cluster should have, while this node leads.
func (m *member) reconcile(ctx context.Context) {
	c := &candidates{roster: m.roster, raft: m.raft, self: m.self}
	_ = m.raft.Reconcile(ctx, func() []consensus.Member { // it only returns ctx's error
		if term := m.lead.response(); term != c.term || c.seen == nil {
			c.seen, c.term, c.goal = map[string]candidateState{}, term, c.store.View().Rev()
		}
		members := m.withoutDiverged(c.list(ctx))
		stopped := m.owners.stopped()
		for i, member := range members {
			members[i].Stopped = !member.Alive && stopped[kv.OwnerID(member.Node)]
		}
		m.noteShortage(c.term, members)
		return members
	})
	m.gossip.Refresh()
}

// withoutDiverged removes the nodes outside raft whose history contradicts the leader's. An operator who settles an alarm
// removes such a node from raft. If it were added again before it stops, its alarm would block writes until its next start.
func (m *member) withoutDiverged(members []consensus.Member) []consensus.Member {
	for _, alarm := range m.contradictions() {
		if _, inRaft := m.serverOf(string(alarm.Node)); !inRaft && m.stopsWrites(alarm) {
			members = slices.DeleteFunc(members, func(other consensus.Member) bool { return other.Node == string(alarm.Node) })
		}
	}
	return members
}

// countDeadFor is how long a dead node outside raft counts for the number of voters. Otherwise the removal of a dead
// voter could make the cluster want fewer voters before the replacement has its vote.
const countDeadFor = 10 * time.Minute

// list returns the nodes that may vote, and all servers in Raft's configuration. A server that gossip doesn't list counts as dead.
func (c *candidates) list(ctx context.Context) []consensus.Member {
	inRaft, again := map[string]string{}, map[string]bool{} // by node
	for _, peer := range c.raft.Peers() {
		inRaft[peer.Node] = peer.ID
		again[peer.Node] = !peer.Reachable || peer.Role == consensus.RoleLearner
	}
	goal := c.store.View().Rev()
	defer func() { c.goal = goal }()
	all := c.members()
	c.refresh(ctx, all, func(other gossip.Member) bool {
		failed := inRaft[string(other.ID)] != "" && other.Role == gossip.Edge // its disk or log has failed, or it was just added
		return again[string(other.ID)] || failed
	})
	var members []consensus.Member
	for _, other := range all {
		node := string(other.ID)
		s := c.seen[node]
		server, votes := s.server, s.server != ""
		if !s.asked { // it is dead or does not respond: assume that its role is unchanged
			server, votes = inRaft[node], inRaft[node] != "" || s.couldVote && time.Since(s.since) < countDeadFor
		}
		if !votes && inRaft[node] == "" {
			continue // an edge
		}
		members = append(members, consensus.Member{
			Node: node, Server: server, Address: other.Peer, Region: other.Region,
			Votes: votes, Demoted: isDemoted(c.store, node), Alive: alive(other), Since: time.Since(s.since), Left: other.Status == gossip.Left,
			Broken: s.broken, Behind: s.behind,
		})
	}
	for node, server := range inRaft {
		if !slices.ContainsFunc(all, func(m gossip.Member) bool { return string(m.ID) == node }) { // not seen since this node started
			s := c.note(node, false)
			members = append(members, consensus.Member{Node: node, Server: server, Votes: true, Since: time.Since(s.since)})
		}
	}
	return members
}

// brokenFor is how long a node that could not take part in raft is not asked again.
const brokenFor = 10 * time.Second

// selfCallsAtOnce is the number of nodes that refresh asks at a time. A new leader asks all nodes before it can replace a voter.
const selfCallsAtOnce = 256

// refresh records which nodes are alive, and asks new ones for their server ids. If again returns true, it also asks a
// node that has answered before: one that is silent in raft may have restarted with another id since the last
// check, and a learner may be ready to become a voter.
func (c *candidates) refresh(ctx context.Context, members []gossip.Member, again func(gossip.Member) bool) {
	var due []gossip.Member
	for _, other := range members {
		s := c.note(string(other.ID), alive(other))
		if s.alive && !other.ReadOnly && (!s.asked || again(other) || s.broken && time.Since(s.at) > brokenFor) {
			due = append(due, other)
		}
	}
	sightings := peer.Map(due, selfCallsAtOnce, func(other gossip.Member) candidateState {
		s := c.seen[string(other.ID)]
		response, err := c.ask(ctx, other)
		s.behind = err != nil || response.isBehind(c.goal)
		if err == nil && response.inSameEpoch(c.store) {
			s.server, s.asked = response.Server, true
			s.broken, s.at = response.Problem != "", time.Now()
		}
		return s
	})
	for i, other := range due {
		c.seen[string(other.ID)] = sightings[i]
	}
}

// note records whether a node is alive, and returns the node's state. The state starts anew when the node appears or disappears.
func (c *candidates) note(node string, alive bool) candidateState {
	s, known := c.seen[node]
	if !known || s.alive != alive {
		s = candidateState{alive: alive, since: time.Now(), couldVote: s.server != ""}
		c.seen[node] = s
	}
	return s
}

// selfTimeout is the time limit of a call of callSelf.
const selfTimeout = time.Second

// ask returns a node's server id and state in Raft. It makes no call if the node is this one.
func (c *candidates) ask(ctx context.Context, other gossip.Member) (selfResponse, error) {
	if string(other.ID) == c.node {
		return c.self(), nil
	}
	return callSelf.Within(selfTimeout).Do(ctx, c.client, byID(other.ID), peer.None{})
}
