package cluster

import (
	"context"
	"slices"
	"sync"
	"time"

	"grapevine/internal/base/peer"
	"grapevine/internal/base/sleep"
	"grapevine/internal/base/xslices"
	"grapevine/kv/consensus"
)

// This file keeps a voter's stop from ending the quorum. For example, one of three voters is down, and a second is told to stop. If a
// learner is running, the second voter first has it promoted, so that the cluster still accepts writes afterwards.

const (
	// keepQuorumFor is the longest delay of a stop. It is longer than hearingTime, which a promotion may wait, and leaves enough of a
	// stop's five seconds to transfer leadership and notify the others.
	keepQuorumFor = 3500 * time.Millisecond
	// stopNewsTime is how long gossip may take to report that a voter has stopped.
	stopNewsTime = 600 * time.Millisecond
	// keepQuorumPoll is the pause between two checks during that delay.
	keepQuorumPoll = 50 * time.Millisecond
)

// keepQuorum delays a stop that would end the quorum, until a learner has replaced a voter that is down. It gives up as soon as
// that is impossible, as when the whole cluster stops.
func (m *member) keepQuorum(ctx context.Context) {
	var promoting sync.WaitGroup
	defer promoting.Wait()
	ctx, cancel := context.WithTimeout(ctx, keepQuorumFor)
	defer cancel()
	m.learnOfStops(ctx)
	if needed, _ := m.isNeededForQuorum(); !needed || ctx.Err() != nil {
		return
	}
	replacements := m.replacements(ctx)
	promoting.Go(func() { m.promoteOneOf(ctx, replacements) })
	for {
		needed, shrinks := m.isNeededForQuorum()
		canChange := shrinks || slices.ContainsFunc(replacements, m.isAlive)
		if !needed || !canChange {
			return
		}
		if !sleep.For(ctx, keepQuorumPoll) {
			m.log.Warn("no learner has got a vote in time: writes stop until a voter returns")
			return
		}
	}
}

// learnOfStops waits until gossip has reported the voters that no longer answer a call. The news of a stop can arrive after that
// node has exited, and a script may already be stopping this one.
func (m *member) learnOfStops(ctx context.Context) {
	hasLearners := m.inRaft() && len(m.raft.Peers()) > m.voterCount()
	if !hasLearners || m.raft.Role() != consensus.RoleVoter { // nothing would delay the stop
		return
	}
	ctx, cancel := context.WithTimeout(ctx, stopNewsTime)
	defer cancel()
	voters, _ := m.voters()
	failing := peer.Map(xslices.Except(voters, m.n.o.ID), selfCallsAtOnce, func(node string) string {
		if !m.isAlive(node) {
			return ""
		}
		if _, err := m.checkRaftHealth(ctx, node); err == nil {
			return ""
		}
		return node
	})
	_ = sleep.Until(ctx, m.gossip.Changed, func() bool { // without the news, the node counts as running
		return !slices.ContainsFunc(xslices.Except(failing, ""), m.isAlive)
	})
}

// isNeededForQuorum reports whether this node is one of several voters, and they have a quorum only with it. shrinks means that
// the quorum is about to become smaller, because the leader demotes a failed voter if their number is even.
func (m *member) isNeededForQuorum() (needed, shrinks bool) {
	if !m.inRaft() || m.raft.Role() != consensus.RoleVoter {
		return false, false
	}
	voters, unreachable := m.voters()
	running := xslices.Without(voters, func(node string) bool { return !m.isAlive(node) })
	// A new voter counts as unreachable until it has reported its role, so only stopped voters show that the quorum is lost.
	working := xslices.Without(running, func(node string) bool { return slices.Contains(unreachable, node) })
	quorum := len(voters)/2 + 1
	needed = len(voters) > 1 && len(running) >= quorum && len(working) <= quorum
	return needed, len(voters)%2 == 0 && len(working) < len(voters)
}

func (m *member) isAlive(node string) bool {
	other, listed := m.find(node)
	return listed && alive(other)
}

// replacements returns the ids of the running learners that may be promoted. If Raft has learners but none of them qualifies, as
// after earlier stops, it returns the nodes that would become the next learners.
func (m *member) replacements(ctx context.Context) []string {
	var learners, outside []string
	for _, other := range m.others() {
		node := string(other.ID)
		switch server, inRaft := m.serverOf(node); {
		case other.ReadOnly || isDemoted(m.store, node):
		case !inRaft:
			outside = append(outside, node)
		case server.Role == consensus.RoleLearner:
			learners = append(learners, node)
		}
	}
	hasLearners := len(m.raft.Peers()) > m.voterCount()
	if len(learners) > 0 || !hasLearners {
		return learners
	}
	capable := peer.Map(outside, selfCallsAtOnce, func(node string) string {
		response, _ := m.checkRaftHealth(ctx, node) // a node that doesn't answer has no server id, like an edge
		return consensus.NodeOf(response.Server)
	})
	return slices.DeleteFunc(outside, func(node string) bool { return !slices.Contains(capable, node) })
}

// promoteOneOf asks the leader to promote the first of the nodes that is healthy and has caught up. It tries until it succeeds or ctx
// is done.
func (m *member) promoteOneOf(ctx context.Context, nodes []string) {
	goal := m.n.rev()
	for sleep.For(ctx, keepQuorumPoll) {
		for _, node := range nodes {
			if response, err := m.checkRaftHealth(ctx, node); err != nil || response.isBehind(goal) {
				continue
			}
			if _, err := onLeader(ctx, m, callVoters, voterChange{verbPromote, node}, m.changeVoters); err == nil {
				return
			}
		}
	}
}
