package cluster

import (
	"fmt"
	"slices"
	"testing"

	"grapevine/kv/gossip"
)

func numberedMembers(n int) []gossip.Member {
	members := make([]gossip.Member, n)
	for i := range members {
		members[i].ID = gossip.NodeID(fmt.Sprint("node-", i))
	}
	return members
}

// checksOf returns the members that a rotation checks in some rounds.
func checksOf(r *rotation, members []gossip.Member, rounds int) (ids []gossip.NodeID) {
	for range rounds {
		if m, ok := r.next(members); ok {
			ids = append(ids, m.ID)
		}
	}
	return ids
}

func countDistinct(ids []gossip.NodeID) int {
	return len(slices.Compact(slices.Sorted(slices.Values(ids))))
}

func TestSmallRotationChecksEachMemberInTurn(t *testing.T) {
	var r rotation
	for _, size := range []int{1, 2, rotationSize, 5, 0} { // members join and leave
		members := numberedMembers(size)
		checksOf(&r, members, size)
		first, second := checksOf(&r, members, size), checksOf(&r, members, size)
		if countDistinct(first) != size || !slices.Equal(first, second) {
			t.Errorf("of %d members, it checks %v and then %v", size, first, second)
		}
	}
	if m, ok := r.next(nil); ok {
		t.Errorf("without members, it checks %v", m.ID)
	}
}

// The limits are more than 20 standard deviations from the means.
func TestLargeRotationKeepsMostMembersAndReachesAll(t *testing.T) {
	const size, rounds = 100, 40_000
	var r rotation
	ids, handshakes := checksOf(&r, numberedMembers(size), rounds), 0
	for i := rotationSize; i < rounds; i++ {
		if !slices.Contains(ids[i-rotationSize:i], ids[i]) {
			handshakes++
		}
	}
	if handshakes < rounds/5 || handshakes > rounds*3/10 || countDistinct(ids) != size {
		t.Errorf("%d of %d checks need a handshake, and %d of %d members are checked", handshakes, rounds, countDistinct(ids), size)
	}
}
