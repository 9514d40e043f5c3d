package usage

import (
	"time"

	"grapevine/internal/base/notify"
)

// Decision says whether a quota admits a request.
type Decision int

// These are the decisions. With TooManyCallers, the caller is new, and its requests can't be counted. With Reserved, the quota is
// not used up, but reservations that may still be canceled hold the rest.
const (
	Admitted Decision = iota
	Exhausted
	TooManyCallers
	Reserved
)

// refusal returns the decision for an account that has nothing left.
func (a *account) refusal(limit int64) Decision {
	if a.used() < limit && a.reserved > 0 {
		return Reserved
	}
	return Exhausted
}

// Peek returns what Reserve would decide, and how many requests the caller has left now.
func (q *Quotas) Peek(key []byte, p Period, limit int64) (v Decision, left int64) {
	pc := q.allPeriods()[p]
	if pc == nil {
		return Admitted, limit
	}
	s, hash := q.find(pc, key)
	s.mu.Lock()
	defer s.mu.Unlock()
	switch a := s.accounts[hash]; {
	case a == nil && pc.callers.Load() >= q.mostCallers:
		return TooManyCallers, limit
	case a == nil:
		return Admitted, limit
	case a.left(limit) == 0:
		return a.refusal(limit), 0
	default:
		return Admitted, a.left(limit)
	}
}

// Reservation is a request that a quota has admitted. Only this node knows of it until Commit, because a count that was
// reported can't be taken back. The methods do nothing for the zero value, and leave the zero value behind.
type Reservation struct {
	quotas  *Quotas
	counts  *periodCounts
	shard   *accountShard
	account *account
	limit   int64
	undated bool
}

// Reserve admits a request, unless the caller has used up the limit. It returns how many requests the caller has left
// afterwards. The key is from Caller.AppendKey.
func (q *Quotas) Reserve(key []byte, p Period, limit int64) (r Reservation, v Decision, left int64) {
	pc := q.periodCountsOf(p)
	s, hash := q.find(pc, key)
	s.mu.Lock()
	defer s.mu.Unlock()
	a := pc.open(s, hash, key, q.mostCallers)
	switch {
	case a == nil:
		return r, TooManyCallers, limit
	case a.left(limit) == 0:
		return r, a.refusal(limit), 0
	}
	a.reserved++
	return Reservation{q, pc, s, a, limit, q.dates.doubted.Load()}, Admitted, a.left(limit)
}

// Commit counts the request, which began at a time.
func (r *Reservation) Commit(at time.Time) {
	q := r.quotas
	a := r.account
	if a == nil {
		return
	}
	if r.undated {
		r.commitUndated()
		return
	}
	now := uint32(q.clock(at))
	r.shard.mu.Lock()
	busy := a.total > 0 && int32(now-a.changed) <= busyWithin
	a.reserved--
	a.own++
	a.total++
	a.changed = now
	q.markDue(r.counts, r.shard, a)
	if busy && int64(a.own-a.reported)*q.nodes.Load()*urgentPart >= a.left(r.limit) {
		notify.Wake(q.urgent)
	}
	r.shard.mu.Unlock()
	*r = Reservation{}
}

func (r *Reservation) commitUndated() {
	q := r.quotas
	r.shard.mu.Lock()
	r.account.reserved--
	q.countUndated(r.counts, r.shard, r.account)
	r.shard.mu.Unlock()
	if !q.dates.doubted.Load() { // the doubt has ended since Reserve
		q.date()
	}
	*r = Reservation{}
}

// Cancel gives the request back to the caller. It reports whether there was one.
func (r *Reservation) Cancel() bool {
	if r.account == nil {
		return false
	}
	r.shard.mu.Lock()
	r.account.reserved--
	r.shard.mu.Unlock()
	*r = Reservation{}
	return true
}
