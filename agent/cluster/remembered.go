package cluster

import (
	"cmp"
	"context"
	"slices"
	"time"

	"grapevine/agent/api"
	"grapevine/internal/peer"
	"grapevine/kv"
	"grapevine/kv/gossip"
)

// Gossip forgets the members at a restart, but the list of recent members is on disk. Those that haven't returned can make
// this node count as cut off, so operators must be able to see and remove them.

// callForget tells a node that an operator has removed a dead member. It exists from feature level 3.
var callForget = peer.Post[kv.OwnerID, peer.None]("/node/forget")

// remembered returns the recent members that gossip doesn't list, once they have had time to respond.
func (m *member) remembered() (list []api.Member) {
	if time.Since(m.owners.started) < probeEvery {
		return nil
	}
	_, unmet := m.owners.missing()
	for _, owner := range unmet {
		id := string(owner)
		if _, listed := m.find(id); !listed {
			facts := m.n.facts().of[id]
			mark, _ := m.n.o.Store.OwnerMark(owner)
			list = append(list, api.Member{
				Node: cmp.Or(facts.Name, id), ID: id, Address: facts.Address, Status: api.StatusDead, Role: cmp.Or(facts.Role, gossip.Edge.String()),
				Version: facts.Version, Applied: kv.Rev{}.String(), Region: facts.Region, ReadOnly: mark.ReadOnly(), AllowAnnounce: facts.AllowAnnounce,
			})
		}
	}
	return list
}

// forgetEverywhere makes the nodes forget a dead member. Gossip spreads that only among the nodes that list it, so the
// servers are told directly, and all nodes if this one doesn't list it either. A node that misses the call learns it from
// callGone.
func (m *member) forgetEverywhere(ctx context.Context, node string) {
	others := m.others()
	if _, listed := m.find(node); listed {
		others = slices.DeleteFunc(others, func(other gossip.Member) bool { return !takesPart(other) })
	}
	_, _ = m.forget(ctx, kv.OwnerID(node)) // never fails
	peer.Each(others, peer.AllNodes, func(_ int, other gossip.Member) {
		_, _ = askAny(ctx, m.roster, callForget.Within(probeTimeout), other.ID, kv.OwnerID(node))
	})
}

// forget responds to callForget. It ignores members that are alive or unknown.
func (m *member) forget(_ context.Context, node kv.OwnerID) (peer.None, error) {
	if _, listed := m.find(string(node)); listed {
		_ = m.gossip.ForceLeave(gossip.NodeID(node)) // fails only for such members
		return peer.None{}, nil
	}
	o := m.owners
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, status := range o.store.Owners() {
		if _, recent := o.recent[node]; recent && status.Owner == node {
			o.decide(node, departed, status, 0)
		}
	}
	delete(o.recent, node)
	return peer.None{}, nil
}
