package gateway

import (
	"fmt"
	"os"
	"slices"
	"testing"
	"time"

	"grapevine/gateway/plan"
	"grapevine/gateway/upstream"
	"grapevine/internal/testing/kvtest"
	"grapevine/kv"
)

// A change of one instance among many affects only its own route.
func TestOneOfManyInstances(t *testing.T) {
	t.Parallel()
	instances := 1_000
	if os.Getenv("GRAPEVINE_LONG") != "" {
		instances = 10_000
	}
	for _, routes := range []int{instances / 10, 1} {
		store, put := AnnounceMany(t, instances, routes)
		own, err := store.Own("node1")
		if err != nil {
			t.Fatal(err)
		}
		key := func(i int) kv.Key { return manyKey(i, routes) }
		g := New(Options{Source: store, Keeper: store})
		started := time.Now()
		if err := g.Load(); err != nil {
			t.Fatal(err)
		}
		defer g.Close()
		t.Logf("%d routes: the first table took %v", routes, time.Since(started))
		var least time.Duration
		for i := range 20 {
			switch i % 3 {
			case 0:
				put(i, 2)
			case 1:
				if err := kvtest.Drain(store, own, key(i)); err != nil {
					t.Fatal(err)
				}
			default:
				if err := own.Withdraw(key(i)); err != nil {
					t.Fatal(err)
				}
			}
			was := destinationsOf(g, fmt.Sprintf("r%d", i%routes))
			started := time.Now()
			g.refresh()
			if took := time.Since(started); least == 0 || took < least {
				least = took
			}
			if n := len(g.live.Changes); n != 3 { // its service, cluster and route
				t.Fatalf("%d verdicts changed; want 3: %v", n, g.live.Changes)
			}
			made := 0
			for _, d := range destinationsOf(g, fmt.Sprintf("r%d", i%routes)) {
				if !slices.Contains(was, d) {
					made++
				}
			}
			if want := 1 - i%3/2; made != want { // none for a withdrawn instance
				t.Errorf("%d new destinations; want %d", made, want)
			}
		}
		t.Logf("%d routes: a change took %v", routes, least)
		before := g.Table()
		if err := own.Put("gateway/health/x", []byte("{}")); err != nil {
			t.Fatal(err)
		}
		if g.refresh(); g.Table() != before {
			t.Error("a key that the gateway doesn't use caused a new table")
		}
		if !g.served.Load().Is(store.View()) {
			t.Error("the newest revision is not live")
		}
	}
}

func destinationsOf(g *Gateway, id string) (all []*upstream.Destination) {
	c := g.Table().clusters.Get(plan.ClusterPrefix + id)
	for i := range c.Planned.Destinations {
		all = append(all, c.Destination(i))
	}
	return all
}
