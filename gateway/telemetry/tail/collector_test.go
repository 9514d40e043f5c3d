package tail_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/gateway/telemetry/tail"
	"grapevine/internal/testing/testutil"
)

func answer(t *testing.T, r *tail.Recorder, q tail.Request) (ids []string, dropped int) {
	t.Helper()
	b, err := r.Answer(q)
	if err != nil {
		t.Fatal(err)
	}
	for _, record := range b.Requests {
		ids = append(ids, record.CorrelationID)
	}
	slices.Sort(ids)
	return ids, b.Dropped
}

func TestRecentFailuresSurviveFloodsAndAreFiltered(t *testing.T) {
	r, _ := newRecorder()
	r.Finished(request("shop", 504, "timeout", "a"), nil)
	r.Finished(request("shop", 500, "", "b"), nil)
	r.Finished(request("shop", 404, "", "no failure"), nil)
	for range 2000 {
		r.Finished(request("", 404, "no_route", "flood"), nil)
		r.Finished(request("pay", 504, "timeout", "flood"), nil)
	}
	for filter, want := range map[tail.Filter]string{
		{Route: "shop"}:                               "[a b]",
		{ID: "a"}:                                     "[a]",
		{Status: "500"}:                               "[b]",
		{Route: "shop", Status: "5XX"}:                "[a b]",
		{Status: "2xx"}:                               "[]",
		{ID: "b", Client: "192.0.2.7"}:                "[b]",
		{ID: "b", Client: "192.0.2.99/24"}:            "[b]",
		{ID: "b", Client: "::ffff:192.0.2.7"}:         "[b]",
		{Route: "shop", Client: "2001:db8::/32"}:      "[]",
		{Route: "shop", Client: "192.0.2.8", ID: "a"}: "[]",
	} {
		if got, _ := answer(t, r, tail.Request{Filter: filter, Limit: 10}); fmt.Sprint(got) != want {
			t.Errorf("%+v: got %v, want %s", filter, got, want)
		}
	}
	if got, dropped := answer(t, r, tail.Request{Limit: 10}); len(got) != 10 || dropped != 2*256+1-10 {
		t.Errorf("got %d, and %d dropped", len(got), dropped)
	}
	for _, f := range []tail.Filter{{Status: "6xx"}, {Status: "50"}, {Status: "50x"}, {Status: "+503"}, {Status: "xx"}, {Client: "host"}, {Client: "10.0.0.0/33"}} {
		if f.Check() == nil {
			t.Errorf("%+v is accepted", f)
		}
	}
}

func TestWatchersFilterBeforeTheySampleAndExpire(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, _ := newRecorder()
		rare := tail.Request{Watcher: "rare", Limit: 10, Filter: tail.Filter{Route: "rare"}}
		answer(t, r, rare)
		for i := range 15 {
			answer(t, r, tail.Request{Watcher: fmt.Sprint(i), Limit: 10})
		}
		_, err := r.Answer(tail.Request{Watcher: "one more", Limit: 10})
		testutil.ErrorContains(t, err, "16 watchers")
		x := request("busy", 200, "", "")
		for range 999 {
			r.Finished(x, nil)
		}
		r.Finished(request("rare", 200, "", "a"), nil)
		if got, dropped := answer(t, r, rare); fmt.Sprint(got, dropped) != "[a] 0" {
			t.Errorf("filtered: got %v, and %d dropped", got, dropped)
		}
		if got, dropped := answer(t, r, tail.Request{Watcher: "0", Limit: 10}); len(got) != 10 || dropped != 990 {
			t.Errorf("all: got %d, and %d dropped", len(got), dropped)
		}
		<-time.After(11 * time.Second)
		if n := testing.AllocsPerRun(1, func() { r.Finished(x, nil) }); n > 0 {
			t.Errorf("%v allocations after the watchers have expired", n)
		}
	})
}

func TestFollowNamesMissingNodesAndCleansUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, _ := newRecorder()
		c := &tail.Collector{Ask: func(ctx context.Context, node string, q tail.Request) (tail.Batch, error) {
			if node == "hangs" {
				<-ctx.Done()
				return tail.Batch{}, ctx.Err()
			}
			return r.Answer(q)
		}}
		nodes := func() []tail.Node {
			return []tail.Node{{ID: "1", Name: "a"}, {ID: "hangs", Name: "b"}, {Name: "c", Problem: "the node is dead"}}
		}
		x := request("shop", 200, "", "id")
		err := c.Follow(t.Context(), nodes, tail.Filter{}, func(report tail.Report) error {
			if got := fmt.Sprint(report.Nodes, report.Missing); got != "1 [{b the node did not answer in time} {c the node is dead}]" {
				t.Error(got)
			}
			if len(report.Requests) == 1 && report.Requests[0].Node == "a" {
				return io.EOF
			}
			r.Finished(x, nil)
			return nil
		})
		if n := testing.AllocsPerRun(1, func() { r.Finished(x, nil) }); n > 0 || !errors.Is(err, io.EOF) {
			t.Errorf("got %v, and %v allocations afterwards", err, n)
		}
	})
}

func TestCollectorFiltersForOlderNodes(t *testing.T) {
	now := time.Now()
	c := tail.Collector{Ask: func(context.Context, string, tail.Request) (tail.Batch, error) {
		return tail.Batch{Requests: []*tail.Record{{At: now.Add(-5 * time.Hour), Consumer: "ann"}, {At: now, Consumer: "ann"}, {At: now}, nil}}, nil
	}}
	for filter, want := range map[tail.Filter]int{
		{}:                             3,
		{Consumer: "Ann"}:              2,
		{Consumer: "ann", Since: "1h"}: 1,
		{Since: now.Add(-time.Hour).Format(time.RFC3339)}: 2,
	} {
		if got := len(c.Recent(t.Context(), []tail.Node{{}}, filter, 10).Requests); got != want {
			t.Errorf("%+v: got %d, want %d", filter, got, want)
		}
	}
}
