package rate

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/gateway/spec"
	"grapevine/kv"
)

// leaderless is a node that knows no leader. All nodes write to one store.
type leaderless struct {
	*kv.Own
	id     string
	living func() []string
}

func (n leaderless) Gateways() (string, []string, <-chan struct{}) { return n.id, n.living(), nil }
func (leaderless) Connected() bool                                 { return false }

func openStoreOf(t *testing.T, node kv.OwnerID) (*kv.Store, *kv.Own) {
	store, err := kv.Open(kv.Options{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { store.Close() })
	own, err := store.Own(node)
	if err == nil {
		_, err = own.Begin(0)
	}
	if err != nil {
		t.Fatal(err)
	}
	return store, own
}

func TestRestartedNodeKeepsItsShare(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store, own := openStoreOf(t, "a")
		peers := leaderless{own, "a", func() []string { return []string{"a", "b", "c", "d", "e"} }}
		before := follower{peers: peers}
		if err := before.report("p", "a", Report{"": {Requests: 60}}); err != nil {
			t.Fatal(err)
		}
		p := NewPolicies(nil, peers)
		p.Step("p", &spec.Policy{Limit: 100, Window: spec.Duration(time.Second), By: "all", Scope: "cluster"})
		go p.Run(t.Context(), store.View, store.Changed)
		for i := range 5 * 60 {
			time.Sleep(time.Second / 60)
			if !p.byName["p"].shared.Take("", time.Now()).OK {
				t.Fatalf("request %d is refused below the limit", i)
			}
		}
	})
}

// Shares follow the traffic without a leader, and the share of a dead node goes to the others.
func TestSharesNeedNoLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store, own := openStoreOf(t, "b")
		var mu sync.Mutex
		living := []string{"b", "a"}
		list := func() []string { mu.Lock(); defer mu.Unlock(); return living }
		// Node b's report is in the store. Node a only reads.
		b := follower{peers: leaderless{own, "b", list}}
		p := NewPolicies(nil, leaderless{own, "a", list})
		p.Step("p", &spec.Policy{Limit: 20, Window: spec.Duration(time.Second), By: "all", Scope: "cluster"})
		ctx, stop := context.WithCancel(t.Context())
		var following sync.WaitGroup
		following.Go(func() { p.Run(ctx, store.View, store.Changed) })
		defer following.Wait()
		defer stop()
		want := func(atB float64, least, most int) {
			t.Helper()
			if err := b.report("p", "b", Report{"": {Requests: atB}}); err != nil {
				t.Fatal(err)
			}
			admitted := 0
			for i := range 20 * 50 {
				if time.Sleep(time.Second / 50); p.byName["p"].shared.Take("", time.Now()).OK && i >= 10*50 {
					admitted++
				}
			}
			if admitted /= 10; admitted < least || admitted > most {
				t.Errorf("%v requests a second at b, living %v: a admits %d, want %d to %d", atB, list(), admitted, least, most)
			}
		}
		want(450, 1, 3)
		want(0, 18, 20)
		want(50, 9, 11)
		mu.Lock()
		living = []string{"a"}
		mu.Unlock()
		want(50, 19, 21)
	})
}

func TestRunRestsWithoutSharedLimits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store, own := openStoreOf(t, "a")
		var rounds atomic.Int32
		peers := leaderless{own, "a", func() []string { rounds.Add(1); return []string{"a", "b"} }}
		p := NewPolicies(nil, peers)
		go p.Run(t.Context(), store.View, store.Changed)
		time.Sleep(time.Minute)
		rounds.Store(0)
		time.Sleep(time.Minute)
		if n := rounds.Load(); n != 0 {
			t.Errorf("%d rounds without a limit", n)
		}
		before := follower{peers: peers}
		if err := before.report("old", "a", Report{"": {Requests: 60}}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Minute)
		if _, there := store.View().Get(keyOf("old", "a")); there {
			t.Error("a report from before a restart is kept")
		}
		p.Step("p", &spec.Policy{Limit: 100, Window: spec.Duration(time.Second), By: "all", Scope: "cluster"})
		rounds.Store(0)
		time.Sleep(time.Minute)
		if n := rounds.Load(); n < 59 {
			t.Errorf("%d rounds in a minute with a limit", n)
		}
	})
}
