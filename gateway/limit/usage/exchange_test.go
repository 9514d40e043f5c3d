package usage

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/internal/base/notify"
	"grapevine/internal/testing/testutil"
)

var errUnreachable = errors.New("unreachable")

func equal[T comparable](t *testing.T, what string, got, want T) {
	t.Helper()
	if got != want {
		t.Errorf("%s: got %v, want %v", what, got, want)
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// advance lets fake time pass, and returns when all that was due has happened.
func advance(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

// run calls loop until the test ends, or stop is called.
func run(t *testing.T, loop func(context.Context)) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() { loop(ctx) })
	t.Cleanup(running.Wait)
	synctest.Wait()
	return func() {
		cancel()
		running.Wait()
	}
}

// journal is a log of calls or messages whose lines are checked as time passes.
type journal struct {
	testutil.Log
	seen int // the number of lines that after has returned
}

func (j *journal) logger() *slog.Logger { return slog.New(slog.NewTextHandler(j, nil)) }

// after lets time pass, and returns the lines since the previous call, without their line breaks.
func (j *journal) after(d time.Duration) (lines []string) {
	advance(d)
	for _, line := range j.Lines()[j.seen:] {
		lines = append(lines, strings.TrimSuffix(line, "\n"))
	}
	j.seen += len(lines)
	return lines
}

func (j *journal) want(t *testing.T, d time.Duration, want ...string) {
	t.Helper()
	got := j.after(d)
	if !slices.Equal(got, want) {
		t.Errorf("within %s: got %q, want %q", d, got, want)
	}
}

// fakeLink is the link of the node "me". Its calls take no time, and succeed unless its functions say otherwise.
type fakeLink struct {
	onReport              func() error
	onFetch               func(node string, q Query) (Page, error)
	living                atomic.Pointer[[]string]
	changed               notify.Signal
	reports, fetches, log journal
}

func (l *fakeLink) setOthers(others ...string) *fakeLink {
	l.living.Store(new(append(others, "me")))
	l.changed.Notify()
	return l
}

func (l *fakeLink) exchange(t *testing.T, s *sharing) (stop func()) {
	return run(t, func(ctx context.Context) { s.Exchange(ctx, l, l.log.logger()) })
}

func (l *fakeLink) Nodes() (string, []string, <-chan struct{}) {
	changed := l.changed.Next()
	return "me", *l.living.Load(), changed
}

func (l *fakeLink) Report(_ context.Context, node string, r Report) error {
	fmt.Fprintf(&l.reports, "%s: %d bytes, incomplete=%s\n", node, len(r.Data), r.Incomplete)
	if l.onReport == nil {
		return nil
	}
	return l.onReport()
}

func (l *fakeLink) Fetch(_ context.Context, node string, q Query) (Page, error) {
	fmt.Fprintf(&l.fetches, "%s from %d, own=%v\n", node, q.From, q.OnlyOwn)
	if l.onFetch == nil {
		return Page{}, nil
	}
	return l.onFetch(node, q)
}

func failWhile(failing *atomic.Bool) func() error {
	return func() error {
		if failing.Load() {
			return errUnreachable
		}
		return nil
	}
}

func takeASecond() error {
	time.Sleep(time.Second)
	return nil
}

func quotasWithRule() *Quotas {
	q := newTestQuotas()
	q.SetRules(map[string]Rule{"plan": {Limit: 10, Monthly: true}})
	return q
}

// quotasWithCounts has nothing that is due, but a new node must be told to fetch from it.
func quotasWithCounts() *Quotas {
	q := quotasWithRule()
	q.Reserve(keyOf("eve"), testMonth, 10)
	return q
}

func TestNewNodeIsToldOfTheCountsThatItMissed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, link := NewSet(), new(fakeLink).setOthers()
		link.exchange(t, &s.sharing)
		s.Open("plan", 10, time.Hour).Take(1, time.Now(), false)
		advance(time.Minute)
		link.setOthers("a")
		link.reports.want(t, time.Minute, "a: 0 bytes, incomplete=me")
	})
}

func TestNodesExchangeOnlyWhileTheyCount(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, link := NewSet(), new(fakeLink).setOthers("a")
		link.exchange(t, &s.sharing)
		link.reports.want(t, time.Minute)
		for range 2 {
			plan := s.Open("plan", 1, time.Hour)
			link.reports.want(t, time.Minute)
			equal(t, "fetches for a new table", len(link.fetches.after(0)), 1)
			plan.Close()
			link.reports.want(t, time.Minute)
		}
		s.Open("plan", 1, time.Hour)
		link.fetches.after(0)
		s.Open("second", 1, time.Hour)
		link.fetches.want(t, 0, "a from 0, own=false", "a from 0, own=false")
	})
}

func TestQuotasAreExchangedWhileThereIsARuleOrACount(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q, link := newTestQuotas(), new(fakeLink).setOthers("a")
		link.exchange(t, &q.sharing)
		link.reports.want(t, 0)
		q.SetRules(map[string]Rule{"plan": {}})
		link.reports.want(t, 0)
		link.fetches.want(t, 0, "a from 0, own=false")
		q.SetRules(nil)
		link.reports.want(t, 0)
		q.Reserve(keyOf("ann"), testMonth, 1)
		link.reports.want(t, 0, "a: 0 bytes, incomplete=me")
		link.fetches.after(0)
		q.expire(func(time.Time) bool { return true })
		link.reports.want(t, 0)
		q.SetRules(map[string]Rule{"plan": {}})
		link.reports.want(t, 0)
		link.fetches.want(t, 0, "a from 0, own=false")
	})
}

func TestFailedReportIsRepeatedEachSecond(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var failing atomic.Bool
		failing.Store(true)
		q, link := quotasWithCounts(), &fakeLink{onReport: failWhile(&failing)}
		link.setOthers("a").exchange(t, &q.sharing)
		q.enqueue(make([]byte, 3))
		link.reports.want(t, time.Second-1, "a: 0 bytes, incomplete=me")
		link.reports.want(t, 1, "a: 3 bytes, incomplete=me")
		failing.Store(false)
		link.reports.want(t, time.Minute, "a: 3 bytes, incomplete=me")

		failing.Store(true)
		q.enqueue(make([]byte, 5))
		link.reports.want(t, time.Second, "a: 5 bytes, incomplete=", "a: 5 bytes, incomplete=")
		link.log.want(t, 7*time.Second)
		warning := strings.Join(link.log.after(time.Second), "")
		equal(t, "the tenth failure is logged", strings.Contains(warning, "doesn't receive the counts of quotas"), true)
		link.log.want(t, time.Minute)
	})
}

// A sender may be woken for blocks that it has already taken.
func TestEmptyQueueIsNotReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q, link := quotasWithRule(), new(fakeLink).setOthers("a")
		link.exchange(t, &q.sharing)
		link.reports.after(0)
		notify.Wake(q.peers.Of["a"].wake)
		link.reports.want(t, time.Minute)
	})
}

func TestQueueOfANodeHoldsOneMessage(t *testing.T) {
	for second, want := range map[int]string{
		10: fmt.Sprintf("a: %d bytes, incomplete=", maxMessage),
		11: "a: 12 bytes, incomplete=me",
	} {
		synctest.Test(t, func(t *testing.T) {
			q, link := quotasWithCounts(), &fakeLink{onReport: takeASecond}
			link.setOthers("a").exchange(t, &q.sharing)
			link.reports.after(0)
			q.enqueue(make([]byte, maxMessage-11))
			q.enqueue(make([]byte, 1))
			q.enqueue(make([]byte, second))
			if second == 11 {
				q.enqueue(make([]byte, 1))
			}
			link.reports.want(t, time.Minute, want)
		})
	}
}

func TestOverflowDuringAFailedReportIsAnnounced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var failing atomic.Bool
		q := quotasWithCounts()
		link := &fakeLink{onReport: func() error { return errors.Join(takeASecond(), failWhile(&failing)()) }}
		link.setOthers("a").exchange(t, &q.sharing)
		link.reports.after(time.Minute)
		failing.Store(true)
		q.enqueue(make([]byte, 1))
		link.reports.want(t, 0, "a: 1 bytes, incomplete=")
		q.enqueue(make([]byte, maxMessage))
		q.enqueue(make([]byte, 2))
		link.reports.want(t, 2*time.Second, "a: 3 bytes, incomplete=me")
	})
}

func TestFlushWaitsForReportsWithCounts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q, link := quotasWithCounts(), &fakeLink{onReport: takeASecond}
		stop := link.setOthers("a").exchange(t, &q.sharing)
		flush := func(limit time.Duration) time.Duration {
			ctx, cancel := context.WithTimeout(t.Context(), limit)
			defer cancel()
			began := time.Now()
			q.Flush(ctx)
			return time.Since(began).Round(10 * time.Millisecond)
		}
		equal(t, "during the first, empty report", flush(time.Minute), 0)
		q.take("ann", 1, 10)
		equal(t, "behind that report", flush(time.Minute), 2*time.Second)

		advance(time.Minute)
		q.take("bob", 1, 10)
		equal(t, "with a time limit", flush(300*time.Millisecond), 300*time.Millisecond)
		began := time.Now()
		stop()
		equal(t, "Exchange waits for its call", time.Since(began), 700*time.Millisecond)
	})
}

func TestFlushDoesNotWaitForTheNextRound(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q, link := quotasWithRule(), new(fakeLink).setOthers("a")
		link.exchange(t, &q.sharing)
		q.take("ann", 1, 1000)
		link.reports.after(0)
		q.take("bob", 1, 1000)
		q.Flush(t.Context())
		equal(t, "reports", len(link.reports.after(0)), 1)
	})
}

// fakeCounts has one table.
type fakeCounts struct {
	sharing
	onRound func()
	onSave  func() (size int, err error)
	off     atomic.Bool
	calls   journal
}

func newFakeCounts() *fakeCounts {
	c := new(fakeCounts)
	c.init(c, "apples")
	return c
}

func (c *fakeCounts) tableIDs() []uint64 {
	if c.off.Load() {
		return nil
	}
	return []uint64{0}
}

func (*fakeCounts) isEmpty() bool { return false }

func (c *fakeCounts) takeDue(func([]byte)) {
	fmt.Fprintln(&c.calls, time.Since(c.began))
	c.onRound()
}

func (c *fakeCounts) merge(Counts) error { return nil }

func (c *fakeCounts) save(string) (int, error) {
	fmt.Fprintln(&c.calls, time.Since(c.began))
	return c.onSave()
}

func TestPauseBetweenRoundsGrowsWithTheCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, link := newFakeCounts(), new(fakeLink).setOthers("a", "b")
		c.onRound = func() { notify.Wake(c.due) }
		link.exchange(t, &c.sharing)
		notify.Wake(c.urgent) // the first round includes it
		notify.Wake(c.due)
		c.calls.want(t, 130*time.Millisecond, "0s", "60ms", "120ms")
		link.setOthers("a")
		c.calls.want(t, 100*time.Millisecond, "180ms", "220ms")
	})
}

func TestUrgentRoundsHaveAnAllowance(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newFakeCounts()
		c.onRound = func() {
			notify.Wake(c.due)
			notify.Wake(c.urgent)
		}
		new(fakeLink).setOthers("a", "b").exchange(t, &c.sharing)
		notify.Wake(c.due)
		c.calls.want(t, 2*time.Millisecond, "0s", "1ms", "2ms")
		c.calls.after(62 * time.Millisecond)
		c.calls.want(t, 60*time.Millisecond, "65ms", "120ms") // 64 in a row, and then one for each pause
	})
}
