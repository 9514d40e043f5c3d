package instanceservice

import (
	"fmt"
	"slices"
	"time"

	"grapevine/agent/service/rolloutservice"
	"grapevine/gateway/upstream"
	"grapevine/internal/base/xslices"
)

const (
	// Overtime is how much longer a trial lasts while it is in doubt. The balancer gives a failing instance only one request in ten seconds.
	Overtime = 20 * time.Second
	// MaxOvertime applies while all failures are from before the overtime, because an ejection keeps requests away for 30 seconds.
	MaxOvertime = 50 * time.Second
	// Round is the time between two calls of Trial.Judge.
	Round = 500 * time.Millisecond

	// An instance is worse if it has minBad bad requests, and their share is surely worseBy above that of its siblings.
	minBad  = 3
	worseBy = 0.05
	// confidence is the width of the interval, in standard deviations. A canary needs more, because it tests in each round.
	confidence = 2.5
	// It is in doubt if its share is doubtfulBy higher, however few its requests are.
	doubtfulBy = 0.1
	// After recoveryRun good requests in a row, the earlier ones are forgotten, because the instance may have had to warm up.
	recoveryRun = 16
	// After costlyFailures, there is no overtime, because the balancer evidently doesn't avoid the instance.
	costlyFailures = 50
	// young is the age up to which all requests of an instance count, and not only those during the trial.
	young = time.Minute
)

// Outcome is the state of a trial.
type Outcome int

// The outcomes.
const (
	Pending Outcome = iota
	Passed
	Skipped // a trial would protect nothing
	Unknown // no gateway has reported the instance
	Failed
)

// Trial decides whether an instance is clearly worse than its siblings. It ignores speed, because a new process is slow.
type Trial struct {
	Service, Instance string
	Length            time.Duration
	// Watch is for those who don't run the instance: it fails if it ends, and is observed even if it has no sibling.
	Watch bool

	last            map[counter]upstream.Attempts
	own, siblings   upstream.Attempts
	started, seenAt time.Time
	// mostBad is the highest number of bad requests so far, and servedThen the number of good ones at that time.
	mostBad, servedThen uint64
	badAt               time.Duration     // when mostBad has last risen
	forgotten           upstream.Attempts // the part of own before its last recovery
}

// counter identifies the count that one gateway has for one process.
type counter struct {
	gateway, instance string
	started           int64
}

// add adds the requests since the last round to sum.
func (t *Trial) add(sum *upstream.Attempts, s sighting) {
	key := counter{s.gateway.Node, s.ID, s.Started.UnixNano()}
	before, known := t.last[key]
	t.last[key] = s.Attempts
	isNew := !known && s.ID == t.Instance && s.Age < young
	if isNew || known && s.Sent >= before.Sent && s.Served >= before.Served && s.Failed >= before.Failed { // or the gateway has restarted
		sum.Sent += s.Sent - before.Sent
		sum.Served += s.Served - before.Served
		sum.Failed += s.Failed - before.Failed
	}
}

// Judge adds the reports of a round, which may be empty. elapsed is the time since the trial began.
func (t *Trial) Judge(all Reports, elapsed time.Duration) (_ Outcome, why string) {
	if t.last == nil {
		t.last = map[counter]upstream.Attempts{}
	}
	isOver := elapsed >= t.Length+Overtime
	seen := all.sightings(t.Service)
	own := xslices.Without(seen, func(s sighting) bool { return s.ID != t.Instance })
	switch {
	case len(own) == 0 && len(all.Old) > 0 && len(all.Silent) == 0 && t.seenAt.IsZero() && (len(all.Gateways) == 0 || isOver):
		return Unknown, "the gateways run the previous release"
	case len(own) == 0 && t.Watch && !t.seenAt.IsZero() && len(all.Gateways) > 0:
		return Failed, "it has ended"
	case len(own) == 0 && isOver:
		return Unknown, "no gateway reports it"
	case len(own) == 0:
		return Pending, ""
	case t.Watch && !t.seenAt.IsZero() && !own[0].Started.Equal(t.started):
		return Failed, "it has restarted"
	}
	t.started, t.seenAt = own[0].Started, time.Now()
	// A gateway that is closed, or that is not meant to reach the instance, has no say.
	first := own[0]
	own = xslices.Without(own, func(s sighting) bool { return s.service.Idle != "" || s.Foreign })
	switch {
	case len(own) == 0 && first.service.Idle != "":
		return Skipped, first.service.Idle
	case len(own) == 0:
		return Skipped, first.Down
	case own[0].Out != "":
		return Skipped, own[0].Out
	case own[0].Standby:
		return Skipped, "it is a standby"
	}
	version, wanted := own[0].Version, own[0].service.DefaultVersion
	if wanted != "" && version != wanted && !slices.ContainsFunc(seen, func(s sighting) bool { return s.Version == wanted && s.Out == "" }) {
		if !isOver { // after a power cut, it may be on its way
			return Pending, ""
		}
		return Failed, fmt.Sprintf("clients get 503, because versions.default in gateway/clusters/%s is %s, which no instance has; this one has %q", t.Service, wanted, version)
	}

	failedBefore, hasSibling := t.own.Failed, false
	for _, s := range seen {
		switch {
		case s.ID == t.Instance:
			t.add(&t.own, s)
		case wanted == "" || s.Version == version:
			t.add(&t.siblings, s)
			hasSibling = hasSibling || s.isUsable() && s.Failing == ""
		}
	}
	if !hasSibling && !t.Watch {
		return Skipped, "no other instance serves its requests"
	}
	if bad := badOf(t.own); bad > t.mostBad {
		t.mostBad, t.servedThen, t.badAt = bad, t.own.Served, elapsed
	}
	if !hasSibling || t.own.Served >= t.servedThen+recoveryRun { // without a working sibling, the failures may have a common cause
		t.forgotten = t.own
	}
	judged := upstream.Attempts{Sent: t.own.Sent - t.forgotten.Sent, Served: t.own.Served - t.forgotten.Served, Failed: t.own.Failed - t.forgotten.Failed}
	bad, share, usual := badOf(judged), shareOf(judged), shareOf(t.siblings)
	isWorse := bad >= minBad && rolloutservice.LeastExcess(share, judged.Sent, usual, t.siblings.Sent, confidence) > worseBy
	inDoubt := isWorse || (bad > 1 || bad == 1 && t.own.Served == 0) && share-usual > doubtfulBy
	isCostly := isWorse && judged.Failed >= costlyFailures && t.own.Failed > failedBefore
	if judged.Failed >= minBad && t.badAt < t.Length { // it has had no second chance yet
		isOver = elapsed >= t.Length+MaxOvertime
	}
	isDown := !slices.ContainsFunc(own, sighting.isUsable)
	figures := fmt.Sprintf("%d of its %d requests have failed, and %d are unanswered; the other instances: %d of %d, and %d",
		t.own.Failed, t.own.Sent, badOf(t.own)-t.own.Failed, t.siblings.Failed, t.siblings.Sent, badOf(t.siblings)-t.siblings.Failed)
	switch {
	case elapsed < t.Length, !isOver && !isCostly && (isDown || inDoubt):
		return Pending, ""
	case isDown:
		return Failed, "no gateway can use it: " + own[0].Down + "; " + figures
	case isWorse:
		return Failed, figures
	case !hasSibling:
		return Passed, "it runs, but no other instance serves its requests, so nothing was compared"
	case t.own.Sent == 0:
		return Passed, "it runs and accepts connections, but has had no request that can be compared"
	}
	return Passed, figures
}

// badOf returns the number of requests that have failed, still wait, or whose clients have given up.
func badOf(a upstream.Attempts) uint64 { return max(a.Sent-min(a.Served, a.Sent), a.Failed) }

func shareOf(a upstream.Attempts) float64 { return min(float64(badOf(a))/float64(max(a.Sent, 1)), 1) }
