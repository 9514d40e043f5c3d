package usage

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// quotaNode is one of several nodes with Quotas that reach each other, in fake time.
type quotaNode struct {
	*Quotas
	all   *[]*quotaNode
	index int
}

func startQuotas(t *testing.T, count int) (nodes []*quotaNode) {
	for i := range count {
		nodes = append(nodes, &quotaNode{NewQuotas(), &nodes, i})
	}
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	for _, n := range nodes {
		n.SetRules(map[string]Rule{"plan": {Limit: 10, Monthly: true}})
		running.Go(func() { n.Exchange(t.Context(), n, slog.New(slog.DiscardHandler)) })
		running.Go(func() { n.Reconcile(t.Context(), n) })
	}
	time.Sleep(5 * time.Second)
	return nodes
}

func (n *quotaNode) Nodes() (self string, living []string, changed <-chan struct{}) {
	for i := range *n.all {
		living = append(living, strconv.Itoa(i))
	}
	return strconv.Itoa(n.index), living, nil
}

func (n *quotaNode) reach(id string) *quotaNode {
	time.Sleep(latency)
	i, _ := strconv.Atoi(id)
	return (*n.all)[i]
}

func (n *quotaNode) Report(_ context.Context, id string, r Report) error {
	defer time.Sleep(latency)
	return n.reach(id).Receive(r)
}

func (n *quotaNode) Fetch(_ context.Context, id string, q Query) (Page, error) {
	defer time.Sleep(latency)
	return n.reach(id).Page(q)
}

func keyOf(consumer string) []byte {
	return (&Caller{Policy: "plan", Kind: Consumer, Name: consumer}).AppendKey(nil)
}

// testMonth is the month in which all tests in fake time begin. Those in real time use it too, so that no month ends during a test.
var testMonth = PeriodAt(time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC), true)

func newTestQuotas() *Quotas {
	q := NewQuotas()
	q.Now = testMonth.Start
	return q
}

// Take reserves and commits a request.
func (q *Quotas) Take(key []byte, p Period, limit int64, at time.Time) (Decision, int64) {
	r, decision, left := q.Reserve(key, p, limit)
	r.Commit(at)
	return decision, left
}

// take returns how many requests of a consumer are admitted.
func (q *Quotas) take(consumer string, requests int, limit int64) (admitted int) {
	for range requests {
		if decision, _ := q.Take(keyOf(consumer), testMonth, limit, time.Now()); decision == Admitted {
			admitted++
		}
	}
	return admitted
}

func (q *Quotas) used(consumer string) int64 {
	_, left := q.Peek(keyOf(consumer), testMonth, math.MaxInt32)
	return math.MaxInt32 - left
}

// all returns the counts of a node, as another one fetches them.
func (q *Quotas) all() (c Counts) {
	for shard := range quotaShards {
		c.Data = q.appendShard(c.Data, shard, allCounts)
	}
	return c
}

func mustMerge(t testing.TB, q *Quotas, c Counts) {
	t.Helper()
	if err := q.merge(c); err != nil {
		t.Fatal(err)
	}
}

func TestPeriods(t *testing.T) {
	for _, row := range []struct {
		at      string
		monthly bool
		want    string // the previous period, the period, and its end
	}{
		{"2026-12-31T23:59:59.999Z", true, "2026-11 2026-12 2027-01-01T00:00:00Z"},
		{"2027-01-01T00:00:00Z", true, "2026-12 2027-01 2027-02-01T00:00:00Z"},
		{"2027-01-01T01:00:00+02:00", true, "2026-11 2026-12 2027-01-01T00:00:00Z"},
		{"2028-02-29T12:00:00Z", true, "2028-01 2028-02 2028-03-01T00:00:00Z"},
		{"2028-03-01T00:00:00Z", false, "2028-02-29 2028-03-01 2028-03-02T00:00:00Z"},
	} {
		at, _ := time.Parse(time.RFC3339, row.at)
		p := PeriodAt(at, row.monthly)
		if got := fmt.Sprint(p.Previous(), " ", p, " ", p.End().Format(time.RFC3339)); got != row.want {
			t.Errorf("%s: got %s, want %s", row.at, got, row.want)
		}
	}
}

func TestKeysOfCallersDiffer(t *testing.T) {
	long, seen := strings.Repeat("x", 300), map[string]bool{}
	for _, c := range []Caller{
		{Kind: Consumer, Name: "a"},
		{Kind: Tenant, Name: "a"},
		{Kind: ProviderUser, Name: "ab"},
		{Kind: ProviderUser, Name: "a", Realm: "b"},
		{Kind: ProviderUser, Name: "a", Issuer: "b"},
		{Kind: ProviderUser, Name: long + "1"},
		{Kind: ProviderUser, Name: long + "2", Realm: long, Issuer: long},
		{Kind: ProviderUser, Name: long + "2"},
	} {
		key := string(c.AppendKey(nil))
		got, valid := callerOf(key)
		if seen[key] || len(key) > maxKey || !valid || got != c && len(c.Name) < maxPart {
			t.Errorf("%.20v has the key %.40q, which is read as %.20v", c, key, got)
		}
		seen[key] = true
	}
}

func TestQuotaAccuracy(t *testing.T) {
	sizes, rates := []int{3}, []int{10, 1000}
	if long {
		sizes, rates = []int{3, 25}, []int{10, 100, 1000, 10_000}
	}
	for _, count := range sizes {
		for _, perSecond := range rates {
			for _, limit := range []int{100, 1000, 10_000} {
				if limit/perSecond > 100 || limit < perSecond/10 {
					continue
				}
				synctest.Test(t, func(t *testing.T) {
					nodes, admitted := startQuotas(t, count), 0
					for i := range limit + max(limit/5, 100) {
						admitted += nodes[i%count].take("ann", 1, int64(limit))
						time.Sleep(time.Second / time.Duration(perSecond))
					}
					t.Logf("%d nodes, %d requests a second: %d of %d admitted", count, perSecond, admitted, limit)
					if admitted < limit || admitted > limit+max(limit/100, 2) {
						t.Error("that is not within 1 %")
					}
				})
			}
		}
	}
}

// The last report of a node that has disappeared reaches the nodes that have missed it.
func TestReconcile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes, gone := startQuotas(t, 2), NewQuotas()
		gone.take("ann", 7, 10)
		mustMerge(t, nodes[0].Quotas, gone.all())
		time.Sleep(2 * reconcileEvery)
		if got := nodes[1].used("ann"); got != 7 {
			t.Errorf("got %d requests, want 7", got)
		}
	})
}

func TestReservationHoldsItsPlace(t *testing.T) {
	q := newTestQuotas()
	held, _, _ := q.Reserve(keyOf("ann"), testMonth, 2)
	if got := q.take("ann", 2, 2); got != 1 {
		t.Errorf("beside a reservation, %d requests are admitted, want 1", got)
	}
	if !held.Cancel() || held.Cancel() || q.take("ann", 2, 2) != 1 {
		t.Errorf("after it was canceled, %d requests are counted, want 2", q.used("ann"))
	}
}

func TestNewCallersAreRefusedAtTheLimit(t *testing.T) {
	q := newTestQuotas()
	q.mostCallers = 2
	q.take("ann", 1, 10)
	if alarms := q.Alarms().Sentences(""); alarms != nil {
		t.Errorf("got the alarms %q", alarms)
	}
	q.take("bob", 1, 10)
	peeked, _ := q.Peek(keyOf("cat"), testMonth, 10)
	taken, _ := q.Take(keyOf("cat"), testMonth, 10, time.Now())
	if peeked != TooManyCallers || taken != TooManyCallers || q.take("ann", 20, 10) != 9 {
		t.Errorf("a new caller gets %v and %v, and a known one has used %d", peeked, taken, q.used("ann"))
	}
	if alarms := q.Alarms().Sentences(""); len(alarms) != 1 || !strings.Contains(alarms[0], "limit of 2 callers in 2000-01") || q.Callers() != 2 {
		t.Errorf("got the alarms %q", alarms)
	}
	if decision, _ := q.Take(keyOf("cat"), testMonth.Next(), 10, time.Now()); decision != Admitted {
		t.Errorf("in the next month: %v", decision)
	}
}

func TestReadOnlyEdgeIsBelievedOnlyAboutItself(t *testing.T) {
	q, edge, other := newTestQuotas(), newTestQuotas(), newTestQuotas()
	q.take("ann", 5, 100)
	other.take("ann", 30, 100)
	edge.take("ann", 2, 100)
	mustMerge(t, edge, other.all())
	edge.Reset("ann")
	edge.Take(keyOf("ann"), testMonth.Next().Next(), 100, time.Now())
	counts := edge.all()
	counts.ReadOnly = true
	mustMerge(t, q, counts)
	if got, periods := q.used("ann"), len(*q.periods.Load()); got != 7 || periods != 1 {
		t.Errorf("got %d requests in %d periods, want 7 in 1", got, periods)
	}
}

func TestQuotasFile(t *testing.T) {
	path, logger := filepath.Join(t.TempDir(), "quotas"), slog.New(slog.DiscardHandler)
	stopped, stop := context.WithCancel(t.Context())
	stop()
	start := func() *Quotas {
		t.Helper()
		q := newTestQuotas()
		if err := q.Load(path); err != nil {
			t.Fatal(err)
		}
		return q
	}
	peer := newTestQuotas()
	for range 5 {
		q := start()
		q.take("ann", 2, 100)
		mustMerge(t, peer, q.all())
		q.Keep(stopped, path, logger)
	}
	peer.each(testMonth, func(_ Caller, _ *periodCounts, _ *accountShard, a *account) {
		if a.total != 10 || len(a.others) != 1 {
			t.Errorf("after five starts, another node has the counts %v, want one of 10", a.others)
		}
	})

	crashed := start()
	crashed.take("ann", 3, 100)
	mustMerge(t, peer, crashed.all())
	q := start()
	q.take("ann", 1, 100) // before it has fetched what it has counted before the crash
	mustMerge(t, q, peer.all())
	if got := q.used("ann"); got != 14 {
		t.Errorf("after a crash: %d requests, want 14", got)
	}

	if err := os.WriteFile(path, []byte("grapevine quotas 2\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	damaged := newTestQuotas()
	if err := damaged.Load(path); err == nil || len(damaged.Alarms().Sentences("")) != 1 {
		t.Errorf("a file of a later version: %v, with the alarms %q", err, damaged.Alarms().Sentences(""))
	}
	if err := os.Remove(path + ".damaged"); err != nil || damaged.Alarms().Sentences("") != nil {
		t.Errorf("after it was deleted: %v, with the alarms %q", err, damaged.Alarms().Sentences(""))
	}
	q.Keep(stopped, filepath.Join(path, "no", "folder"), logger)
	if alarms := q.Alarms().Sentences(""); len(alarms) != 1 || !strings.Contains(alarms[0], "can't be saved") {
		t.Errorf("got the alarms %q", alarms)
	}
}

// The first version of the file must stay readable.
func TestQuotasFileVersion1(t *testing.T) {
	path := filepath.Join(t.TempDir(), "quotas")
	const content = "grapevine quotas 1\n\x00\x00\x00\x01" + "\x00\x00\x02\xd1\x00\x00\x00\x01" + "\x0cc\x04plan\x03ann\x00\x00" + "\x05\x02\x00\x01\x00\x00\x00\x09\x04" + "\x00"
	q := newTestQuotas()
	if err := errors.Join(writeFile(path, []byte(content)), q.Load(path)); err != nil || q.used("ann") != 5+4-2 {
		t.Errorf("got %d requests, and %v", q.used("ann"), err)
	}
}

func TestOnlyThePreviousPeriodIsKept(t *testing.T) {
	q := newTestQuotas()
	q.take("ann", 3, 10)
	for _, row := range []struct {
		now  time.Time
		want int64
	}{{testMonth.Next().End().Add(-time.Second), 3}, {testMonth.Next().End().Add(time.Second), 0}} {
		q.expire(row.now.After)
		if got := q.used("ann"); got != row.want {
			t.Errorf("at %s: %d requests, want %d", row.now, got, row.want)
		}
	}
}

func TestCrossingsNameEveryCallerOnce(t *testing.T) {
	q := newTestQuotas()
	q.SetRules(map[string]Rule{"plan": {Limit: 10, Monthly: true}})
	const callers = 1000
	for i := range callers {
		q.take(fmt.Sprint("customer-", i), 7+i%4, 10)
	}
	named := func() map[int64]int {
		counts := map[int64]int{}
		for batches := q.Crossings(); batches != nil; batches = q.Crossings() {
			for _, b := range batches {
				counts[b.Percent] += len(b.Callers)
				if len(b.Callers) > 60 || len(batches) > mostBatches {
					t.Fatalf("one of %d batches has %d callers", len(batches), len(b.Callers))
				}
			}
		}
		return counts
	}
	if got := named(); got[80] != callers/2 || got[100] != callers/4 {
		t.Errorf("got %v", got)
	}
	q.SetRules(map[string]Rule{"plan": {Limit: 20, Monthly: true}})
	q.take("customer-3", 6, 20)
	if got := named(); got[80] != 1 || got[100] != 0 {
		t.Errorf("after the limit was raised: %v", got)
	}
}

// BenchmarkQuotaMemory reports the heap of a node with 100,000 consumers that have each used all nodes, in two months.
func BenchmarkQuotaMemory(b *testing.B) {
	for _, nodes := range []int{3, 25} {
		b.Run(fmt.Sprint(nodes, "nodes"), func(b *testing.B) {
			for b.Loop() {
				before := heapBytes()
				q := newTestQuotas()
				for i := range 100_000 {
					key, others := keyOf(fmt.Sprint("customer-", i)), account{}
					for range nodes - 1 {
						others.others = append(others.others, count{rand.Uint32(), 1000})
					}
					for _, p := range []Period{testMonth.Previous(), testMonth} {
						q.Take(key, p, 10, time.Now())
						q.mergeAccount(q.periodCountsOf(p), key, &others)
					}
				}
				b.ReportMetric(float64(heapBytes()-before)/(1<<20), "MiB")
				b.ReportMetric(float64(len(q.all().Data))/(1<<20), "MiB-on-disk")
			}
		})
	}
}

func heapBytes() uint64 {
	var m runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&m)
	return m.HeapAlloc
}

func FuzzQuotaReport(f *testing.F) {
	seed := newTestQuotas()
	seed.take("ann", 3, 10)
	f.Add(seed.all().Data, false)
	f.Fuzz(func(t *testing.T, data []byte, readOnly bool) {
		q, again := newTestQuotas(), newTestQuotas()
		q.SetRules(map[string]Rule{"plan": {Limit: 10, Monthly: true}})
		_ = q.Receive(Report{Counts: Counts{Data: data, ReadOnly: readOnly}})
		q.Crossings()
		if err := again.merge(q.all()); err != nil || again.used("ann") != q.used("ann") {
			t.Errorf("the node has %d requests, and passes on %d: %v", q.used("ann"), again.used("ann"), err)
		}
	})
}
