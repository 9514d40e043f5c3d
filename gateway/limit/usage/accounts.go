package usage

import (
	"cmp"
	"slices"
	"time"
)

// Account is what a caller has used in a period.
type Account struct {
	Caller
	// Used is the number of admitted requests since the latest reset, and Forgiven the number before it.
	Used, Forgiven int64
}

// each calls do for the accounts of a period, with the lock of their shard held.
func (q *Quotas) each(p Period, do func(c Caller, pc *periodCounts, s *accountShard, a *account)) {
	pc := q.allPeriods()[p]
	if pc == nil {
		return
	}
	for i := range quotaShards {
		s := &pc.shards[i]
		s.mu.Lock()
		for _, a := range s.accounts {
			if c, valid := callerOf(a.key); valid {
				do(c, pc, s, a)
			}
		}
		s.mu.Unlock()
	}
}

// Accounts returns the accounts of a period whose caller wanted accepts, in no particular order.
func (q *Quotas) Accounts(p Period, wanted func(Caller) bool) (accounts []Account) {
	q.each(p, func(c Caller, _ *periodCounts, _ *accountShard, a *account) {
		if wanted(c) {
			accounts = append(accounts, Account{c, a.used(), a.forgiven})
		}
	})
	return accounts
}

// Reset forgives the requests of a consumer in the current month and day. It returns their number, and a report with the
// reset. The other nodes also learn of it without that report.
func (q *Quotas) Reset(consumer string) (forgiven int64, r Report) {
	r.Counts = q.countsOf(consumer, func(pc *periodCounts, s *accountShard, a *account) {
		forgiven += a.used()
		a.forgiven = max(a.forgiven, a.total)
		q.markDue(pc, s, a)
	})
	return forgiven, r
}

// countsOf returns the accounts of a consumer in the current month and day, after change has been called for each.
func (q *Quotas) countsOf(consumer string, change func(*periodCounts, *accountShard, *account)) (counts Counts) {
	for _, p := range q.currentPeriods() {
		q.each(p, func(c Caller, pc *periodCounts, s *accountShard, a *account) {
			if c.Kind == Consumer && c.Name == consumer {
				change(pc, s, a)
				counts.Data = q.beginBlock(counts.Data, pc)
				counts.Data = appendAccount(counts.Data, a, a.own, a.others)
				counts.Data = append(counts.Data, 0)
			}
		})
	}
	return counts
}

// Batch lists callers that have reached the same threshold of a quota.
type Batch struct {
	Policy  string
	Period  Period
	Limit   int64
	Percent int64 // WarningPercent or 100
	Callers []Caller

	bytes int // of the names
}

const (
	// WarningPercent is the share of a quota from which a caller is reported for the first time.
	WarningPercent = 80
	// mostBatches and batchBytes limit the result of Crossings, because all events together must fit into one message.
	mostBatches, batchBytes = 4, 1024
	// crossingGrace is how long the callers of a period are still reported after its end.
	crossingGrace = time.Hour
)

// Crossings returns callers that have reached a threshold, and that no node has returned yet. If there are too many, later
// calls return the others. A caller is returned again after a reset, and after its limit was raised.
func (q *Quotas) Crossings() (batches []*Batch) {
	now := q.Date()
	rules := q.Rules()
	for p := range q.allPeriods() {
		if now.Before(p.Start()) || now.After(p.End().Add(crossingGrace)) {
			continue
		}
		q.each(p, func(c Caller, pc *periodCounts, s *accountShard, a *account) {
			rule := rules[c.Policy]
			percent, threshold := a.reached(rule.Limit)
			if rule.Limit == 0 || rule.Monthly != p.IsMonth() || threshold <= a.announced {
				return
			}
			i := slices.IndexFunc(batches, func(b *Batch) bool {
				return b.Policy == c.Policy && b.Period == p && b.Percent == percent && b.bytes < batchBytes
			})
			if i < 0 && len(batches) == mostBatches {
				return
			}
			if i < 0 {
				i = len(batches)
				batches = append(batches, &Batch{Policy: c.Policy, Period: p, Limit: rule.Limit, Percent: percent})
			}
			batches[i].Callers = append(batches[i].Callers, c)
			batches[i].bytes += len(a.key)
			a.announced = threshold
			q.markDue(pc, s, a)
		})
	}
	slices.SortStableFunc(batches, func(a, b *Batch) int { return cmp.Compare(a.Percent, b.Percent) })
	return batches
}

// reached returns the highest threshold that the account has reached, in percent and as a total. Both are 0 if there is none.
func (a *account) reached(limit int64) (percent, total int64) {
	for _, percent := range [...]int64{100, WarningPercent} {
		if requests := (limit*percent + 99) / 100; a.used() >= requests {
			return percent, a.forgiven + requests
		}
	}
	return 0, 0
}
