package balance

import (
	"math"
	"slices"

	"github.com/cespare/xxhash/v2"

	"grapevine/gateway/spec"
)

// rank orders the targets for each key by weighted rendezvous hashing: each target gets a pseudorandom number
// that depends only on the key and its address, and the highest wins. Removing a target doesn't move the keys of
// others, and a target whose weight rises only gains keys.
//
// See Thaler and Ravishankar, "Using Name-Based Mappings to Increase Hit Rates", IEEE/ACM Transactions on
// Networking 6(1), 1998; for the weights, Schindelhauer and Schomaker, "Weighted Distributed Hash Tables", SPAA
// 2005.
type rank struct {
	key     key
	hashes  []uint64 // of the addresses
	weights []float64
	// equal is set if all weights other than 0 are equal. Then targets can be compared without logarithms.
	equal bool
}

func newRank(hashOn spec.HashOn, targets []Target) *rank {
	r := &rank{key: newKey(hashOn), equal: true}
	first := 0.0
	for _, t := range targets {
		weight := float64(t.Weight)
		r.hashes = append(r.hashes, xxhash.Sum64String(t.Address))
		r.weights = append(r.weights, weight)
		if first == 0 {
			first = weight
		}
		r.equal = r.equal && (weight == 0 || weight == first)
	}
	return r
}

// best returns the best target for the key that is not in tried, or -1. All nodes return the same, except if two
// scores differ only in the last bit of a logarithm, which processors may round differently.
func (r *rank) best(key uint64, tried []int) int {
	best, highest := -1, 0.0
	for i, weight := range r.weights {
		if weight == 0 {
			continue
		}
		drawn := draw(key, r.hashes[i])
		if !r.equal {
			if weight <= highest*(1-drawn) { // 1-u < -ln u: it can't win, and logarithms are slow
				continue
			}
			drawn = -weight / math.Log(drawn)
		}
		if drawn > highest && !slices.Contains(tried, i) {
			best, highest = i, drawn
		}
	}
	return best
}

// draw returns a pseudorandom number greater than 0 and less than 1. The number consists of 52 random bits and a
// final 1, so it is never 0, and a float64 represents it exactly.
func draw(key, address uint64) float64 {
	return (float64(Mix(key^address)>>12) + 0.5) / (1 << 52)
}
