package autobalance

import (
	"fmt"
	"math/bits"
	"slices"
	"time"
)

// This file tells operators why the balancer avoids a destination. A penalty can come and go with a single request. An
// explanation must be steadier, so it needs more evidence.
const (
	reportFor = time.Minute
	// A destination fails if its share of failures is failingFactor times the share of the others, until recoveryRun
	// requests in a row succeed.
	failingFactor = 8
	recoveryRun   = 16
	// It also fails after a run of failures that is failingRun longer than all failures of the best destination.
	failingRun = 4
	// Without this limit, no history would be long enough for a report among hundreds of destinations.
	maxPeers = 64
	// A destination hangs if it has left hangingRequests unanswered for hangingTime.
	hangingRequests = 3
	hangingTime     = 10 * time.Second
	// minLagSilence keeps a short pause of a fast service from counting as a lag.
	minLagSilence = time.Second
	// trialRenewal is how long ProlongTrial lasts. It covers a few of a canary's reports.
	trialRenewal = 3 * time.Second
)

// Explanation says why a destination gets less than its share. It is zero if there is no lasting reason.
type Explanation struct {
	Why string
	// Failing means that the destination loses requests, and is not just slow or busy.
	Failing bool
}

// Explain returns why a destination gets less than its share of the requests, if it is clearly and lastingly worse than the
// others.
func (b *Baseline) Explain(r *Record) Explanation {
	if len(b.sample) < 2 {
		return Explanation{}
	}
	now := b.Refresh()
	if why := b.explainFailures(r, now); why != "" {
		return Explanation{Why: why, Failing: true}
	}
	if e := b.explainSilence(r, now); e.Why != "" {
		return e
	}
	if b.isSlow(r) && now-r.servedAt.Load() < reportFor {
		const format = "its last %d responses took %s on average, and the others usually need less than %s"
		return Explanation{Why: fmt.Sprintf(format, slowRun, r.recent.Load().Round(time.Millisecond), b.slow.Load().Round(time.Millisecond))}
	}
	if b.Load(r) > r.waiting.active.Load() && r.waiting.overtaken.Load() > 0 {
		return Explanation{Why: fmt.Sprintf("it has %d long requests in flight, and the others about %d", r.waiting.overtaken.Load(), b.overtaken.Load())}
	}
	return Explanation{}
}

// Tolerance says how slow a destination may be.
type Tolerance struct {
	Slowdown float64       // factor of the usual response time of the cluster
	Latency  time.Duration // 0: no limit
}

// ProlongTrial lets a new destination keep its share for trialRenewal, even if it is slow. It has no effect once the destination
// has had enough requests to warm up.
func (b *Baseline) ProlongTrial(r *Record) {
	if now := b.Refresh(); r.mayBeWarmingUp() {
		r.trialUntil.Store(now + trialRenewal)
	}
}

// IsOnTrial reports whether ProlongTrial is in effect.
func (r *Record) IsOnTrial(now time.Duration) bool {
	until := r.trialUntil.Load()
	return until != 0 && now < until
}

func (r *Record) mayBeWarmingUp() bool { return r.waiting.known.Load() < historySize }

// ExplainLag describes how a destination that is slow, or leaves requests unanswered, exceeds a canary's tolerance. It returns ""
// if it doesn't. For unanswered requests, it needs less evidence than Explain, because such a destination gets too few requests
// to give more before the canary ends.
func (b *Baseline) ExplainLag(r *Record, t Tolerance) string {
	now := b.Refresh()
	usual := b.usual.Load()
	limit := time.Duration(t.Slowdown * float64(usual))
	if t.Latency > 0 {
		limit = min(limit, t.Latency)
	}
	// The usual time keeps a few expensive requests from counting, and the recent one a slow start.
	if took := min(r.usual.Load(), r.recent.Load()); b.isSlow(r) && took > limit && !r.mayBeWarmingUp() {
		return fmt.Sprintf("its responses take %s, and the others' %s", took.Round(time.Millisecond), usual.Round(time.Millisecond))
	}
	unanswered := r.unanswered.Load()
	missedProbe := unanswered > b.longRun.Load()+1 && b.hasServedSince(r.silentSince.Load())
	if missedProbe && b.silence(r, now) > 1 && r.silence(now) > max(limit, minLagSilence) {
		return fmt.Sprintf("it has answered none of its last %d requests", unanswered)
	}
	return ""
}

// explainFailures describes the failures of a destination that fails far more often than the others, or returns "".
func (b *Baseline) explainFailures(r *Record, now time.Duration) string {
	history := r.failures.Load()
	isOver := bits.TrailingZeros64(history) >= recoveryRun || now-r.failedAt.Load() >= reportFor
	if isOver {
		return ""
	}
	if b.hasUnusualRun(r, failingRun) {
		return fmt.Sprintf("its last %d requests failed", r.failuresInARow())
	}
	// One unlucky destination is enough for a wrong report, so all count as peers.
	if b.excessFailures(r, b.bestBeside(r), float64(min(len(b.all)-1, maxPeers))) == 0 {
		return ""
	}
	// The median keeps two failing destinations from hiding each other.
	var others []int64
	for _, other := range b.sample {
		if other != r && other.outcomes.Load() > 0 {
			others = append(others, other.percentFailed())
		}
	}
	usual := lowerMedian(others)
	// The median is 0 also if all fail now and then, because a history is too short to show such a rate.
	if r.percentFailed() < failingFactor*max(usual, 1) && r.percentFailed() < usual+50 {
		return ""
	}
	return fmt.Sprintf("%d of its last %d requests failed, and about %d%% at the others", bits.OnesCount64(history), r.outcomes.Load(), usual)
}

func (r *Record) percentFailed() int64 {
	return 100 * int64(bits.OnesCount64(r.failures.Load())) / max(r.outcomes.Load(), 1)
}

// explainSilence describes a destination that has stopped answering while others do answer. The result is zero for any other.
func (b *Baseline) explainSilence(r *Record, now time.Duration) Explanation {
	isCurrent := now-r.probeAt.Load() < reportFor
	if !isCurrent || b.silence(r, now) == 1 || !b.hasServedSince(r.silentSince.Load()) {
		return Explanation{}
	}
	unanswered, silence := r.unanswered.Load(), r.silence(now)
	timesOut := unanswered >= 2 && r.failures.Load()&0b11 == 0b11
	isLong := unanswered >= hangingRequests && silence >= hangingTime
	// The next probe comes too late to wait for it. In a cluster without long polls, one missed probe is evidence enough.
	hasNoLongPolls := !b.hasLongPolls.Load() && b.longRun.Load() == 0
	lasts := silence >= minLagSilence && now-r.firstBegin.Load() >= hangingTime // silence ends when the clients give up
	missedProbe := unanswered >= 2 && lasts && b.hasServedSince(r.lastBegin.Load())
	hangs := hasNoLongPolls && (isLong || missedProbe)
	if !timesOut && !isLong && !hangs { // they may be long polls
		return Explanation{}
	}
	someAreLost := unanswered > r.waiting.active.Load()
	return Explanation{Why: fmt.Sprintf("it has answered none of its last %d requests", unanswered), Failing: timesOut || someAreLost || hangs}
}

func (b *Baseline) hasServedSince(moment time.Duration) bool {
	return slices.ContainsFunc(b.sample, func(r *Record) bool { return r.usual.Load() > 0 && r.servedAt.Load() > moment })
}
