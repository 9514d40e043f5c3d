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
	capable, wanted int
}

// noteShortage compares the number of voters with the number of the live nodes that may vote.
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

func (m *member) shortageAlarm(alarms *finding.Alarms) {
	s := m.shortage.Load()
	if s == nil || !m.lead.leads() || s.term != m.lead.response() || time.Since(s.since) < shortageTimeout {
		return
	}
	alarms.Add(finding.TooFewVoters,
		"the cluster has too few voters: it has %d and needs %d, because %d live nodes may vote", m.voterCount(), s.wanted, s.capable).Since = s.since
}

// possibleVoters returns the names of the servers that are down, if the voters that this node knows of should be enough to elect a
// leader but haven't. A node learns only from a leader that votes have moved while it was stopped.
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

func (m *member) movedVotesAlarm(alarms *finding.Alarms) {
	if down := m.possibleVoters(); len(down) > 0 {
		alarms.Add(finding.VotersDown,
			"no leader is elected, and votes may have moved to nodes that are down: %s", firstNames(down))
	}
}
