package consensus

import (
	"cmp"
	"slices"
	"time"
)

// This file has the input for Decide, and the questions that Decide asks about it. A member is a node that the cluster knows, and a
// server is an entry of raft's configuration: a voter or a learner. A member can be without a server, for example when it is new,
// and a server can outlive its member.

// Member is what the leader knows about a node that may take part in raft.
type Member struct {
	Node string
	// Server and Address are its id and address in raft, or "" while they are unknown.
	Server, Address string
	Region          string
	// Votes means that the node may become a voter. An edge may not.
	Votes bool
	// Demoted means that an operator removed its vote permanently. It may still be a learner.
	Demoted bool
	// Alive is the node's state according to gossip. Since is the time that the node has been in this state.
	Alive bool
	Since time.Duration
	// Left means that the node announced that it leaves, or was removed. A silent node counts as dead instead.
	Left bool
	// Stopped means that the node is not alive, and has announced its stop.
	Stopped bool
	// Broken means that the node is alive but can't take part in raft because of its disk or its log. It is not
	// added, or it is removed if it is a learner. If it is a voter, it counts as unhealthy.
	Broken bool
	// Behind means that the node's store has not caught up, or did not confirm this in its last response. Such a
	// learner gets no vote.
	Behind bool
}

// NodeState is the input for decisions about voters.
type NodeState struct {
	Members []Member
	// Servers are the servers of the last committed configuration.
	Servers []Server
	// Leader is the server id of the deciding node.
	Leader string
	// Lag is how many entries each server is behind the point where the leader's log
	// ended a moment ago. A server that is not in the map counts as not caught up.
	Lag map[string]uint64
	// Silent is how long each server has not answered the leader. A silent voter counts as unhealthy even if it
	// is alive according to membership, because raft can't use it.
	Silent map[string]time.Duration
}

// health is the condition of a server, judged by its member.
type health int

const (
	unknown health = iota // the server has no known member, so it is not changed
	healthy
	unhealthy // dead for a short time
	dead      // dead for so long that it must be replaced
	gone      // its node left, returned under another server id, or died and a new node has its address
)

// member returns the member that belongs to a server, and its health.
func (s *NodeState) member(server string) (Member, health) {
	for _, m := range s.Members {
		switch {
		case m.Node != NodeOf(server):
			continue
		case m.Left, m.Server != "" && m.Server != server:
			return m, gone
		case m.Alive:
			return m, healthy
		case m.Since >= replaceAfter:
			return m, dead
		}
		return m, unhealthy
	}
	return Member{}, unknown
}

// serverAs returns the member that belongs to a server, and its health. In addition to the rules of member, a server that is not
// healthy counts as gone if a live node outside the configuration has its address. That is probably the same host with a new disk,
// and raft does not add it before the server is removed.
func (s *NodeState) serverAs(server Server) (Member, health) {
	m, h := s.member(server.ID)
	if h != healthy && slices.ContainsFunc(s.Members, func(other Member) bool {
		return other.Alive && other.Address == server.Address && !s.includes(other.Node)
	}) {
		return m, gone
	}
	return m, h
}

// includes reports whether a node has a server in the configuration.
func (s *NodeState) includes(node string) bool {
	return slices.ContainsFunc(s.Servers, func(server Server) bool { return NodeOf(server.ID) == node })
}

// voter is a server with its member and its health. In spite of the name, it is used for learners too.
type voter struct {
	Server
	Member
	health health
}

// voters returns the servers that vote. A voter that is alive counts as unhealthy if it is broken or doesn't answer the leader, and
// as dead if it hasn't answered for replaceAfter. The leader itself is exempt.
func (s *NodeState) voters() []voter {
	var all []voter
	for _, server := range s.Servers {
		if server.Voter {
			m, h := s.serverAs(server)
			silent := s.Silent[server.ID]
			if h == healthy && (silent > 0 || m.Broken) && server.ID != s.Leader {
				h = unhealthy
				if silent >= replaceAfter {
					h = dead
				}
				m.Since = silent
			}
			all = append(all, voter{server, m, h})
		}
	}
	return all
}

// learners returns the servers that don't vote. It ignores Silent, because a learner that installs a large snapshot answers only
// when it is done.
func (s *NodeState) learners() []voter {
	var all []voter
	for _, server := range s.Servers {
		if !server.Voter {
			m, h := s.serverAs(server)
			all = append(all, voter{server, m, h})
		}
	}
	return all
}

// stays reports whether a server should remain in the configuration.
func (v voter) stays() bool {
	return v.health == unknown || v.Votes && v.health != gone && v.health != dead
}

// hasMoved reports whether a healthy server's address differs from the one in the configuration.
func (v voter) hasMoved() bool {
	return v.health == healthy && v.Member.Address != "" && v.Member.Address != v.Server.Address
}

// keepsVote reports whether a voter should remain a voter.
func (v voter) keepsVote() bool { return v.stays() && !v.Demoted }

// mayVote reports whether a member may become a voter if it is healthy.
func (m Member) mayVote() bool { return m.Votes && !m.Demoted && !m.Left }

func count[T any](all []T, is func(T) bool) int {
	n := 0
	for _, v := range all {
		if is(v) {
			n++
		}
	}
	return n
}

func isHealthy(v voter) bool { return v.health == healthy }

func quorum(voters int) int { return voters/2 + 1 }

// canLose reports whether the voter v can be removed from all. The healthy voters must be a quorum now, to commit that change, and
// also without v, to commit the next one.
func canLose(all []voter, v voter) bool {
	others := count(all, func(o voter) bool { return o.health == healthy && o.ID != v.ID })
	return others >= quorum(len(all)-1) && count(all, isHealthy) >= quorum(len(all))
}

// capable counts the members that may vote, dead or alive.
func (s *NodeState) capable() int {
	return count(s.Members, Member.mayVote)
}

// WantedVoters returns how many of the nodes that may vote become voters.
func WantedVoters(capable int) int {
	voters, _ := sizes(capable)
	return voters
}

// sizes returns the number of voters, and of additional learners, for a number of capable nodes. Two voters are
// worse than one, because losing either stops writes.
func sizes(capable int) (voters, standbys int) {
	switch {
	case capable <= 1:
		return 1, 0
	case capable == 2:
		return 1, 1
	case capable < 7:
		return 3, min(2, capable-3)
	}
	return 5, 2
}

// regions returns how many of the voters that keep their vote are in each region.
func regions(voters []voter) map[string]int {
	n := map[string]int{}
	for _, v := range voters {
		if v.keepsVote() {
			n[v.Region]++
		}
	}
	return n
}

// largestCount returns the highest number in a result of regions.
func largestCount(n map[string]int) int {
	most := 0
	for _, count := range n {
		most = max(most, count)
	}
	return most
}

// byRegion returns a function that sorts candidates for a vote. n is a result of regions. Candidates from regions with the fewest
// voters come first; ties are broken by node id, so that the order is deterministic.
func byRegion(n map[string]int) func(a, b Member) int {
	return func(a, b Member) int {
		return cmp.Or(cmp.Compare(n[a.Region], n[b.Region]), cmp.Compare(a.Node, b.Node))
	}
}
