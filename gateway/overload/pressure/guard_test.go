package pressure

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/gateway/exchange"
	"grapevine/internal/testing/testutil"
)

const mebibyte = 1 << 20

// holding returns a guard with 100 MiB, and consumers with so many MiB. The empty name stands for the mirrors of a cluster.
func holding(held map[string]int64) *Guard {
	g := New(100*mebibyte, nil)
	for cluster, size := range held {
		g.consumer(Owner{Cluster: cluster, background: cluster == ""}).Add(size * mebibyte)
	}
	return g
}

// The limit is 100 MiB, so each size is also a percentage.
func TestWhoIsRefused(t *testing.T) {
	for name, tt := range map[string]struct {
		used    int64
		held    map[string]int64
		level   Level
		refused string
	}{
		"a wrong estimate":          {40, map[string]int64{"a": 200}, Normal, ""},
		"two thirds":                {67, map[string]int64{"a": 200}, Short, ""},
		"one stuck cluster":         {76, map[string]int64{"a": 50, "b": 10}, Full, "a"},
		"two stuck clusters":        {76, map[string]int64{"a": 35, "b": 25, "c": 1}, Full, "a b"},
		"a second one grows":        {85, map[string]int64{"a": 60, "b": 10, "c": 1}, Critical, "a b"},
		"a busy healthy cluster":    {83, map[string]int64{"a": 60, "b": 7, "c": 1}, Critical, "a"},
		"several small ones grow":   {85, map[string]int64{"a": 60, "b": 7, "c": 1, "d": 7, "e": 7}, Critical, "a b d e"},
		"a large configuration":     {85, map[string]int64{"a": 2}, Normal, ""},
		"and a stuck cluster":       {91, map[string]int64{"a": 6, "b": 1}, Full, "a"},
		"a configuration too large": {110, map[string]int64{"a": 1}, Short, ""},
		"a stuck mirror":            {76, map[string]int64{"": 40, "a": 1}, Full, ""},
	} {
		g := holding(tt.held)
		g.apply(reading{used: tt.used * mebibyte})
		var refused []string
		var cache ConsumerCache
		for _, cluster := range []string{"a", "b", "c", "d", "e"} {
			if !g.Admit(new(exchange.Exchange), Owner{Cluster: cluster}, &cache) {
				refused = append(refused, cluster)
			}
		}
		if got := strings.Join(refused, " "); g.Level() != tt.level || got != tt.refused || len(g.Culprits()) != len(refused) {
			t.Errorf("%s: level %d refuses %q and names %v, want %d and %q", name, g.Level(), got, g.Culprits(), tt.level, tt.refused)
		}
	}
}

func TestManySmallHoldersAreRefused(t *testing.T) {
	g := New(100*mebibyte, nil)
	for i := range 200 {
		g.consumer(Owner{Cluster: fmt.Sprint(i)}).Add(mebibyte / 4)
	}
	g.apply(reading{used: 76 * mebibyte})
	if !g.Refuses(Owner{Cluster: "7"}) || len(g.Culprits()) != maxCulprits {
		t.Errorf("the culprits are %v", g.Culprits())
	}
}

func TestAnExchangeCountsForItsLastOwnerUntilItFinishes(t *testing.T) {
	g := New(100*mebibyte, nil)
	route, cluster := Owner{Route: "shop"}, Owner{Cluster: "shop"}
	want := func(when string, ofRoute, ofCluster int64) {
		t.Helper()
		if r, c := g.consumer(route).estimate()>>10, g.consumer(cluster).estimate()>>10; r != ofRoute || c != ofCluster {
			t.Errorf("%s: %d and %d KiB, want %d and %d", when, r, c, ofRoute, ofCluster)
		}
	}
	x := &exchange.Exchange{Request: exchange.Request{Body: strings.NewReader(""), ContentLength: -1}}
	var cache ConsumerCache
	g.Admit(x, route, &cache)
	want("an upload", 224, 0)
	g.Admit(x, cluster, &cache)
	g.Admit(x, cluster, &cache)
	want("with its cluster", 0, 224)
	x.Response.ContentLength = -1
	x.Response.Fields.Add("Content-Type", []byte("text/event-stream"))
	CountResponse(x)
	g.forgetIdle()
	want("as a stream", 0, 16)
	x.Finish(nil)
	want("at its end", 0, 0)
	g.forgetIdle()
	for h := range g.all {
		t.Errorf("%v is kept", h.owner)
	}
	g.Admit(new(exchange.Exchange), cluster, &cache)
	want("a request after a pause", 0, 32)
}

// The memory of the process stays high here, as it does while pools keep it.
func TestRefusalsEndWithTheLoad(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := New(100*mebibyte, nil)
		shop := g.consumer(Owner{Cluster: "shop"})
		shop.Add(60 * mebibyte)
		var collections atomic.Int64
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		var log testutil.Log
		go g.run(ctx, slog.New(slog.NewTextHandler(&log, nil)), func() reading { return reading{used: 78 * mebibyte} }, func() { collections.Add(1) })
		time.Sleep(time.Second)
		if !shop.Refuses() || collections.Load() != 1 || g.MaxGrowth() != 0 {
			t.Errorf("under load: refuses %t, %d collections, growth %d", shop.Refuses(), collections.Load(), g.MaxGrowth())
		}
		shop.Add(-10 * mebibyte)
		time.Sleep(50 * time.Millisecond)
		if shop.Refuses() || len(g.Culprits()) != 1 {
			t.Errorf("after some responses: refuses %t, and names %v", shop.Refuses(), g.Culprits())
		}
		shop.Add(-50 * mebibyte)
		time.Sleep(5 * time.Second)
		collections.Store(0)
		time.Sleep(time.Minute)
		if g.Level() != Normal || g.Culprits() != nil || collections.Load() != 0 {
			t.Errorf("without load: level %d, names %v, %d collections", g.Level(), g.Culprits(), collections.Load())
		}
		if log.Count("memory is short") != 1 || log.Count("memory is no longer short") != 1 {
			t.Errorf("want one line for the beginning and one for the end, got:\n%s", log.String())
		}
	})
}

func TestAGuardThatWasOffForgetsItsRefusals(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := holding(map[string]int64{"shop": 60})
		go g.run(t.Context(), slog.New(slog.DiscardHandler), func() reading { return reading{used: 90 * mebibyte} }, func() {})
		time.Sleep(time.Second)
		g.Enable(false)
		time.Sleep(calmAfter + 2*maxPause)
		synctest.Wait()
		g.Enable(true)
		if g.Level() != Normal || g.Refuses(Owner{Cluster: "shop"}) {
			t.Errorf("before the next measurement, the level is %d", g.Level())
		}
	})
}

func TestASlowCollectionDoesNotDelayTheNext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := holding(map[string]int64{"shop": 60})
		var collections atomic.Int32
		collect := func() {
			if collections.Add(1) == 1 {
				time.Sleep(time.Minute)
			}
		}
		go g.run(t.Context(), slog.New(slog.DiscardHandler), func() reading { return reading{used: 78 * mebibyte} }, collect)
		time.Sleep(time.Minute + 2*maxGCInterval)
		if got := collections.Load(); got < 2 {
			t.Errorf("got %d collections, want a second one", got)
		}
	})
}

func TestUntouchedPagesCauseNoEarlyRefusal(t *testing.T) {
	for resident, want := range map[int64]Level{20: Short, 66: Short, 80: Critical} {
		synctest.Test(t, func(t *testing.T) {
			g := New(100*mebibyte, nil)
			g.consumer(Owner{Cluster: "shop"}).Add(60 * mebibyte)
			measure := func() reading { return reading{used: 85 * mebibyte, resident: resident * mebibyte} }
			go g.run(t.Context(), slog.New(slog.DiscardHandler), measure, func() {})
			time.Sleep(time.Second)
			if keepAlive := g.KeepAlive(time.Minute); g.Level() != want || (keepAlive == time.Second) != (want == Critical) {
				t.Errorf("%d MiB: level %d, want %d; keep-alive %s", resident, g.Level(), want, keepAlive)
			}
		})
	}
}

func TestStacksKeepRoomForTheirCopies(t *testing.T) {
	for _, tt := range []struct {
		used, stacks int64
		level        Level
	}{{70, 2, Short}, {70, 30, Full}, {67, 60, Short}} {
		g := New(100*mebibyte, nil)
		g.consumer(Owner{Cluster: "shop"}).Add(60 * mebibyte)
		g.apply(reading{used: tt.used * mebibyte, resident: tt.used * mebibyte, stacks: tt.stacks * mebibyte})
		if g.Level() != tt.level {
			t.Errorf("%+v: level %d", tt, g.Level())
		}
	}
}

func TestKernelObjectsAreUsedButNotHeld(t *testing.T) {
	for held, want := range map[int64]Level{1: Normal, 30: Critical} {
		g := holding(map[string]int64{"shop": held})
		g.apply(reading{used: 40 * mebibyte, resident: 40 * mebibyte, kernel: 44 * mebibyte})
		if g.Level() != want {
			t.Errorf("requests hold %d MiB: level %d, want %d", held, g.Level(), want)
		}
	}
}

func TestANewLimitAppliesToTheNextMeasurement(t *testing.T) {
	g := holding(map[string]int64{"shop": 60})
	for _, limit := range []int64{100, 1000, 100} {
		g.SetLimit(limit * mebibyte)
		g.apply(reading{used: 80 * mebibyte})
		if refuses := g.Refuses(Owner{Cluster: "shop"}); refuses != (limit == 100) {
			t.Errorf("a limit of %d MiB: refuses %t", limit, refuses)
		}
	}
}

// The runtime knows nothing of the sockets, so it would keep the pages of an earlier load.
func TestFreePagesAreReturnedWhenSocketsNeedThem(t *testing.T) {
	g := New(100*mebibyte, func() int64 { return 6 * mebibyte })
	r := reading{used: 10 * mebibyte, idle: 65 * mebibyte, resident: 75 * mebibyte}
	r.used = g.apply(r)
	if !g.needsCollection(r, 0) {
		t.Errorf("no collection at the level %d", g.Level())
	}
}

func TestPagesThatTheRuntimeDoesNotKnowCountAsUsed(t *testing.T) {
	g := holding(map[string]int64{"shop": 20})
	g.apply(reading{used: 40 * mebibyte, resident: 78 * mebibyte})
	if g.Level() != Full {
		t.Errorf("level %d, want %d", g.Level(), Full)
	}
}
