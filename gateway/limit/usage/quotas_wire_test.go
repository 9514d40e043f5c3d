package usage

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
)

// block returns the report of an origin about a consumer.
func block(p Period, consumer string, origin, n uint32) Counts {
	return blockOf(p, origin, n, account{key: string(keyOf(consumer))})
}

func blockOf(p Period, origin, n uint32, a account) Counts {
	return Counts{Data: append(appendAccount(appendHead(nil, p, origin), &a, n, a.others), 0)}
}

// describe returns a text such as "ann 1:5 7:3 forgiven 2; 2000-02 bob 1:1", with origins and their counts. It omits testMonth.
func describe(t *testing.T, data []byte) string {
	t.Helper()
	var accounts []string
	must(t, readAccounts(data, func(p Period, key []byte, a *account) {
		c, _ := callerOf(string(key))
		text := c.Name
		if p != testMonth {
			text = p.String() + " " + text
		}
		for _, c := range a.others {
			text += fmt.Sprintf(" %d:%d", c.origin, c.n)
		}
		if a.forgiven > 0 {
			text += fmt.Sprint(" forgiven ", a.forgiven)
		}
		if a.announced > 0 {
			text += fmt.Sprint(" announced ", a.announced)
		}
		accounts = append(accounts, text)
	}))
	slices.Sort(accounts)
	return strings.Join(accounts, "; ")
}

// reporting makes q one of two nodes, with the origin 1.
func reporting(q *Quotas) *Quotas {
	q.origin = 1
	q.nodes.Store(2)
	return q
}

func (q *Quotas) reports() (parts [][]byte) {
	q.takeDue(func(data []byte) { parts = append(parts, data) })
	return parts
}

func (q *Quotas) reported(t *testing.T) string {
	t.Helper()
	return describe(t, slices.Concat(q.reports()...))
}

// wantAlarm checks that the only alarm contains a text, or that there is none if the text is "".
func (q *Quotas) wantAlarm(t *testing.T, text string) {
	t.Helper()
	alarms := q.Alarms().Sentences("")
	if len(alarms) != min(len(text), 1) || !strings.Contains(fmt.Sprint(alarms), text) {
		t.Errorf("got the alarms %q, want %q", alarms, text)
	}
}

func TestEveryChangeOfAnAccountIsReportedOnce(t *testing.T) {
	q := reporting(newTestQuotas())
	for _, want := range []string{"ann 1:2", "ann 1:4"} {
		q.take("ann", 1, 10)
		equal(t, "woken", isWoken(q.due), true)
		q.take("ann", 1, 10)
		equal(t, "reported", q.reported(t), want)
		equal(t, "further reports", len(q.reports()), 0)
	}
	q.take("bob", 1, 10)
	q.take("cat", 1, 10)
	equal(t, "other callers", q.reported(t), "bob 1:1; cat 1:1")
	q.periodCountsOf(testMonth).hasDue.Store(true) // as if the previous round had already taken a new change
	equal(t, "empty reports", len(q.reports()), 0)
	q.nodes.Store(1)
	q.take("ann", 1, 10)
	equal(t, "on a single node", q.reported(t), "")
}

func TestAccountsMergeByTheirMaximum(t *testing.T) {
	q, ann := reporting(newTestQuotas()), string(keyOf("ann"))
	q.take("ann", 2, 10)
	q.unsaved.Store(false)
	for i, step := range []struct {
		origin, n uint32
		a         account
		used      int64
		changed   bool
	}{
		{7, 3, account{}, 5, true},
		{7, 3, account{}, 5, false},
		{7, 1, account{}, 5, false},
		{8, 0, account{}, 5, false},
		{7, 4, account{others: []count{{9, 1}, {5, 1}}}, 8, true},
		{1, 1, account{}, 8, false},
		{1, 6, account{}, 12, true},
		{7, 4, account{forgiven: 10}, 2, true},
		{7, 4, account{announced: 8}, 2, true},
		{7, 4, account{forgiven: 9, announced: 7}, 2, false},
		{7, 4, account{forgiven: 13}, 0, true},
	} {
		step.a.key = ann
		mustMerge(t, q, blockOf(testMonth, step.origin, step.n, step.a))
		equal(t, fmt.Sprint("used after step ", i), q.used("ann"), step.used)
		equal(t, fmt.Sprint("to be saved after step ", i), q.unsaved.Swap(false), step.changed)
	}
	equal(t, "in the end", describe(t, q.all().Data), "ann 1:6 5:1 7:4 9:1 forgiven 13 announced 8")
	q.wantAlarm(t, "")
}

func TestLoadedRequestsAreNotUrgent(t *testing.T) {
	q := reporting(newTestQuotas())
	mustMerge(t, q, block(testMonth, "ann", 1, 50))
	q.Take(keyOf("ann"), testMonth, 100, q.began)
	equal(t, "urgent", isWoken(q.urgent), false)
}

func TestTooManyOriginsRaiseAnAlarm(t *testing.T) {
	q, a := reporting(newTestQuotas()), account{key: string(keyOf("ann"))}
	for origin := range uint32(mostQuotaOrigins) {
		a.others = append(a.others, count{origin + 2, 1})
	}
	mustMerge(t, q, blockOf(testMonth, 1, 0, a))
	mustMerge(t, q, block(testMonth, "ann", 2, 2))
	q.wantAlarm(t, "")
	mustMerge(t, q, block(testMonth, "ann", 10_000, 1))
	q.wantAlarm(t, "quotas miss requests in 2000-01, because more than 8192 nodes")
	equal(t, "requests", q.used("ann"), 8193)
}

func TestReportsMayAddTwiceTheLimitOfCallers(t *testing.T) {
	q := newTestQuotas()
	q.mostCallers = 1
	for _, name := range []string{"ann", "bob", "cat", "ann"} {
		mustMerge(t, q, block(testMonth, name, 7, 1))
	}
	equal(t, "callers", q.Callers(), 2)
}

func TestDistantPeriodsAreAcceptedWithinALimit(t *testing.T) {
	q := reporting(newTestQuotas())
	accepts := func(months int, origin uint32, readOnly bool) bool {
		p := PeriodAt(testMonth.Start().AddDate(0, months, 0), true)
		name := fmt.Sprint(origin, readOnly)
		counts := block(p, name, origin, 1)
		counts.ReadOnly = readOnly
		mustMerge(t, q, counts)
		return len(q.Accounts(p, func(c Caller) bool { return c.Name == name })) == 1
	}
	for i := range mostPeriods + 1 {
		equal(t, fmt.Sprint("distant period ", i), accepts(10+i, 7, false), i < mostPeriods)
	}
	equal(t, "a known period", accepts(10, 8, false), true)
	equal(t, "a known period from an edge", accepts(10, 8, true), false)
	for months, near := range map[int]bool{-2: false, -1: true, 0: true, 1: true, 2: false} {
		equal(t, fmt.Sprint("month ", months), accepts(months, 7, false), near)
		equal(t, fmt.Sprint("from an edge, month ", months), accepts(months, 7, true), near)
	}
	equal(t, "this node's own count from an edge", accepts(0, 1, true), false)
}

func TestDamagedAccountIsNotMerged(t *testing.T) {
	data := blockOf(testMonth, 7, 2, account{key: string(keyOf("ann")), others: []count{{8, 3}}}).Data
	for size := 1; size < len(data)-1; size++ {
		q := newTestQuotas()
		equal(t, fmt.Sprint(size, " bytes"), q.merge(Counts{Data: data[:size]}), errDamaged)
		equal(t, "has counts", q.IsOn(), false)
	}
}

func TestPageOfQuotasHasWhatWasAskedFor(t *testing.T) {
	q := reporting(newTestQuotas())
	q.take("ann", 2, 10)
	for _, name := range []string{"ann", "bob", "cat"} {
		mustMerge(t, q, block(testMonth, name, 7, 3))
	}
	q.Reset("cat")
	for query, want := range map[Query]string{
		{}:                "ann 1:2 7:3; bob 1:0 7:3; cat 1:0 7:3 forgiven 3",
		{OnlyOwn: true}:   "ann 1:2; cat 1:0 forgiven 3",
		{Consumer: "ann"}: "ann 1:2 7:3",
	} {
		page, err := q.Page(query)
		must(t, err)
		equal(t, fmt.Sprint(query), describe(t, page.Data), want)
		equal(t, "the next page", page.Next, 0)
	}
	for from, valid := range map[int]bool{-1: false, 1023: true, 1024: false} {
		_, err := q.Page(Query{From: from})
		equal(t, fmt.Sprint("position ", from), err == nil, valid)
	}
	empty := newTestQuotas()
	empty.former = []uint32{7}
	empty.periodCountsOf(testMonth)
	page, _ := empty.Page(Query{})
	equal(t, "bytes without accounts", len(page.Data), 0)
	equal(t, "parts of a backup without accounts", len(empty.Backup()), 0)
}

func TestManyAccountsAreSplitIntoMessages(t *testing.T) {
	const callers = 2000
	q := reporting(newTestQuotas())
	for i := range callers {
		q.take(fmt.Sprintf("%0150d", i), 1, 10)
	}
	first, _ := q.Page(Query{})
	second, _ := q.Page(Query{From: first.Next})
	equal(t, "the page after the second", second.Next, 0)
	for name, parts := range map[string][][]byte{"reports": q.reports(), "pages": {first.Data, second.Data}, "backup": q.Backup()} {
		equal(t, name, len(parts), 2)
		equal(t, name+": the first is full", len(parts[0]) >= fullMessage, true)
		equal(t, name+": accounts", strings.Count(describe(t, parts[0])+describe(t, parts[1]), " 1:1"), callers)
	}
}

func TestBackupHasUndatedRequestsAndThoseOfOtherNodes(t *testing.T) {
	q := reporting(newTestQuotas())
	q.Now = func() time.Time { return testMonth.Start().Add(10 * day) }
	mustMerge(t, q, block(testMonth, "ann", 7, 3))
	q.DoubtDate()
	q.take("ann", 2, 10)
	equal(t, "backup", describe(t, slices.Concat(q.Backup()...)), "ann 1:2 7:3")
}

func TestBackupWouldGrowOnlyByWhatIsMissing(t *testing.T) {
	q, ann := reporting(newTestQuotas()), string(keyOf("ann"))
	known := blockOf(testMonth, 1, 2, account{key: ann, forgiven: 1, others: []count{{7, 3}}})
	mustMerge(t, q, known)
	for name, tt := range map[string]struct {
		part  Counts
		grows bool
	}{
		"the same":             {known, false},
		"more of this node":    {block(testMonth, "ann", 1, 3), true},
		"more of another node": {block(testMonth, "ann", 7, 4), true},
		"a new node":           {block(testMonth, "ann", 6, 1), true},
		"a new caller":         {block(testMonth, "bob", 7, 1), true},
		"a reset":              {blockOf(testMonth, 1, 0, account{key: ann, forgiven: 2}), true},
		"the previous month":   {block(testMonth.Previous(), "ann", 7, 1), true},
		"an expired month":     {block(testMonth.Previous().Previous(), "ann", 7, 1), false},
	} {
		grows, err := q.WouldGrow(slices.Concat(tt.part.Data, known.Data))
		must(t, err)
		equal(t, name, grows, tt.grows)
	}
}
