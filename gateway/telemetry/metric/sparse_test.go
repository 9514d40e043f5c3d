package metric

import (
	"testing"

	"pgregory.net/rapid"

	"grapevine/internal/testing/testseed"
)

func TestCountsLikeAnArray(t *testing.T) {
	testseed.Check(t, func(t *rapid.T) {
		var c SparseCounters
		var got, want [SparseSize]uint64
		used := map[int]bool{}
		for _, index := range rapid.SliceOfN(rapid.IntRange(0, SparseSize-1), 10, 500).Draw(t, "indexes") {
			n := rapid.Uint64().Draw(t, "n")
			c.Add(index, n)
			want[index] += n
			if n > 0 {
				used[index] = true
			}
		}
		c.AddTo(&got)
		if got != want || len(c.values) != len(used) {
			t.Fatalf("got %v in %d values, want %v in %d", got, len(c.values), want, len(used))
		}
	})
}
