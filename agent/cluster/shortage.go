package cluster

import (
	"time"

	"grapevine/internal/base/finding"
	"grapevine/kv/consensus"
)

// shortageTimeout is how long a cluster may have too few voters before an alarm is raised. A new voter must first catch up.
const shortageTimeout = 2 * time.Minute

// shortage is a lack of voters, as the leader of a term has seen it. It is immutable.
type shortage struct {
	term            leaderResponse
	since           time.Time
	capable, wanted int // the number of live nodes that may vote, and the number of voters that they should provide
}

// noteShortage sets member.shortage if the cluster has fewer voters than its live nodes could provide, and clears it otherwise.
func (m *member) noteShortage(term leaderResponse, members []consensus.Member) {
	s := &shortage{term: term, since: time.Now()}
	for _, other := range members {
		if other.Alive && other.Votes && !other.Demoted {
			s.capable++
		}
	}
	s.wanted = consensus.WantedVoters(s.capable)
	if before := m.shortage.Load(); before != nil && before.term == term {
		s.since = before.since
	}
	if m.voterCount() >= s.wanted {
		s = nil
	}
	m.shortage.Store(s)
}

// shortageAlarm adds an alarm on the leader if there have been too few voters for shortageTimeout.
func (m *member) shortageAlarm(alarms *finding.Alarms) {
	s := m.shortage.Load()
	if s == nil || !m.lead.leads() || s.term != m.lead.response() || time.Since(s.since) < shortageTimeout {
		return
	}
	alarms.Add(finding.TooFewVoters,
		"the cluster has too few voters: it has %d and needs %d, because %d live nodes may vote", m.voterCount(), s.wanted, s.capable).Since = s.since
}

// possibleVoters explains a missing leader. If enough of the voters that this node knows are reachable, but they elect no leader,
// votes may have moved to other nodes while this node was stopped, which only a leader could tell it. possibleVoters then returns the
// names of the voters and learners that are down, and otherwise nil.
func (m *member) possibleVoters() []string {
	if !m.inRaft() || m.lead.missingFor() < troubleAfter || m.links.current().detour.via != "" {
		return nil
	}
	servers := m.raft.Peers()
	voters, unreachable := m.voters()
	if 2*len(unreachable) >= len(voters) || len(servers) == len(voters) {
		return nil
	}
	var down []string
	for _, peer := range servers {
		if !m.isAlive(peer.Node) {
			down = append(down, peer.Node)
		}
	}
	return m.names(down)
}

// movedVotesAlarm adds an alarm that names the result of possibleVoters, if there is one.
func (m *member) movedVotesAlarm(alarms *finding.Alarms) {
	if down := m.possibleVoters(); len(down) > 0 {
		alarms.Add(finding.VotersDown,
			"no leader is elected, and votes may have moved to nodes that are down: %s", firstNames(down))
	}
}
