package queue

import (
	"slices"

	"grapevine/gateway/upstream/balance"
)

// Node is a node that may own queues.
type Node struct{ ID, Name, Region string }

// View is what a node knows about its cluster. It is immutable.
type View struct {
	// Self is the id of this node.
	Self string
	// Owners are the live nodes that may own queues. There are none while this node is cut off from the majority.
	Owners []Node
	// Gateways is the number of nodes that serve requests, including those that can't be reached.
	Gateways int
}

// isLone reports whether there is no other node, so that a queue needs no owner.
func (v *View) isLone() bool {
	return v.Gateways <= 1 && len(v.Owners) == 1 && v.Owners[0].ID == v.Self
}

// gateways returns 1 for a nil View.
func (v *View) gateways() int {
	if v == nil {
		return 1
	}
	return max(1, v.Gateways)
}

// ownerOf returns the zero Node if a queue has no owner. v may be nil. With rendezvous hashing, only the queues of a node
// that comes or goes change their owner. If a node is in region, which may be empty, nodes elsewhere are left out.
func (v *View) ownerOf(queue, region string) (owner Node) {
	if v == nil || v.isLone() {
		return owner
	}
	var best uint64
	name := uint64(DestinationAt(queue))
	restricted := region != "" && slices.ContainsFunc(v.Owners, func(n Node) bool { return n.Region == region })
	for _, n := range v.Owners {
		if restricted && n.Region != region {
			continue
		}
		score := balance.Mix(name ^ balance.Mix(uint64(DestinationAt(n.ID)))) // FNV alone would give similar names similar scores
		if score >= best {
			owner, best = n, score
		}
	}
	return owner
}
