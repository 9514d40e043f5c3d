package balance

import (
	"math/rand/v2"

	"grapevine/gateway/exchange"
)

// leastLoaded returns the target with the lowest score. It begins with a random one, by weight, which wins ties. If that
// one is idle it is returned at once. Otherwise the heaviest of the idle targets would get all requests. Ties between
// other targets are broken at random, so that nodes with the same loads don't all choose the same target.
func (b *Balancer) leastLoaded(uint64, *exchange.Request) int {
	first := b.shares.random()
	best := b.scoreOf(first)
	if best.load == 0 {
		return first
	}
	at, ties := first, 0
	for i := range b.targets {
		switch s := b.scoreOf(i); {
		case s.less(best):
			at, best, ties = i, s, 1
		case at != first && !best.less(s):
			if ties++; rand.IntN(ties) == 0 { // reservoir sampling
				at = i
			}
		}
	}
	return at
}

// betterOfTwo picks two targets at random, by weight, and returns the one with the lower score. If the first is
// idle it is returned at once, as in leastLoaded.
func (b *Balancer) betterOfTwo(uint64, *exchange.Request) int {
	first := b.shares.random()
	one := b.scoreOf(first)
	if one.load == 0 {
		return first
	}
	second := b.shares.randomExcept(first)
	if second >= 0 && b.scoreOf(second).less(one) {
		return second
	}
	return first
}

// score is the expected wait of a request: the load including it, divided by the weight.
type score struct{ load, weight int64 }

func (b *Balancer) scoreOf(i int) score {
	t := &b.targets[i]
	return score{t.Load.Now(), int64(t.Weight)}
}

// less compares two fractions without dividing. If s has no weight, it returns false.
func (s score) less(than score) bool {
	return (s.load+1)*than.weight < (than.load+1)*s.weight
}
