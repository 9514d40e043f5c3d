package usage

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestTwoTrustedNodesAreAskedForAllCounts(t *testing.T) {
	for readOnly, want := range map[bool]int{false: 2, true: 4} {
		synctest.Test(t, func(t *testing.T) {
			link := &fakeLink{onFetch: func(string, Query) (Page, error) { return Page{Counts: Counts{ReadOnly: readOnly}}, nil }}
			q := quotasWithRule()
			link.setOthers("a", "b", "c", "d").exchange(t, &q.sharing)
			fetches := link.fetches.after(0)
			equal(t, "fetches", len(fetches), 4)
			equal(t, "fetches of all counts", strings.Count(fmt.Sprint(fetches), "own=false"), want)

			must(t, q.Receive(Report{Incomplete: "unknown"}))
			link.fetches.want(t, 0)
			must(t, q.Receive(Report{Incomplete: "c"}))
			link.fetches.want(t, 0, "c from 0, own=false")
		})
	}
}

func TestFailedFetchIsRepeatedEachSecond(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var failing atomic.Bool
		failing.Store(true)
		link := &fakeLink{onFetch: func(string, Query) (Page, error) { return Page{}, failWhile(&failing)() }}
		link.setOthers("a").exchange(t, &quotasWithRule().sharing)
		link.fetches.want(t, time.Second-1, "a from 0, own=false")
		link.fetches.want(t, 1, "a from 0, own=false")
		failing.Store(false)
		link.fetches.want(t, time.Minute, "a from 0, own=false")
	})
}

func TestNodeThatHasLeftIsNotAsked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		link := &fakeLink{onFetch: func(string, Query) (Page, error) { return Page{}, takeASecond() }}
		link.setOthers("a", "b").exchange(t, &quotasWithRule().sharing)
		link.setOthers()
		equal(t, "fetches", len(link.fetches.after(time.Minute)), 1)
	})
}

func TestCopyFollowsOnlyPagesThatAdvance(t *testing.T) {
	for _, last := range []int{0, 1023, 1024} {
		synctest.Test(t, func(t *testing.T) {
			link := &fakeLink{onFetch: func(_ string, query Query) (Page, error) {
				if query.From == 0 {
					return Page{Counts: block(testMonth, "ann", 7, 3), Next: 1023}, nil
				}
				return Page{Counts: block(testMonth, "bob", 7, 4), Next: last}, nil
			}}
			q, began := newTestQuotas(), time.Now()
			_, err := q.Copy(t.Context(), link, "a")
			must(t, err)
			equal(t, "the pause", time.Since(began), 20*time.Millisecond)
			equal(t, "requests", q.used("ann")+q.used("bob"), 7)
			link.fetches.want(t, 0, "a from 0, own=false", "a from 1023, own=false")
		})
	}
}

func TestCopyFailsWithADamagedPage(t *testing.T) {
	link := &fakeLink{onFetch: func(string, Query) (Page, error) { return Page{Counts: Counts{Data: []byte{1}}}, nil }}
	_, err := newTestQuotas().Copy(t.Context(), link, "a")
	equal(t, "error", fmt.Sprint(err), "the counts are damaged")
}

func TestReconcileReadsOneNodeToItsEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		pages := []Page{{Next: 5}, {Next: 5}, {Next: 7}, {Next: 9}, {Next: 3, Counts: Counts{Data: []byte{1}}}, {}}
		link := &fakeLink{onFetch: func(_ string, query Query) (Page, error) {
			page := pages[0]
			pages = pages[1:]
			if query.From == 7 {
				return page, errUnreachable
			}
			return page, nil
		}}
		q := newTestQuotas()
		link.setOthers("a")
		run(t, func(ctx context.Context) { q.Reconcile(ctx, link) })
		link.fetches.want(t, time.Minute) // without quotas
		link.setOthers()
		q.SetRules(map[string]Rule{"plan": {}})
		link.fetches.want(t, time.Minute) // without other nodes
		link.setOthers("a")
		link.fetches.want(t, 10*time.Second, "a from 0, own=false")
		link.setOthers("b")
		for _, want := range []string{"a from 5", "b from 0", "b from 7", "b from 0", "b from 0"} {
			link.fetches.want(t, 10*time.Second, want+", own=false")
		}
	})
}

func TestLackingNamesNodesWhoseCountsMayBeMissing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		link := &fakeLink{onFetch: func(node string, query Query) (Page, error) {
			switch {
			case query.Lacks != "me":
				return Page{}, nil
			case node == "down":
				return Page{}, errUnreachable
			}
			return Page{Withheld: node == "withholds"}, nil
		}}
		link.setOthers("complete", "down", "fetching", "new", "stale", "withholds")
		equal(t, "without quotas", len(newTestQuotas().Lacking(t.Context(), link)), 0)
		q := quotasWithRule()
		q.peers.Of = map[string]*receiver{"complete": {}, "down": {}, "fetching": {fetching: true}, "stale": {stale: true}, "withholds": {}}
		equal(t, "lacking", fmt.Sprint(q.Lacking(t.Context(), link)), "[down fetching new stale withholds]")
	})
}

func TestNodeIsLackingUntilItsCountsHaveArrived(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := quotasWithRule()
		link := &fakeLink{onFetch: func(string, Query) (Page, error) { return Page{}, takeASecond() }}
		link.setOthers("a").exchange(t, &q.sharing)
		equal(t, "during the fetch", len(q.Lacking(t.Context(), new(fakeLink).setOthers("a"))), 1)
		advance(time.Second)
		equal(t, "afterwards", len(q.Lacking(t.Context(), link)), 0)
	})
}

func TestNodeAdmitsThatItWithholdsCounts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var failing atomic.Bool
		q, link := quotasWithRule(), &fakeLink{onReport: failWhile(&failing)}
		link.setOthers("a").exchange(t, &q.sharing)
		withholds := func(node string) bool {
			advance(time.Minute)
			page, err := q.Page(Query{Lacks: node})
			must(t, err)
			return page.Withheld
		}
		equal(t, "without counts", withholds("unknown"), false)
		q.take("ann", 1, 10)
		equal(t, "from an unknown node", withholds("unknown"), true)
		equal(t, "after a report", withholds("a"), false)
		failing.Store(true)
		q.take("ann", 1, 10)
		equal(t, "while reports fail", withholds("a"), true)
		failing.Store(false)
		equal(t, "when they arrive again", withholds("a"), false)
		q.DoubtDate()
		q.take("ann", 1, 10)
		equal(t, "with an undated request", withholds("a"), true)
		q.EndDoubt()
		equal(t, "when it is dated", withholds("a"), false)
		q.mu.Lock()
		q.peers.Of["a"].dropped = true
		q.mu.Unlock()
		equal(t, "after an overflow", withholds("a"), true)
	})
}
