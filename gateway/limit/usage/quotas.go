package usage

import (
	"context"
	"hash/maphash"
	"maps"
	"math"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"grapevine/internal/base/finding"
	"grapevine/internal/base/notify"
	"grapevine/internal/base/sleep"
)

// Quotas has the counts of all quotas of a node. They don't depend on the configuration, so they outlast a policy that is
// deleted or invalid for a while. It is safe for concurrent use.
type Quotas struct {
	sharing
	// Now returns the cluster's time. It must be set before any other use.
	Now func() time.Time
	// Node is the id of this node. It must be set before Load.
	Node string

	origin      uint32   // identifies this node's own counts
	former      []uint32 // the origins of its earlier processes, the latest first; only Load sets it
	dates       dates
	seed        maphash.Seed
	mostCallers int64
	periods     atomic.Pointer[map[Period]*periodCounts] // immutable; mu guards changes
	rules       atomic.Pointer[map[string]Rule]          // by policy; immutable
	file        string                                   // the argument of Load, or ""
	saving      sync.Mutex                               // is held during a save
	damaged     string                                   // where Load has moved an unreadable file, or ""
	saveFailure atomic.Pointer[string]                   // why the latest save has failed, or nil
}

// Rule is the quota of a policy.
type Rule struct {
	Limit   int64
	Monthly bool
}

const (
	// MostCallers is the number of callers in a period from which new ones are refused. A caller counts once for each policy.
	MostCallers = 500_000
	// mostQuotaOrigins is the maximum number of nodes whose counts are kept for a caller in one period.
	mostQuotaOrigins = 8192
	// quotaShards is large enough that a shard fits into one message.
	quotaShards = 1024
)

// periodCounts has the counts of one period.
type periodCounts struct {
	period  Period
	callers atomic.Int64
	crowded atomic.Bool // an account has reached mostQuotaOrigins
	hasDue  atomic.Bool
	// firstUndated and lastUndated are when the undated requests were counted, by the clock of sharing plus 1, or 0.
	firstUndated, lastUndated atomic.Int64
	shards                    [quotaShards]accountShard
}

type accountShard struct {
	mu       sync.Mutex          // guards the other fields, and the accounts
	accounts map[uint64]*account // by the hash of their key
	due      []*account          // to be reported
	undated  map[*account]uint32 // the requests of each account that were counted before the node knew the time
}

// account has the requests of a caller in a period. Its numbers only grow, so each is merged by its maximum.
type account struct {
	key       string
	others    []count // of other nodes, and of this node before a crash
	total     int64   // own, the sum of others, and the undated requests
	forgiven  int64   // total at the latest reset
	announced int64   // the highest total that an event has reported as a threshold
	own       uint32
	reported  uint32 // the part of own that other nodes were told
	changed   uint32 // when total last grew, by the clock of sharing; it may overflow
	reserved  uint16 // requests of this node that are admitted, but may still be refused
	due       bool   // the account is in accountShard.due
}

func (a *account) used() int64 { return max(a.total-a.forgiven, 0) }

func (a *account) left(limit int64) int64 {
	if a.reserved == math.MaxUint16 || a.own >= math.MaxUint32-math.MaxUint16 { // the numbers must not overflow
		return 0
	}
	return max(limit-a.used()-int64(a.reserved), 0)
}

// NewQuotas returns Quotas without counts.
func NewQuotas() *Quotas {
	q := &Quotas{Now: time.Now, origin: rand.Uint32(), seed: maphash.MakeSeed(), mostCallers: MostCallers}
	q.init(q, "quotas")
	q.periods.Store(&map[Period]*periodCounts{})
	q.rules.Store(&map[string]Rule{})
	return q
}

// SetRules replaces the quotas of all policies, by their names. The map must not be changed afterwards.
func (q *Quotas) SetRules(rules map[string]Rule) {
	before := q.rules.Swap(&rules)
	if (len(*before) == 0) != (len(rules) == 0) {
		q.changed.Notify()
	}
}

// Rules returns the argument of SetRules.
func (q *Quotas) Rules() map[string]Rule { return *q.rules.Load() }

// IsOn reports whether there is a quota, or a count.
func (q *Quotas) IsOn() bool { return len(q.Rules()) > 0 || len(q.allPeriods()) > 0 }

func (q *Quotas) tableIDs() []uint64 {
	if !q.IsOn() {
		return nil
	}
	return []uint64{0}
}

// pause waits until there are quotas, and then for a duration. It returns false if ctx is done.
func (q *Quotas) pause(ctx context.Context, d time.Duration) bool {
	return sleep.Until(ctx, q.changed.Next, q.IsOn) == nil && sleep.For(ctx, d)
}

// periodCountsOf returns the counts of a period, and creates them if necessary.
func (q *Quotas) periodCountsOf(p Period) *periodCounts {
	if pc := q.allPeriods()[p]; pc != nil {
		return pc
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	periods := maps.Clone(q.allPeriods())
	if periods[p] == nil {
		periods[p] = &periodCounts{period: p}
		q.periods.Store(&periods)
		q.changed.Notify()
	}
	return periods[p]
}

// Expire deletes the periods before the previous one, until ctx is done. passed reports whether a time is certainly over.
func (q *Quotas) Expire(ctx context.Context, passed func(time.Time) bool) {
	for q.pause(ctx, time.Minute) {
		q.expire(passed)
	}
}

func (q *Quotas) expire(passed func(time.Time) bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	periods := maps.Clone(q.allPeriods())
	maps.DeleteFunc(periods, func(p Period, _ *periodCounts) bool { return passed(p.Next().End()) })
	if len(periods) < len(q.allPeriods()) {
		q.periods.Store(&periods)
		q.unsaved.Store(true)
		q.changed.Notify()
	}
}

// find returns the shard of a key, and its hash. The seed is random, so clients can't choose a name that collides with
// another, and comparing the keys would cost a request a miss of the processor's cache.
func (q *Quotas) find(pc *periodCounts, key []byte) (s *accountShard, hash uint64) {
	hash = maphash.Bytes(q.seed, key)
	return &pc.shards[hash%quotaShards], hash
}

// open returns the account with a key and its hash. It creates it, unless the period has most callers. The caller holds s.mu.
func (pc *periodCounts) open(s *accountShard, hash uint64, key []byte, most int64) *account {
	a := s.accounts[hash]
	if a != nil || pc.callers.Load() >= most {
		return a
	}
	if s.accounts == nil {
		s.accounts = map[uint64]*account{}
	}
	a = &account{key: string(key)}
	s.accounts[hash] = a
	pc.callers.Add(1)
	return a
}

// markDue has a changed account saved and reported. Unlike a Table, Quotas report every change, so that a node can
// disappear at any time. The caller holds s.mu.
func (q *Quotas) markDue(pc *periodCounts, s *accountShard, a *account) {
	q.markUnsaved()
	if !a.due && q.nodes.Load() > 1 { // a node that arrives later fetches all counts
		a.due = true
		s.due = append(s.due, a)
		if !pc.hasDue.Load() {
			pc.hasDue.Store(true)
			notify.Wake(q.due)
		}
	}
}

func (s *sharing) markUnsaved() {
	if !s.unsaved.Load() { // most requests then write to no memory that they share
		s.unsaved.Store(true)
	}
}

// Callers returns the number of callers in the current month or day, whichever has more.
func (q *Quotas) Callers() (most int64) {
	for _, p := range q.currentPeriods() {
		if pc := q.allPeriods()[p]; pc != nil {
			most = max(most, pc.callers.Load())
		}
	}
	return most
}

// Alarms returns the problems that need an operator.
func (q *Quotas) Alarms() (alarms finding.Alarms) {
	for _, p := range q.currentPeriods() {
		pc := q.allPeriods()[p]
		if pc != nil && pc.callers.Load() >= q.mostCallers {
			alarms.Add(finding.QuotaFull,
				"quotas have reached their limit of %d callers in %s, so new callers receive 503", q.mostCallers, p)
		}
		if pc != nil && pc.crowded.Load() {
			alarms.Add(finding.QuotaInexact,
				"quotas miss requests in %s, because more than %d nodes have served one caller", p, mostQuotaOrigins)
		}
	}
	if floor := q.dates.floor.Load(); floor != nil && q.Now().Before(*floor) {
		alarms.Add(finding.QuotaClock,
			"the clock is before %s, when this node last saved the counts of quotas, so they use that date",
			floor.Format(time.DateOnly))
	}
	if q.damaged != "" && exists(q.damaged) {
		alarm := alarms.Add(finding.QuotaCountsLost,
			"the saved counts of quotas could not be read, so only those that other nodes know remain")
		alarm.Remedy = "check agent consumers usage, and delete " + q.damaged
	}
	if why := q.saveFailure.Load(); why != nil {
		alarms.Add(finding.QuotaUnsaved, "the counts of quotas can't be saved, so a restart of all nodes would lose requests: %s", *why)
	}
	return alarms
}

// allPeriods returns a map that must not be changed.
func (q *Quotas) allPeriods() map[Period]*periodCounts { return *q.periods.Load() }

func (q *Quotas) isEmpty() bool { return len(q.allPeriods()) == 0 }

// currentPeriods returns this month and this day.
func (q *Quotas) currentPeriods() []Period {
	now := q.Date()
	return []Period{PeriodAt(now, true), PeriodAt(now, false)}
}
