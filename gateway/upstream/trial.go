package upstream

import (
	"io"
	"slices"
	"time"

	"grapevine/gateway/exchange"
	"grapevine/gateway/upstream/balance"
)

// A destination is unproven while it is on trial after an ejection, or is spared: it keeps failing, but the limit on
// ejections prevents its ejection. If others can take its requests, it only gets trial requests: those that the balancer
// would have given it, one at a time.

func (d *Destination) isUnproven() bool { return d.health.OnTrial() || d.health.Spared() }

// selectDestinationsByGrades returns the destination set without the unproven destinations that others can replace.
func (c *Cluster) selectDestinationsByGrades(grades []int, now time.Time) *destinationSet {
	if !slices.ContainsFunc(c.destinations, (*Destination).isUnproven) {
		return c.arrange(grades, now)
	}
	all := c.arrange(slices.Clone(grades), now)
	for i, d := range c.destinations {
		if d.health.OnTrial() {
			grades[i] = max(grades[i], gradeBad)
		}
	}
	proven := c.arrange(slices.Clone(grades), now)
	c.replaceSpared(proven, grades)
	if proven.panics {
		return all
	}
	all.turn = newTurns()
	proven.trials = all
	return proven
}

// replaceSpared changes a new destination set that uses spared destinations, so that it uses idle backups in their slot.
func (c *Cluster) replaceSpared(l *destinationSet, grades []int) {
	backups := c.backups(l, grades)
	var failing []int
	targets := make([]balance.Target, len(grades))
	for i, d := range c.destinations {
		targets[i] = d.target()
		switch used := l.use(i, d) == UseYes; {
		case used && (d.health.Spared() || grades[i] >= gradeBad):
			failing = append(failing, i)
		case used || slices.Contains(backups, i):
			targets[i].Weight = d.weight
		}
	}
	isSpared := func(i int) bool { return c.destinations[i].health.Spared() }
	if len(backups) == 0 || !slices.ContainsFunc(failing, isSpared) {
		return
	}
	for _, i := range failing {
		l.sticky[i] = false
	}
	for _, i := range backups {
		l.sticky[i] = true
	}
	l.rest = slices.DeleteFunc(l.rest, func(i int) bool { return targets[i].Weight > 0 })
	l.rest = append(l.rest, failing...)
	l.panics = false
	l.balancer = balance.New(c.Planned.Balancer(), c.Planned.Policy.HashOn, targets)
}

// backups returns the best of the working destinations that a destination set leaves idle. grades must not have been
// changed by arrange.
func (c *Cluster) backups(l *destinationSet, grades []int) (best []int) {
	for _, i := range l.rest {
		d := c.destinations[i]
		if grades[i] >= gradeLeaving || d.isUnproven() {
			continue
		}
		if best == nil || (grades[i] == grades[best[0]] && d.priority == c.destinations[best[0]].priority) {
			best = append(best, i)
		}
	}
	return best
}

// trialFor returns the index of the destination for which a request could be the trial, or -1.
func (c *Cluster) trialFor(l *destinationSet, r *exchange.Request) int {
	if l.trials == nil {
		return -1
	}
	wants := func(i int) bool {
		return l.trials.sticky[i] && !l.sticky[i] && c.destinations[i].health.WantsTrial()
	}
	chosen := c.first(l.trials, r)
	if chosen < 0 || wants(chosen) {
		return chosen
	}
	// A request for a spared destination would probably fail anyway, so use it to try another one. With affinity or
	// hashing, the balancer may never choose that one.
	if c.destinations[chosen].health.Spared() {
		for i := range c.destinations {
			if wants(i) {
				return i
			}
		}
	}
	return -1
}

// beginTrial makes the first attempt a trial if it can, and returns the index of its destination, or -1.
func (t *attempting) beginTrial() int {
	c := t.c
	var i int
	if c.queuesForDestinations() { // awaitTurn has already made the trial destination the queue's first choice
		i = c.indexOf(t.l.trials, c.inQueue(t.x).Destination())
	} else {
		i = c.trialFor(t.l, &t.x.Request)
	}
	if i < 0 || t.l.sticky[i] {
		return -1
	}
	t.endTrial = c.destinations[i].health.BeginTrial()
	if t.endTrial == nil {
		return -1
	}
	return i
}

// trialUpload is how long an unfinished upload prevents the next trial request.
const trialUpload = 2 * time.Second

// attemptTrial makes the attempt that beginTrial has reserved.
func (t *attempting) attemptTrial(at int) error {
	defer t.endTrial()
	if r := &t.x.Request; r.Body != nil {
		defer watchUpload(r, t.endTrial).Stop()
	}
	return t.attemptAt(at, &t.policy.bounds, true)
}

// watchUpload calls admitNext after trialUpload, unless the request's body has been read or the timer is stopped.
func watchUpload(r *exchange.Request, admitNext func()) *time.Timer {
	slow := time.AfterFunc(trialUpload, admitNext)
	r.Body = &watchedBody{from: r.Body, left: r.ContentLength, ended: func() { slow.Stop() }}
	return slow
}

// watchedBody calls ended when the body has been read.
type watchedBody struct {
	from  io.Reader
	left  int64 // negative if the length is unknown
	ended func()
}

func (b *watchedBody) Read(p []byte) (int, error) {
	n, err := b.from.Read(p)
	b.left -= int64(n)
	if err != nil || b.left == 0 {
		b.ended()
	}
	return n, err
}

// Buffered implements http1.Buffered.
func (b *watchedBody) Buffered() int {
	if from, ok := b.from.(interface{ Buffered() int }); ok {
		return from.Buffered()
	}
	return 0
}

// Rewind implements exchange.Rewinder.
func (b *watchedBody) Rewind() bool {
	from, ok := b.from.(exchange.Rewinder)
	return ok && from.Rewind()
}
