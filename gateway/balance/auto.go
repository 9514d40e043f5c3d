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

// choice is the state of one pick of policy auto.
type choice struct {
	*Balancer
	now time.Duration

	// These describe the target whose turn it is.
	weight, load int64
	hasPenalty   bool

	best int
	cost float64 // of best: 1 if it is idle and has no penalty, whatever its weight
}

// cheapest returns the target whose turn it is, unless another one has a lower cost.
func (b *Balancer) cheapest(turn uint64, _ *exchange.Request) int {
	now := b.baseline.Refresh()
	position := turn + b.shiftFor(turn)
	first := b.shares.targetForTurn(position)
	record := b.targets[first].Load.Record()
	c := choice{Balancer: b, now: now, best: first}
	c.weight = int64(b.targets[first].Weight)
	c.load = b.baseline.Load(record)
	penalty := b.baseline.Penalty(record, c.now)
	c.hasPenalty = penalty > 1
	c.cost = penalty * b.costOfLoad(c.load, c.weight)
	if c.cost == 1 || b.baseline.NeedsProbe(record, c.now) {
		return first
	}

	// Among streams, the next target has waited longest for a request. It moves up, so that it doesn't get two in a row.
	if b.baseline.OnlyStreams() {
		c.consider(b.shares.targetForTurn(position + 1))
		if c.cost == 1 {
			b.shift.Add(1)
			return c.best
		}
	}

	// Candidates are drawn by weight. One is certain to be another target, even if the first has nearly all the weight.
	other := b.shares.except(first, mix(^turn))
	if other < 0 {
		return first
	}
	c.consider(other)
	slot := b.shares.slotOf(mix(turn))
	for range min(maxCandidates-1, b.shares.total) {
		if c.cost == 1 {
			break
		}
		c.consider(b.shares.at(slot))
		slot = b.shares.after(slot)
	}
	return c.best
}

// shiftFor returns by how many turns the order is shifted. Half of the rounds skip one turn. Otherwise a client that repeats a
// few requests would send each always to the same target. A larger shift could give a target two turns in a row.
//
// The order is kept if all responses are streams. They don't count as load, so a target could otherwise get its next one right
// away, while another target has none.
func (b *Balancer) shiftFor(turn uint64) uint64 {
	total := b.shares.total
	if turn%total != 0 || b.baseline.OnlyStreams() {
		return b.shift.Load()
	}
	return b.shift.Add(mix(turn/total) % 2)
}

func (b *Balancer) costOfLoad(load, weight int64) float64 {
	return 1 + float64(load)*b.mean/float64(weight)
}

// consider makes a target the best one if it costs less.
func (c *choice) consider(i int) {
	record := c.targets[i].Load.Record()
	load, weight := c.baseline.Load(record), int64(c.targets[i].Weight)
	cost := c.costOfLoad(load, weight)
	onlyLooksIdle := !c.hasPenalty && record.OnlyRejects()
	if cost >= c.cost || onlyLooksIdle || !c.mayYieldTo(load, weight) {
		return
	}
	cost *= c.baseline.Penalty(record, c.now)
	if cost < c.cost {
		c.best, c.cost = i, cost
	}
}

// mayYieldTo reports whether another target may take the turn. Small differences in load don't move requests between
// different weights, because they would not even out, and the shares would no longer follow the weights.
func (c *choice) mayYieldTo(load, weight int64) bool {
	return c.hasPenalty || weight == c.weight || (c.load-1)*weight > (load+1)*c.weight
}
