package cluster

import (
	"time"

	"grapevine/internal/base/finding"
	"grapevine/internal/base/peer"
	"grapevine/internal/base/xslices"
)

const (
	// behindAfter is how long a node may lack a revision before it counts as behind.
	behindAfter = 15 * time.Second
	// troubleAfter is how long a problem of a link or of another node must last before it is reported. Gossip notices most
	// deaths earlier, and a node that has just returned needs time to catch up.
	troubleAfter = 20 * time.Second
)

// problems returns the nodes that are behind or can't be reached, including this one. The texts don't change while a
// problem lasts. The subjects are the ids of the nodes.
func (l *links) problems() (problems finding.Alarms) {
	m, found := l.m, l.current()
	self, have := m.node, m.n.rev()
	if m.gossip.Behind(have) >= behindAfter && !m.lead.leads() {
		problems.Add(finding.NodeBehind,
			"node %s is behind: it knows of changes that have not arrived within %s, and serves older routes and access rules", m.n.o.Name, behindAfter).Subject = self
	}
	if failing := found.inbound.failing; !failing.IsZero() && time.Since(failing) >= troubleAfter {
		problems.Add(finding.NodeUnreachable,
			"other nodes can't connect to node %s over TCP, so it may miss purges and the counts of rate limits", m.n.o.Name).Subject = self
	}
	for id, t := range xslices.ByKey(found.troubled) {
		other, _ := m.find(string(id))
		switch {
		case time.Since(t.since) < troubleAfter || !alive(other):
		case t.isBehind && m.gossip.Behind(m.gossip.Applied()[id].Rev) < behindAfter: // it has caught up since the last round
		case t.isBehind:
			problems.Add(finding.NodeBehind,
				"node %s is behind: it lacks changes that are older than %s, and serves older routes and access rules", other.Name, behindAfter).Subject = string(id)
		default:
			problems.Add(finding.NodeUnreachable,
				"node %s counts as alive, but doesn't respond to node %s over TCP", other.Name, m.n.o.Name).Subject = string(id)
		}
	}
	return problems
}

// alarms adds the results of problems, and an alarm if another node can reach the leader while this node can't.
func (l *links) alarms(alarms *finding.Alarms) {
	if d := l.current().detour; d.via != "" {
		alarm := alarms.Add(finding.LeaderUnreachable,
			"this node can't reach the leader %s, so its writes fail", l.m.nameOf(d.leader))
		alarm.Remedy = "send them to node " + l.m.nameOf(d.via) + ", and repair the link with agent reachability"
	}
	*alarms = append(*alarms, l.problems()...)
}

// NodeProblems returns the nodes that are behind or can't be reached, as far as this node knows.
func (n *Node) NodeProblems() (problems []peer.Problem) {
	m := n.member.Load()
	if m == nil {
		return nil
	}
	for _, p := range m.links.problems() {
		problems = append(problems, peer.Problem{ID: p.Subject, Name: m.nameOf(p.Subject), Reason: p.Text, Behind: p.Code == finding.NodeBehind.Code})
	}
	return problems
}
