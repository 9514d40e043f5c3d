package cluster

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"grapevine/internal/peer"
)

const (
	// behindAfter is how long a node may lack a revision before it counts as behind.
	behindAfter = 15 * time.Second
	// troubleAfter is how long a problem of a link or of another node must last before it is reported. Gossip notices most
	// deaths earlier, and a node that has just returned needs time to catch up.
	troubleAfter = 20 * time.Second
)

// nodeProblem is a problem with the text of its alarm.
type nodeProblem struct {
	behind       bool
	node         string // id
	what, advice string
}

// problems returns the nodes that are behind or can't be reached, including this one. The texts don't change while a
// problem lasts.
func (l *links) problems() (problems []nodeProblem) {
	const (
		checkLinks    = "check the links and the disk of that node, with agent reachability and agent doctor"
		checkFirewall = "check the firewall and the MTU for the port of --gossip, with agent reachability"
	)
	m, found := l.m, l.current()
	add := func(behind bool, node, advice, format string, values ...any) {
		problems = append(problems, nodeProblem{behind, node, fmt.Sprintf(format, values...), advice})
	}
	self, have := m.n.o.ID, m.n.o.Store.View().Rev()
	if m.gossip.Behind(have) >= behindAfter && !m.lead.leads() {
		add(true, self, checkLinks, "node %s is behind: it knows of changes that have not arrived within %s, and serves older routes and access rules", m.n.o.Name, behindAfter)
	}
	if failing := found.inbound.failing; !failing.IsZero() && time.Since(failing) >= troubleAfter {
		add(false, self, checkFirewall, "other nodes can't connect to node %s over TCP, so it may miss purges and the counts of rate limits", m.n.o.Name)
	}
	for _, id := range slices.Sorted(maps.Keys(found.troubled)) {
		t := found.troubled[id]
		other, _ := m.find(string(id))
		switch {
		case time.Since(t.since) < troubleAfter || !alive(other):
		case t.isBehind && m.gossip.Behind(m.gossip.Applied()[id].Rev) < behindAfter: // it has caught up since the last round
		case t.isBehind:
			add(true, string(id), checkLinks, "node %s is behind: it lacks changes that are older than %s, and serves older routes and access rules", other.Name, behindAfter)
		default:
			add(false, string(id), checkFirewall, "node %s counts as alive, but doesn't respond to node %s over TCP", other.Name, m.n.o.Name)
		}
	}
	return problems
}

func (l *links) alarms() (alarms []string) {
	if d := l.current().detour; d.via != "" {
		alarms = append(alarms, fmt.Sprintf("this node can't reach the leader %s, so its writes fail; send them to node %s, and repair the link with agent reachability",
			l.m.nameOf(d.leader), l.m.nameOf(d.via)))
	}
	for _, p := range l.problems() {
		alarms = append(alarms, p.what+"; "+p.advice)
	}
	return alarms
}

// NodeProblems returns the nodes that are behind or can't be reached, as far as this node knows.
func (n *Node) NodeProblems() (problems []peer.Problem) {
	m := n.member.Load()
	if m == nil {
		return nil
	}
	for _, p := range m.links.problems() {
		problems = append(problems, peer.Problem{ID: p.node, Name: m.nameOf(p.node), Reason: p.what, Behind: p.behind})
	}
	return problems
}
