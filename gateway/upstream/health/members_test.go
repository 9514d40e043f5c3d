package health

import (
	"math/rand/v2"
	"strconv"
	"testing"
)

func TestMembersBehaveLikeAMap(t *testing.T) {
	var set members
	want, random := map[string]*Member{}, rand.New(rand.NewPCG(1, 2))
	for range 2000 {
		address := strconv.Itoa(random.IntN(3 * smallSet))
		i := set.index(address)
		switch {
		case len(set.all) != len(want), i < 0 && want[address] != nil, i >= 0 && set.all[i] != want[address]:
			t.Fatalf("%s has index %d among %d members; want %v among %d", address, i, len(set.all), want[address], len(want))
		case i < 0:
			want[address] = &Member{address: address}
			set.add(want[address])
		default:
			delete(want, address)
			set.remove(address)
		}
	}
}
