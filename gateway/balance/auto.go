package balance

import (
	"time"

	"grapevine/gateway/exchange"
	"grapevine/gateway/internal/autobalance"
)

// maxCandidates is the number of targets that policy auto compares with the one whose turn it is.
const maxCandidates = 8

// newBaseline leaves out targets with a tiny weight, unless they are needed for a comparison. Their measurements are old.
func (b *Balancer) newBaseline() *autobalance.Baseline {
	var all, busy []*autobalance.Record
	for _, t := range b.targets {
		if t.Weight > 0 {
			all = append(all, t.Load.Record())
		}
		if float64(t.Weight) > b.mean/4 {
			busy = append(busy, t.Load.Record())
		}
	}
	if len(busy) < 2 {
		return autobalance.NewBaseline(all)
	}
	return autobalance.NewBaseline(busy)
}

// Baseline returns what policy auto compares a target with. It is nil for other policies, and for a target without weight.
func (b *Balancer) Baseline(i int) *autobalance.Baseline {
	if b.targets[i].Weight == 0 {
		return nil
	}
	return b.baseline
}

// candidate is a target as policy auto sees it at one moment.
type candidate struct {
	index         int
	weight        float64
	load, penalty float64
	cost          float64 // 1 if the target is idle and has no penalty, whatever its weight
}

func (b *Balancer) candidate(i int, now time.Duration) candidate {
	record := b.targets[i].Load.Record()
	c := candidate{index: i, weight: float64(b.targets[i].Weight)}
	c.load = float64(b.baseline.Load(record))
	c.penalty = b.baseline.Penalty(record, now)
	c.cost = c.penalty * (1 + c.load*b.mean/c.weight)
	return c
}

// mayYieldTo reports whether another target may take the turn of c. Small differences in load don't move requests between
// different weights, because they would not even out, and the shares would no longer follow the weights.
func (c candidate) mayYieldTo(other candidate) bool {
	if c.penalty > 1 || c.weight == other.weight {
		return true
	}
	return c.load > 1+(other.load+1)*c.weight/other.weight
}

// cheapest returns the target whose turn it is, unless another one has a lower cost.
func (b *Balancer) cheapest(turn uint64, _ *exchange.Request) int {
	now := b.baseline.Refresh()
	// Each round begins at another target. Otherwise a client that repeats a few requests would send each always to the same one.
	shift := mix(turn/b.shares.total) % b.shares.total
	first := b.candidate(b.shares.targetForTurn(turn+shift), now)
	if first.cost == 1 || b.baseline.NeedsProbe(b.targets[first.index].Load.Record(), now) {
		return first.index
	}
	next := b.shares.except(first.index, mix(^turn))
	if next < 0 {
		return first.index
	}
	best := first
	start := mix(turn) % b.shares.total
	for n := range min(maxCandidates, b.shares.total+1) {
		if other := b.candidate(next, now); other.cost < best.cost && first.mayYieldTo(other) {
			best = other
		}
		if best.cost == 1 {
			break
		}
		next = b.shares.targetForTurn(start + n)
	}
	return best.index
}
