package cluster

import (
	"cmp"
	"slices"

	"grapevine/agent/announcing"
	"grapevine/kv"
	"grapevine/kv/gossip"
)

// absentGateways returns the gateways that this node knows but that don't count as alive, sorted by name. cutOff means
// that they are probably alive, so that a wait for all nodes has to include them.
func (m *member) absentGateways() (absent []announcing.Node, cutOff bool) {
	living := 0
	for member := range m.gossip.EachMember() {
		if alive(member) {
			living++
		} else if member.Status == gossip.Dead && !member.NoGateway {
			absent = append(absent, announcing.Node{ID: string(member.ID), Name: member.Name})
		}
	}
	missing, _ := m.owners.missing()
	for _, owner := range missing {
		if _, listed := m.find(string(owner)); !listed { // gossip forgets the members at a restart
			absent = append(absent, announcing.Node{ID: string(owner), Name: cmp.Or(m.n.facts().of[string(owner)].Name, string(owner))})
		}
	}
	slices.SortFunc(absent, func(a, b announcing.Node) int { return cmp.Compare(a.Name, b.Name) })
	return absent, m.outnumbered(living, missing)
}

// outnumbered reports whether more members have disappeared without notice than are alive. Of two halves, the one
// without a quorum is outnumbered. It needs no probes, because a wait for all nodes ends only if the living respond.
func (m *member) outnumbered(living int, missing []kv.OwnerID) bool {
	if len(missing) < living {
		return false
	}
	stopped := m.owners.stopped()
	missing = slices.DeleteFunc(missing, func(owner kv.OwnerID) bool { return stopped[owner] })
	if len(missing) != living {
		return len(missing) > living
	}
	voters, unreachable := m.voters()
	return 2*len(unreachable) >= len(voters)
}

// AbsentGateways: see announcing.Gateways.
func (n *Node) AbsentGateways() (absent []announcing.Node, cutOff bool) {
	if m := n.member.Load(); m != nil {
		return m.absentGateways()
	}
	return nil, false
}

func nodeNames(nodes []announcing.Node) (names []string) {
	for _, node := range nodes {
		names = append(names, node.Name)
	}
	return names
}
