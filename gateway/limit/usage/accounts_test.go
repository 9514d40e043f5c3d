package usage

import (
	"context"
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

var testDay = PeriodAt(testMonth.Start(), false)

func (q *Quotas) add(c Caller, p Period, requests int) {
	for range requests {
		q.Take(c.AppendKey(nil), p, math.MaxInt32, time.Now())
	}
}

func TestResetForgivesOneConsumerInTheCurrentPeriods(t *testing.T) {
	q, ann := reporting(newTestQuotas()), Caller{Policy: "plan", Kind: Consumer, Name: "ann"}
	q.add(ann, testMonth, 2)
	q.add(ann, testDay, 1)
	q.add(ann, testMonth.Previous(), 5)
	q.add(Caller{Kind: Tenant, Name: "ann"}, testMonth, 5)
	q.take("bob", 5, 10)
	mustMerge(t, q, block(testMonth, "ann", 7, 4))
	mustMerge(t, q, blockOf(testMonth, 7, 1, account{key: "no caller"}))
	q.reports()

	forgiven, report := q.Reset("ann")
	equal(t, "forgiven", forgiven, 7)
	equal(t, "its report", describe(t, report.Data), "2000-01-01 ann 1:1 forgiven 1; ann 1:2 7:4 forgiven 6")
	equal(t, "the next round", q.reported(t), "2000-01-01 ann 1:1 forgiven 1; ann 1:2 forgiven 6")
	q.add(ann, testMonth, 1)
	accounts := q.Accounts(testMonth, func(c Caller) bool { return c == ann })
	equal(t, "her account", fmt.Sprint(accounts), fmt.Sprint([]Account{{ann, 1, 6}}))
	equal(t, "accounts", len(q.Accounts(testMonth, func(Caller) bool { return true })), 3)
	equal(t, "callers of the larger period", q.Callers(), 4)
	forgiven, _ = q.Reset("ann")
	equal(t, "forgiven by a second reset", forgiven, 1)
}

func (q *Quotas) crossings() string {
	var batches []string
	for _, b := range q.Crossings() {
		batches = append(batches, fmt.Sprintf("%s %s: %d at %d%% of %d", b.Policy, b.Period, len(b.Callers), b.Percent, b.Limit))
	}
	slices.Sort(batches)
	return strings.Join(batches, "; ")
}

func TestThresholdsAreReportedOnceAfterEachReset(t *testing.T) {
	q := reporting(newTestQuotas())
	q.SetRules(map[string]Rule{"plan": {Limit: 9, Monthly: true}})
	for range 2 {
		q.Reset("ann")
		q.take("ann", 6, 9)
		for _, want := range []string{"", "plan 2000-01: 1 at 80% of 9", "plan 2000-01: 1 at 100% of 9", ""} {
			q.take("ann", 1, 9)
			q.reports()
			equal(t, "crossings", q.crossings(), want)
			equal(t, "other nodes are told", strings.Contains(q.reported(t), "announced"), want != "")
		}
	}
}

func TestCrossingsAreGroupedByQuota(t *testing.T) {
	q := newTestQuotas()
	q.SetRules(map[string]Rule{"a": {5, true}, "b": {5, true}, "daily": {5, false}})
	for _, policy := range []string{"a", "b", "daily", "deleted"} {
		for _, p := range []Period{testMonth, testDay} {
			q.add(Caller{Policy: policy, Kind: Consumer, Name: "ann"}, p, 5)
			q.add(Caller{Policy: policy, Kind: Consumer, Name: "bob"}, p, 5)
			if policy == "deleted" {
				q.add(Caller{Policy: policy, Kind: Consumer, Name: "cat"}, p, 5)
			}
		}
	}
	q.Reset("cat")
	q.add(Caller{Policy: "a", Kind: Consumer, Name: "ann"}, testMonth.Previous(), 5)
	equal(t, "crossings", q.crossings(),
		"a 1999-12: 1 at 100% of 5; a 2000-01: 2 at 100% of 5; b 2000-01: 2 at 100% of 5; daily 2000-01-01: 2 at 100% of 5")
	equal(t, "further crossings", q.crossings(), "")
}

func TestCrossingsAreReportedUntilAnHourAfterTheirPeriod(t *testing.T) {
	start, end := testMonth.Start(), testMonth.End().Add(time.Hour)
	for now, want := range map[time.Time]int{start.Add(-1): 0, start: 1, end: 1, end.Add(1): 0} {
		q := quotasWithRule()
		q.take("ann", 10, 10)
		q.Now = func() time.Time { return now }
		equal(t, now.String(), len(q.Crossings()), want)
	}
}

func TestBatchesAreSmallAndBeginWithWarnings(t *testing.T) {
	q := quotasWithRule()
	for i := range 5 * 8 {
		q.take(fmt.Sprintf("%0119d", i), 8, 10) // eight keys have 1 KiB
	}
	const batch = "plan 2000-01: 8 at 80% of 10"
	equal(t, "the first call", q.crossings(), strings.Repeat(batch+"; ", 3)+batch)
	equal(t, "the second call", q.crossings(), batch)
	for i := range 20 {
		q.take(fmt.Sprint("full", i), 10, 10)
		q.take(fmt.Sprint("warned", i), 8, 10)
		equal(t, "percent of the first batch", q.Crossings()[0].Percent, 80)
	}
}

func TestDecisions(t *testing.T) {
	q, ann := newTestQuotas(), keyOf("ann")
	peek := func(key []byte) string { return fmt.Sprint(q.Peek(key, testMonth, 2)) }
	equal(t, "a new period", peek(ann), fmt.Sprint(Admitted, 2))
	first, _, left := q.Reserve(ann, testMonth, 2)
	equal(t, "left after a reservation", left, 1)
	equal(t, "a new caller", peek(keyOf("bob")), fmt.Sprint(Admitted, 2))
	q.take("ann", 1, 2)
	equal(t, "the rest is reserved", peek(ann), fmt.Sprint(Reserved, 0))
	equal(t, "a request then", fmt.Sprint(q.Take(ann, testMonth, 2, time.Now())), fmt.Sprint(Reserved, 0))
	equal(t, "used up despite a reservation", fmt.Sprint(q.Peek(ann, testMonth, 1)), fmt.Sprint(Exhausted, 0))
	first.Commit(time.Now())
	first.Commit(time.Now())
	equal(t, "used up", peek(ann), fmt.Sprint(Exhausted, 0))
	equal(t, "requests", q.used("ann"), 2)
}

func TestCountsDoNotOverflow(t *testing.T) {
	q := reporting(newTestQuotas())
	mustMerge(t, q, block(testMonth, "ann", 1, math.MaxUint32-math.MaxUint16-1))
	equal(t, "admitted at the largest count", q.take("ann", 2, math.MaxInt64), 1)
	decision, _ := q.Peek(keyOf("ann"), testMonth, math.MaxInt64)
	equal(t, "afterwards", decision, Exhausted)
	bob := keyOf("bob")
	for range math.MaxUint16 {
		_, decision, _ = q.Reserve(bob, testMonth, math.MaxInt64)
	}
	equal(t, "the last reservation", decision, Admitted)
	_, decision, _ = q.Reserve(bob, testMonth, math.MaxInt64)
	equal(t, "one more", decision, Reserved)
}

func TestPeriodsExpireWithinAMinute(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q, end := NewQuotas(), time.Now().Add(90*time.Second)
		q.take("ann", 1, 10)
		q.unsaved.Store(false)
		run(t, func(ctx context.Context) { q.Expire(ctx, func(time.Time) bool { return time.Now().After(end) }) })
		for _, expired := range []bool{false, true} {
			advance(time.Minute)
			equal(t, "expired", !q.IsOn(), expired)
			equal(t, "to be saved", q.unsaved.Load(), expired)
		}
	})
}

// Keys are stored: a text of 160 bytes or more ends with a hash.
func TestLongTextsOfACallerEndWithAHash(t *testing.T) {
	for size, whole := range map[int]bool{159: true, 160: false} {
		name := strings.Repeat("x", size)
		c, _ := callerOf(string(keyOf(name)))
		equal(t, fmt.Sprint(size, " bytes are kept"), c.Name == name, whole)
		equal(t, "bytes", len(c.Name), size)
	}
	key := string(keyOf("ann")) + "x"
	for size := range len(key) + 1 {
		_, valid := callerOf(key[:size])
		equal(t, fmt.Sprintf("%q is valid", key[:size]), valid, size == len(key)-1)
	}
}

func TestNamesForPeople(t *testing.T) {
	equal(t, "kinds", fmt.Sprint(Consumer, Client, Tenant, Route, All, StepUser), "consumer client tenant route all user")
	equal(t, "units", testMonth.Unit()+" "+testDay.Unit(), "month day")
	equal(t, "a realm", (&Caller{Realm: "sso"}).Source(), "sso")
	equal(t, "with an issuer", (&Caller{Realm: "sso", Issuer: "acme"}).Source(), "sso acme")
}
