//go:build linux

package main

import (
	"fmt"
	"math"
	"slices"
)

// spread is a median with the range of the figures.
type spread struct{ low, median, high float64 }

func spreadOf(figures []float64) spread {
	sorted := slices.Sorted(slices.Values(figures))
	n := len(sorted)
	return spread{low: sorted[0], median: (sorted[(n-1)/2] + sorted[n/2]) / 2, high: sorted[n-1]}
}

func (s spread) format(verb string) string {
	return fmt.Sprintf(verb+" ["+verb+"–"+verb+"]", s.median, s.low, s.high)
}

// estimate is a median with its 95 % confidence interval. The zero value means that there were no figures.
type estimate spread

// estimateOf returns the interval of the sign test, which assumes no distribution, so a disturbed slice can't
// distort it. With fewer than six figures, the interval is unbounded.
func estimateOf(figures []float64) estimate {
	n := len(figures)
	if n == 0 {
		return estimate{}
	}
	// The number of figures below the true median is binomial. Find the most figures at each end that may be outside.
	outside := -1
	for logChance, tail := -float64(n)*math.Ln2, 0.0; ; outside++ { // a logarithm, because 2^-n can underflow
		if tail += math.Exp(logChance); tail > 0.025 {
			break
		}
		logChance += math.Log(float64(n-outside-1) / float64(outside+2))
	}
	sorted := slices.Sorted(slices.Values(figures))
	e := estimate{median: spreadOf(sorted).median, high: math.Inf(1)}
	if outside >= 0 {
		e.low, e.high = sorted[outside], sorted[n-1-outside]
	}
	return e
}

func (e estimate) String() string {
	switch {
	case e == estimate{}:
		return "–"
	case math.IsInf(e.high, 1):
		return fmt.Sprintf("%.2f [too few sweeps]", e.median)
	}
	return spread(e).format("%.2f")
}

// precision is how far the bounds of an interval may be from its median, as a share of that.
const precision = 0.1

// isUndecided reports whether there are figures, but their interval is too wide to publish a result.
func (e estimate) isUndecided() bool {
	return e.low < (1-precision)*e.median || e.high > (1+precision)*e.median
}

// ratio divides the CPU time per request of two series of rows, sweep by sweep, so that a disturbance of a whole
// sweep cancels out.
func ratio(dividends, divisors []row) estimate {
	var ratios []float64
	for _, a := range dividends {
		for _, b := range divisors {
			if a.Sweep == b.Sweep && perMillion(a) > 0 && perMillion(b) > 0 {
				ratios = append(ratios, perMillion(a)/perMillion(b))
			}
		}
	}
	return estimateOf(ratios)
}

// betterPeer returns the ratio of the cheapest other proxy to Grapevine. It compares whole series: the cheapest slice
// of each sweep would turn noise into an advantage of the peers.
func (r run) betterPeer(w work) estimate {
	var best estimate
	for _, peer := range r.Peers {
		switch e := ratio(r.of(w, peer.Name), r.of(w, oursName)); {
		case !isRival(peer.Name, peer.Product) || e == estimate{}: // it can't be the better peer
		case best == estimate{}:
			best = e
		default:
			best = estimate{min(best.low, e.low), min(best.median, e.median), min(best.high, e.high)}
		}
	}
	return best
}

// isRival reports whether a peer is another proxy, and not a build of Grapevine or the relay.
func isRival(name, product string) bool { return product != ourProduct && name != relayName }

// inTurn returns the order of a sweep. It rotates, so that everyone has each position equally often. Every other
// full rotation is reversed, so that no one always follows the same neighbour.
func inTurn[T any](all []T, sweep int) []T {
	n := len(all)
	if n == 0 {
		return nil
	}
	order := slices.Concat(all[sweep%n:], all[:sweep%n])
	if n > 2 && sweep/n%2 == 1 {
		slices.Reverse(order)
	}
	return order
}
