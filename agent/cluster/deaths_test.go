package cluster

import (
	"math/rand/v2"
	"testing"
)

func TestHasMajority(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 81))
	for _, row := range []struct {
		members, reached int // with the node itself
		mostProbes       int
	}{{1, 1, 0}, {2, 1, 1}, {3, 2, 2}, {6, 3, 5}, {7, 4, 6}, {18, 9, 17}, {100, 40, 99}, {100, 50, 99}, {100, 51, 99}, {1000, 999, 32}, {1000, 1, 16}, {1000, 450, 999}} {
		for range 200 {
			order, probes := random.Perm(row.members-1), 0
			got := hasMajority(len(order), func(from, to int) (responded int) {
				for _, member := range order[from:to] {
					probes++
					if member < row.reached-1 {
						responded++
					}
				}
				return responded
			})
			if got != (2*row.reached > row.members) || probes > row.mostProbes {
				t.Fatalf("%d of %d: got %t after %d probes", row.reached, row.members, got, probes)
			}
		}
	}
}
