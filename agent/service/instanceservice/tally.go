package instanceservice

import (
	"fmt"
	"time"

	"grapevine/agent/service/rolloutservice"
	"grapevine/gateway/upstream"
)

// This file compares the requests of an instance on trial with those of its siblings. A request is bad if it has failed, still
// waits, or its client has given up.

const (
	// An instance is worse if it has minBad bad requests, and their share is surely worseBy above that of its siblings.
	minBad  = 3
	worseBy = 0.05
	// confidence is the width of the interval, in standard deviations. A canary needs more, because it tests in each round.
	confidence = 2.5
	// An instance is in doubt if its share is doubtfulBy higher, however few its requests are.
	doubtfulBy = 0.1
	// After recoveryRun good requests in a row, the earlier ones are forgotten, because the instance may have had to warm up.
	recoveryRun = 16
	// After costlyFailures, there is no overtime, because the balancer evidently doesn't avoid the instance.
	costlyFailures = 50
	// young is the age up to which all requests of an instance count, and not only those during the trial.
	young = time.Minute
)

// tally adds up the requests that the gateways report during a trial. The zero value is ready for use.
type tally struct {
	last          map[counter]upstream.Attempts
	own, siblings upstream.Attempts
	forgotten     upstream.Attempts             // the part of own before its last recovery
	history       map[counter]upstream.Attempts // all requests of each sibling, also those before the trial, and also if it has ended
	hasJustFailed bool                          // a request has failed since the previous round

	// mostBad is the highest number of bad requests so far. servedThen and badAt are the good requests and the time when it was reached.
	mostBad, servedThen uint64
	badAt               time.Duration
}

// counter identifies the counts that one gateway has for one process.
type counter struct {
	gateway, instance string
	started           int64
}

func counterOf(s sighting) counter { return counter{s.gateway.Node, s.ID, s.Started.UnixNano()} }

// addRound adds the requests since the previous round. canCompare is false if no sibling works: the failures may then have a common
// cause, and the balancer favours the newest instance, so they are forgotten.
func (t *tally) addRound(own, siblings []sighting, canCompare bool, elapsed time.Duration) {
	if t.last == nil {
		t.last, t.history = map[counter]upstream.Attempts{}, map[counter]upstream.Attempts{}
	}
	failedBefore := t.own.Failed
	for _, s := range own {
		t.add(&t.own, s, s.Age < young)
	}
	for _, s := range siblings {
		t.add(&t.siblings, s, false)
		t.history[counterOf(s)] = s.Attempts
	}
	t.hasJustFailed = t.own.Failed > failedBefore
	if bad := badOf(t.own); bad > t.mostBad {
		t.mostBad, t.servedThen, t.badAt = bad, t.own.Served, elapsed
	}
	if !canCompare || t.own.Served >= t.servedThen+recoveryRun {
		t.forgotten = t.own
	}
}

// add adds the new requests of a sighting to sum. At its first sighting, those before the trial count only with sinceStart.
func (t *tally) add(sum *upstream.Attempts, s sighting, sinceStart bool) {
	key := counterOf(s)
	before, known := t.last[key]
	t.last[key] = s.Attempts
	gatewayHasRestarted := s.Sent < before.Sent || s.Served < before.Served || s.Failed < before.Failed
	if (known || sinceStart) && !gatewayHasRestarted {
		sum.Sent += s.Sent - before.Sent
		sum.Served += s.Served - before.Served
		sum.Failed += s.Failed - before.Failed
	}
}

// judged returns the requests of the instance that are not forgotten.
func (t *tally) judged() upstream.Attempts {
	return upstream.Attempts{Sent: t.own.Sent - t.forgotten.Sent, Served: t.own.Served - t.forgotten.Served, Failed: t.own.Failed - t.forgotten.Failed}
}

// usual returns the requests with which the instance is compared. Its siblings may get hardly any during the trial, as when the gateways
// prefer the instance's region. Their earlier ones count then, unless one of the few is bad, which may be the start of an outage.
func (t *tally) usual() (sum upstream.Attempts) {
	if t.siblings.Sent >= recoveryRun || badOf(t.siblings) > 0 {
		return t.siblings
	}
	for _, a := range t.history {
		sum = upstream.Attempts{Sent: sum.Sent + a.Sent, Served: sum.Served + a.Served, Failed: sum.Failed + a.Failed}
	}
	return sum
}

func (t *tally) isWorse() bool {
	judged, usual := t.judged(), t.usual()
	if usual.Sent == 0 { // no working sibling can be worse than an instance that serves nobody
		return judged.Served == 0 && judged.Failed >= costlyFailures
	}
	excess := rolloutservice.LeastExcess(shareOf(judged), judged.Sent, shareOf(usual), usual.Sent, confidence)
	return badOf(judged) >= minBad && excess > worseBy
}

func (t *tally) isInDoubt() bool {
	bad := badOf(t.judged())
	isMoreThanChance := bad > 1 || (bad == 1 && t.own.Served == 0)
	return t.isWorse() || (isMoreThanChance && shareOf(t.judged())-shareOf(t.usual()) > doubtfulBy)
}

// isCostly reports whether waiting for more evidence would lose many more requests.
func (t *tally) isCostly() bool {
	return t.isWorse() && t.judged().Failed >= costlyFailures && t.hasJustFailed
}

// failedOnlyBefore reports whether several requests have failed, but none since a time of the trial.
func (t *tally) failedOnlyBefore(at time.Duration) bool {
	return t.judged().Failed >= minBad && t.badAt < at
}

// String returns the figures.
func (t *tally) String() string {
	usual := t.usual()
	return fmt.Sprintf("%d of its %d requests have failed, and %d are unanswered; the other instances: %d of %d, and %d",
		t.own.Failed, t.own.Sent, badOf(t.own)-t.own.Failed, usual.Failed, usual.Sent, badOf(usual)-usual.Failed)
}

func badOf(a upstream.Attempts) uint64 { return max(a.Sent-min(a.Served, a.Sent), a.Failed) }

func shareOf(a upstream.Attempts) float64 { return min(float64(badOf(a))/float64(max(a.Sent, 1)), 1) }
