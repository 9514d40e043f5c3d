package usage

import (
	"context"
	"sync/atomic"
	"time"

	"grapevine/internal/base/sleep"
)

// dates keeps a wrong clock from putting requests into a wrong period. Until the node knows the time, its requests are
// undated: they use up quotas on this node, but are not reported, so they can still be moved.
type dates struct {
	doubted atomic.Bool
	// floor is the day of the last save before this process began. It is nil once the clock is believed.
	floor atomic.Pointer[time.Time]
}

func (d *dates) isBehind(now time.Time) bool {
	floor := d.floor.Load()
	return floor != nil && now.Before(*floor)
}

// Date returns the time that decides the period of a request. That is Now, unless the node has booted with an old date.
func (q *Quotas) Date() time.Time {
	now := q.Now()
	if floor := q.dates.floor.Load(); floor != nil && now.Before(*floor) {
		return floor.Add(time.Since(q.began))
	}
	return now
}

// Certainty says how far Quotas.Now can be trusted.
type Certainty int

// With OwnTime, the node's clock is the cluster's time because there is no other voter. UndisputedTime is the same while no edge
// reports another date. With SharedTime, several clocks agree.
const (
	UnknownTime Certainty = iota
	OwnTime
	UndisputedTime
	SharedTime
)

const (
	datePause = 100 * time.Millisecond
	// withholdFor is how long a node keeps its counts from the other gateways. They may all be waiting for a voter.
	withholdFor = 10 * time.Second
	// behindFor is how long a clock must be behind the last save until it is believed. The save may have had the wrong date.
	behindFor = 24 * time.Hour
)

// DoubtDate makes requests undated until AwaitDate has returned.
func (q *Quotas) DoubtDate() { q.dates.doubted.Store(true) }

// AwaitDate waits until the date can be trusted, and then moves the undated requests to their periods.
func (q *Quotas) AwaitDate(ctx context.Context, certainty func() Certainty) {
	alone := time.Now() // when this node last had reached no other gateway
	for {
		if !q.hasFetched() {
			alone = time.Now()
		}
		c := certainty()
		waited := time.Since(alone) > withholdFor
		isPlausible := c != UnknownTime && !q.dates.isBehind(q.Now())
		if isPlausible || c == SharedTime || (c == UndisputedTime && waited) || time.Since(q.began) > behindFor {
			q.dates.floor.Store(nil)
			q.EndDoubt()
			return
		}
		if waited {
			q.EndDoubt()
		}
		pause := datePause
		if !q.IsOn() {
			pause = time.Second
		}
		if !sleep.For(ctx, pause) {
			return
		}
	}
}

// hasFetched reports whether this node has the counts of a living gateway. Gossip is no proof of a link, because it also works
// between nodes whose dates make their handshakes fail.
func (q *Quotas) hasFetched() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, p := range q.peers.Of {
		if !p.stale && !p.fetching {
			return true
		}
	}
	return false
}

// EndDoubt dates the undated requests by Date, and has later ones reported at once.
func (q *Quotas) EndDoubt() {
	if q.dates.doubted.Swap(false) {
		q.date()
	}
}

// countUndated counts a request. The caller holds s.mu.
func (q *Quotas) countUndated(pc *periodCounts, s *accountShard, a *account) {
	if s.undated == nil {
		s.undated = map[*account]uint32{}
	}
	s.undated[a]++
	a.total++
	now := q.now() + 1
	pc.firstUndated.CompareAndSwap(0, now)
	pc.lastUndated.Store(now)
	q.markUnsaved()
}

func (q *Quotas) hasUndated() bool {
	for _, pc := range q.allPeriods() {
		if pc.firstUndated.Load() != 0 {
			return true
		}
	}
	return false
}

// date adds the undated requests to this node's own counts. They stay in their period if some were made in it.
func (q *Quotas) date() {
	now := q.Date()
	for _, pc := range q.allPeriods() {
		periodAt := func(clock int64) Period {
			return PeriodAt(now.Add(time.Duration(clock-1-q.now())*time.Millisecond), pc.period.IsMonth())
		}
		first := pc.firstUndated.Swap(0)
		to := pc
		if first == 0 {
			continue
		}
		last := periodAt(pc.lastUndated.Load())
		if pc.period < periodAt(first) || pc.period > last {
			to = q.periodCountsOf(last)
		}
		for i := range pc.shards {
			q.dateShard(pc, &pc.shards[i], to)
		}
	}
}

func (q *Quotas) dateShard(pc *periodCounts, s *accountShard, to *periodCounts) {
	s.mu.Lock()
	undated := s.undated
	s.undated = nil
	for a, n := range undated {
		if to != pc {
			a.total -= int64(n)
			continue
		}
		a.own += n
		q.markDue(pc, s, a)
		delete(undated, a)
	}
	s.mu.Unlock()
	for a, n := range undated {
		q.addOwn(to, a.key, n)
	}
}

func (q *Quotas) addOwn(pc *periodCounts, key string, n uint32) {
	s, hash := q.find(pc, []byte(key))
	s.mu.Lock()
	defer s.mu.Unlock()
	if a := pc.open(s, hash, []byte(key), 2*q.mostCallers); a != nil {
		a.own += n
		a.total += int64(n)
		q.markDue(pc, s, a)
	}
}
