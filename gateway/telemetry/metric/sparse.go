package metric

import (
	"math/bits"
	"slices"
)

// This file has an array of counters in which only the used ones take memory.

// SparseSize is the number of counters.
const SparseSize = 128

// SparseCounters is an array of SparseSize counters, which begin at zero. It is not safe for concurrent use.
type SparseCounters struct {
	used   [2]uint64 // a bit for each counter
	values []uint64  // of the used counters, in order
}

// Add adds n to a counter. Only its first use may allocate.
func (c *SparseCounters) Add(index int, n uint64) {
	if n == 0 {
		return
	}
	word, bit := index/64, uint64(1)<<(index%64)
	at := bits.OnesCount64(c.used[word]&(bit-1)) + word*bits.OnesCount64(c.used[0])
	if c.used[word]&bit == 0 {
		c.used[word] |= bit
		c.values = slices.Insert(c.values, at, 0)
	}
	c.values[at] += n
}

// AddTo adds each counter to its element of sum.
func (c *SparseCounters) AddTo(sum *[SparseSize]uint64) {
	at := 0
	for word, used := range c.used {
		for ; used != 0; used &= used - 1 {
			sum[64*word+bits.TrailingZeros64(used)] += c.values[at]
			at++
		}
	}
}
