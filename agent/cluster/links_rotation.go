package cluster

import (
	"math/rand/v2"
	"slices"

	"grapevine/kv/gossip"
)

const (
	// rotationSize is so small that the next check of a member comes before its idle connection is closed.
	rotationSize = 32
	// A full rotation replaces its next member in one of replaceOneIn rounds, so that all pairs of nodes are checked eventually.
	replaceOneIn = 4
)

// rotation is the list of the members that a node checks in turn, beginning with the next one. A random member for each check would
// mostly need a handshake in a large cluster, which costs much more than the call.
type rotation []gossip.NodeID

// next returns which of the given members to check now, and moves it to the end.
func (r *rotation) next(members []gossip.Member) (gossip.Member, bool) {
	inside := map[gossip.NodeID]gossip.Member{}
	var outside []gossip.Member
	for _, m := range members {
		if slices.Contains(*r, m.ID) {
			inside[m.ID] = m
		} else {
			outside = append(outside, m)
		}
	}
	turns := slices.DeleteFunc(*r, func(id gossip.NodeID) bool { return inside[id].ID == "" })
	added, canAdd := anyOf(outside)
	switch {
	case canAdd && len(turns) < rotationSize:
		*r = append(turns, added.ID)
		return added, true
	case canAdd && rand.N(replaceOneIn) == 0:
		*r = append(turns[1:], added.ID)
		return added, true
	case len(turns) > 0:
		*r = append(turns[1:], turns[0])
		return inside[turns[0]], true
	}
	*r = nil
	return gossip.Member{}, false
}
