package balance

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"sync/atomic"

	"grapevine/gateway/exchange"
	"grapevine/gateway/spec"
	"grapevine/gateway/upstream/autobalance"
)

// Target is a destination that can be picked. Balancers return indexes in their list of targets.
type Target struct {
	// Address is the basis of the destination's hash: keys keep their destination as long as the addresses and
	// weights stay the same, on all nodes.
	Address string
	// Weight determines the share of requests, relative to the other targets. The maximum is 1,000,000. A target
	// with 0 or less is never picked.
	Weight int
	// Fixed means that someone has written the weight. Policy auto then changes the share only if a target is sick.
	Fixed bool
	// Load is required by leastRequest, powerOfTwo, latency and auto, and may be nil otherwise. For the last two, the
	// caller must report how requests end, see Timed and Load.Record.
	Load *Load
}

// Balancer picks one of its targets. Its targets never change, and it is safe for concurrent use.
type Balancer struct {
	targets []Target
	shares  shares
	choose  chooser
	rank    *rank   // for policy hash only
	mean    float64 // average of the positive weights

	// These fields are for policy auto only.
	isAuto   bool
	baseline atomic.Pointer[autobalance.Baseline] // nil until it is needed, so that an idle cluster has no records
	shift    atomic.Uint64                        // is added to the turns of the current round
}

// New returns a balancer for the loadBalancing and hashOn of a spec.Cluster. Empty values mean roundRobin and
// ip. New panics for a policy that spec.Cluster doesn't accept.
func New(policy string, hashOn spec.HashOn, targets []Target) *Balancer {
	p, known := policies[policy]
	if !known {
		panic(fmt.Sprintf("balance: no policy %q", policy))
	}
	targets = slices.Clone(targets)
	for i := range targets {
		targets[i].Weight = max(targets[i].Weight, 0)
	}
	b := &Balancer{targets: targets, shares: newShares(targets), choose: p.choose, mean: meanWeight(targets)}
	if p.prepare != nil {
		p.prepare(b, hashOn)
	}
	return b
}

func meanWeight(targets []Target) float64 {
	sum, n := 0.0, 0.0
	for _, t := range targets {
		if t.Weight > 0 {
			sum, n = sum+float64(t.Weight), n+1
		}
	}
	return sum / max(n, 1)
}

// FirstTurn returns a random turn at which to start counting picks. If all nodes started at the same turn, they would
// choose the same destination at the same moment under even traffic.
func FirstTurn() uint64 { return rand.Uint64() >> 1 } // an overflow would break the rotation

// Pick returns the index of the destination to try first, or -1 if no target has a positive weight. turn is FirstTurn plus
// the number of earlier picks, which the callers count together. Only policy hash uses x.
func (b *Balancer) Pick(turn uint64, x *exchange.Request) int {
	if b.shares.total == 0 {
		return -1
	}
	return b.choose(b, turn, x)
}

// PickExcept is like Pick, but leaves out the targets with these indexes. The others keep their relative weights. It is for the policies
// roundRobin and hash.
func (b *Balancer) PickExcept(except []int, turn uint64, x *exchange.Request) int {
	if len(except) == 0 {
		return b.Pick(turn, x)
	}
	if b.rank != nil {
		if key, ok := b.rank.key.of(x); ok {
			return b.rank.best(key, except)
		}
	}
	drawn := Mix(turn) // callers with other exceptions take turns too, so this one may get only every second turn
	picked, total := -1, uint64(0)
	for i, t := range b.targets {
		if t.Weight == 0 || slices.Contains(except, i) {
			continue
		}
		total += uint64(t.Weight)
		drawn = Mix(drawn)
		if drawn%total < uint64(t.Weight) {
			picked = i
		}
	}
	return picked
}

// After returns the index of the next destination to try, or -1 if none is left. tried contains the indexes of
// the destinations that failed. For policy hash and a request with a key, the result is the next best
// destination for the key, which is the same on all nodes. Otherwise it is the next destination in the list.
// Policy auto prefers one whose latest request has not failed.
func (b *Balancer) After(tried []int, x *exchange.Request) int {
	if b.rank != nil {
		if key, ok := b.rank.key.of(x); ok {
			return b.rank.best(key, tried)
		}
	}
	last := -1
	if len(tried) > 0 {
		last = tried[len(tried)-1]
	}
	failing := -1 // the first one; neighbors often share a host or a version, and so a fault
	for i := range b.targets {
		next := (last + 1 + i) % len(b.targets)
		switch {
		case b.targets[next].Weight <= 0 || slices.Contains(tried, next):
		case !b.isAuto || !b.targets[next].Load.Record().HasJustFailed():
			return next
		case failing < 0:
			failing = next
		}
	}
	return failing
}

func (b *Balancer) inTurn(turn uint64, _ *exchange.Request) int { return b.shares.targetForTurn(turn) }

func (b *Balancer) byChance(uint64, *exchange.Request) int { return b.shares.random() }

// byHash uses round robin for requests without the key, because they are not from a single client.
func (b *Balancer) byHash(turn uint64, x *exchange.Request) int {
	if key, ok := b.rank.key.of(x); ok {
		return b.rank.best(key, nil)
	}
	return b.shares.targetForTurn(turn)
}
