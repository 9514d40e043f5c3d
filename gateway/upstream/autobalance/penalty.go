package autobalance

import (
	"cmp"
	"math"
	"math/bits"
	"time"
)

// The balancer multiplies a destination's load by its penalty, and prefers the lowest result. There are three reasons for a
// penalty:
//
//   - slowness: its last responses were all much slower than is usual in the cluster;
//   - silence: it has requests, but has answered none of them for unusually long;
//   - errors: it fails more often than chance can explain.

const (
	// fadeTime is the time in which a penalty for errors or slowness falls to nothing. The destination then gets a request, which
	// renews the penalty or ends it.
	fadeTime = 10 * time.Second
	// slowFade shortens that for a fast service, to this many of the slow responses.
	slowFade = 40
	// Each failure that chance doesn't explain adds failureCost to the penalty, up to maxFailureCost.
	failureCost    = 4
	maxFailureCost = 30
	// A run of failures costs that maximum if it is failureRun longer than all failures in the history of the best destination.
	failureRun = 2
	// Each further failure in a row multiplies the cost, because a destination that fails at once is always idle, and would win against
	// busy ones. With a higher factor, one that fails now and then would be missed too long if the others can't replace it.
	runFactor = 4
	// The others count as if they had answered at least assumedOutcomes requests. In a burst, a destination that fails at once
	// would otherwise take all requests before the first of them has answered.
	assumedOutcomes = 16
	// A slow destination has a backlog if its responses are late by backlogDelay, also by its own standard.
	backlogDelay = time.Second
	// A silent destination hangs after hangFactor times its own usual response time.
	hangFactor = 3
)

// Penalty returns the factor by which a destination's load counts more than the load of the other destinations. It is exactly 1
// unless the destination is clearly worse.
func (b *Baseline) Penalty(r *Record, now time.Duration) float64 {
	return max(b.slowness(r, now), b.silence(r, now)) * b.errors(r, now)
}

// NeedsProbe reports whether a destination should get a request although it seems stuck. Only a new request can distinguish long
// polls from a hang, or show that a hang is over.
func (b *Baseline) NeedsProbe(r *Record, now time.Duration) bool {
	if b.mayHoldLongPolls(r, now) {
		return true
	}
	if b.silence(r, now) > 1 {
		return now >= r.probeAt.Load()
	}
	return r.waiting.active.Load() > 0 && now-r.lastBegin.Load() >= max(2*b.prompt.Load(), minProbePause)
}

// mayHoldLongPolls reports whether long polls are the likely reason why a destination looks busy or silent. Avoiding it would leave
// it with nothing but long polls.
func (b *Baseline) mayHoldLongPolls(r *Record, now time.Duration) bool {
	if !b.hasLongPolls.Load() || r.unanswered.Load() > b.longRun.Load()+1 {
		return false
	}
	allAreLong := r.waiting.active.Load() > 0 && now-r.lastBegin.Load() >= b.prompt.Load()
	return allAreLong && !b.isSlow(r) && !b.Fails(r, now)
}

// Fails reports whether a destination has a penalty for errors.
func (b *Baseline) Fails(r *Record, now time.Duration) bool { return b.errors(r, now) > 1 }

// IsSick reports whether a destination fails, hangs or has a backlog. One that is only slower than the others is not sick.
func (b *Baseline) IsSick(r *Record, now time.Duration) bool {
	hangs := b.silence(r, now) > 1 && r.silence(now) > hangFactor*r.usual.Load()
	hasBacklog := b.isSlow(r) && r.shortest.Load() > max(b.longSilence(), r.fastest.Load())+backlogDelay
	return hangs || hasBacklog || b.Fails(r, now)
}

// isSlow reports whether each of a destination's last slowRun responses was slow.
func (b *Baseline) isSlow(r *Record) bool {
	limit := b.slow.Load()
	return limit > 0 && r.shortest.Load() > limit
}

// slowness returns the penalty for slow responses: how many times the limit they take. It fades with the time since the last one.
func (b *Baseline) slowness(r *Record, now time.Duration) float64 {
	if !b.isSlow(r) {
		return 1
	}
	recent := r.recent.Load()
	return faded(float64(recent)/float64(b.slow.Load()), now-r.servedAt.Load(), min(slowFade*recent, fadeTime))
}

// silence returns the penalty for unanswered requests: how many times longSilence they have waited.
func (b *Baseline) silence(r *Record, now time.Duration) float64 {
	if r.unanswered.Load() <= b.longRun.Load() {
		return 1
	}
	if silence, long := r.silence(now), b.longSilence(); silence > long {
		return float64(silence) / float64(long)
	}
	return 1
}

// longSilence returns the duration above which a silence is unusual. A single expensive request can cause a silence, so it is
// twice the limit for a slow response.
func (b *Baseline) longSilence() time.Duration { return cmp.Or(2*b.slow.Load(), minProbePause) }

// errors returns the penalty for failed requests. It fades with the time since the last failure, and ends with the next success.
func (b *Baseline) errors(r *Record, now time.Duration) float64 {
	if r.failures.Load() == 0 || r.recovered.Load() {
		return 1
	}
	best := b.bestBeside(r)
	cost := min(failureCost*b.excessFailures(r, best, best.destinations), maxFailureCost)
	if b.hasUnusualRun(r, failureRun) {
		cost = maxFailureCost
	}
	cost *= math.Pow(runFactor, float64(max(r.failuresInARow()-failureRun, 0)))
	return faded(1+cost, now-r.failedAt.Load(), fadeTime)
}

// hasUnusualRun reports whether a destination's latest failures in a row exceed, by a margin, the total number of failures in the
// history of the best destination.
func (b *Baseline) hasUnusualRun(r *Record, margin int) bool {
	return r.failuresInARow() >= int(b.fewest.Load())+margin
}

// excessFailures returns how many of a destination's failures are beyond what it would have if it were as good as best, the
// better destinations. It subtracts what chance can explain, and one more.
//
// Among many equal destinations, some are always unlucky, and the best ones are those that have been lucky. So chance explains
// more with more peers: 2.5 standard deviations for one peer, and about 5 for a full sample.
func (b *Baseline) excessFailures(r *Record, best tally, peers float64) float64 {
	if len(b.sample) < 2 {
		return 0
	}
	own := r.tally()
	all := own.outcomes + max(best.outcomes, assumedOutcomes)
	share := min((own.failures+best.failures)/all, 1)
	deviation := math.Sqrt(own.outcomes * share * (1 - share) * (1 - own.outcomes/all)) // of the hypergeometric distribution
	byChance := (1.5 + math.Sqrt(max(peers, 1))) * deviation
	return max(own.failures-own.outcomes*share-byChance-1, 0)
}

// tally counts the recent requests of some destinations.
type tally struct {
	failures, outcomes float64
	destinations       float64 // the destinations with any outcome
}

func (r *Record) tally() tally {
	outcomes := float64(r.outcomes.Load())
	return tally{
		failures:     float64(bits.OnesCount64(r.failures.Load())),
		outcomes:     outcomes,
		destinations: min(outcomes, 1),
	}
}

func (t *tally) add(other tally) {
	t.failures += other.failures
	t.outcomes += other.outcomes
	t.destinations += other.destinations
}

// bestBeside adds up the requests of the destinations other than r that fail no more often than their average. Comparing with all
// others would make a failing majority look usual. Comparing with only the best one would make its luck look usual.
func (b *Baseline) bestBeside(r *Record) (best tally) {
	var all tally
	for _, other := range b.sample {
		if other != r {
			all.add(other.tally())
		}
	}
	for _, other := range b.sample {
		if t := other.tally(); other != r && t.failures*all.outcomes <= all.failures*t.outcomes {
			best.add(t)
		}
	}
	return best
}

// faded keeps a penalty for the first half of a period, and lowers it to 1 in the second.
func faded(penalty float64, age, period time.Duration) float64 {
	left := min(2*(1-float64(age)/float64(period)), 1)
	return 1 + max(penalty-1, 0)*max(left, 0)
}
