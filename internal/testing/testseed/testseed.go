// Package testseed provides the seeds of all generated tests, so that every run tries the same cases.
//
// GRAPEVINE_SEED, which make sets from SEED, selects other cases. GRAPEVINE_SEEDS changes how many seeds a test plays.
package testseed

import (
	"iter"
	"math/rand/v2"
	"os"
	"strconv"
	"testing"
)

// First returns GRAPEVINE_SEED, or else 1.
func First(t testing.TB) uint64 {
	t.Helper()
	return positive(t, "GRAPEVINE_SEED", 1)
}

// Count returns GRAPEVINE_SEEDS, or else usual.
func Count(t testing.TB, usual uint64) uint64 {
	t.Helper()
	return positive(t, "GRAPEVINE_SEEDS", usual)
}

// Each yields Count consecutive seeds, beginning with First.
func Each(t testing.TB, usual uint64) iter.Seq[uint64] {
	t.Helper()
	first, count := First(t), Count(t, usual)
	return func(yield func(uint64) bool) {
		for n := range count {
			if !yield(first + n) {
				return
			}
		}
	}
}

// Random returns a generator with the seed First. Each goroutine needs its own, with another number for stream.
func Random(t testing.TB, stream int) *rand.Rand {
	t.Helper()
	return rand.New(rand.NewPCG(First(t), uint64(stream)))
}

func positive(t testing.TB, variable string, otherwise uint64) uint64 {
	t.Helper()
	text := os.Getenv(variable)
	if text == "" {
		return otherwise
	}
	number, err := strconv.ParseUint(text, 10, 64)
	if err != nil || number == 0 { // rapid would replace the seed 0 with a random one
		t.Fatalf("%s is %q, want a whole number above 0", variable, text)
	}
	return number
}
