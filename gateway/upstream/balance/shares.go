package balance

import (
	"math"
	"math/bits"
	"math/rand/v2"
	"slices"
)

// shares divides a range of slots among the targets, proportionally to their weights: target i has the slots
// from ends[i-1] to ends[i]-1. Without weight it has none.
type shares struct {
	ends   []uint64
	total  uint64
	stride uint64   // distance between the slots of two consecutive turns
	owners []uint32 // the target of each slot; nil without index
}

func newShares(targets []Target) shares {
	var unit, open uint64
	for _, t := range targets {
		if t.Weight > 0 {
			unit = gcd(unit, uint64(t.Weight))
			open++
		}
	}
	s := shares{ends: make([]uint64, len(targets)), stride: 1}
	for i, t := range targets {
		s.total += uint64(t.Weight) / max(unit, 1)
		s.ends[i] = s.total
	}
	if s.total > open { // with equal weights, the turns follow the order of the list
		s.stride = goldenStride(s.total)
	}
	return s
}

// maxIndexed limits the slots for each target up to which index spends memory.
const maxIndexed = 16

// index replaces the binary search of at with a table, for a policy that looks up many slots in each pick.
func (s *shares) index() {
	if s.total > maxIndexed*uint64(len(s.ends)) {
		return
	}
	s.owners = make([]uint32, 0, s.total)
	for i, end := range s.ends {
		for uint64(len(s.owners)) < end {
			s.owners = append(s.owners, uint32(i))
		}
	}
}

// goldenStride returns the number closest to total/φ that is coprime to total. Being coprime, total turns visit
// each slot once. Being close to the golden section, any few consecutive turns are spread evenly over the slots
// (Knuth, The Art of Computer Programming, vol. 3, §6.4, theorem S).
func goldenStride(total uint64) uint64 {
	near := uint64(math.Round(float64(total) / math.Phi))
	for off := uint64(0); ; off++ {
		if gcd(near+off, total) == 1 {
			return near + off
		}
		if gcd(near-off, total) == 1 {
			return near - off
		}
	}
}

func gcd(a, b uint64) uint64 {
	for b != 0 {
		a, b = b, a%b
	}
	return a
}

// targetForTurn returns the target for a turn. During s.total consecutive turns, each target gets exactly its
// share.
func (s *shares) targetForTurn(turn uint64) int {
	high, low := bits.Mul64(turn%s.total, s.stride)
	return s.at(bits.Rem64(high, low, s.total))
}

func (s *shares) random() int { return s.at(rand.Uint64N(s.total)) }

// randomExcept returns a random target other than i, or -1 if there is none.
func (s *shares) randomExcept(i int) int { return s.except(i, rand.Uint64()) }

// except is like randomExcept, for a number that the caller has drawn.
func (s *shares) except(i int, drawn uint64) int {
	var begin uint64
	if i > 0 {
		begin = s.ends[i-1]
	}
	width := s.ends[i] - begin
	if width == s.total {
		return -1
	}
	slot, _ := bits.Mul64(drawn, s.total-width)
	if slot >= begin {
		slot += width
	}
	return s.at(slot)
}

// slotOf maps a random number to a slot.
func (s *shares) slotOf(drawn uint64) uint64 {
	slot, _ := bits.Mul64(drawn, s.total)
	return slot
}

// after returns the slot of the next turn.
func (s *shares) after(slot uint64) uint64 {
	slot += s.stride
	if slot >= s.total {
		slot -= s.total
	}
	return slot
}

// at returns the target that has the slot.
func (s *shares) at(slot uint64) int {
	if s.owners != nil {
		return int(s.owners[slot])
	}
	i, _ := slices.BinarySearch(s.ends, slot+1)
	return i
}
