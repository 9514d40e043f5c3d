package rate

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/gateway/exchange"
	"grapevine/gateway/spec"
)

func callerOf(realm, name string) *exchange.Exchange {
	return &exchange.Exchange{Started: time.Now(), Principal: name, Realm: exchange.Realm{Kind: "provider", Name: realm, Issuer: "https://id.example.com/realms/with-a-long-name"}}
}

func TestSharedCountsKeepTheirOldKeysBesideOlderNodes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var level atomic.Int32
		level.Store(2)
		p := NewPolicies(nil, nil)
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		go p.followLevel(ctx, func() int { return int(level.Load()) })
		synctest.Wait()
		counts := p.newPolicy("p", &spec.Policy{Limit: 1, Window: spec.Duration(24 * time.Hour), By: "caller", Scope: "cluster"}, nil).together
		want := func(realm, name string, ok bool) {
			t.Helper()
			if r, _ := counts.take(callerOf(realm, name)); r.OK != ok {
				t.Errorf("at level %d, %s of %s: admitted %t, want %t", level.Load(), name, realm, r.OK, ok)
			}
		}
		counts.table.Take(counts.table.Key(kindText, []byte("bob")), time.Now(), false) // as an older node counts
		want("a", "bob", false)
		want("a", "ann", true)
		want("b", "ann", false)
		level.Store(3)
		time.Sleep(2 * UpdateEvery)
		want("a", "ann", false)
		want("b", "ann", true)
	})
}

func TestKeysOfCallersNeedNoAllocation(t *testing.T) {
	p, x := NewPolicies(nil, nil), callerOf("main", "5f0c1c9e-7a52-4c59-9d0b-3f6f1f0f6a11")
	for _, scope := range []string{"node", "cluster"} {
		limit := p.newPolicy("p", &spec.Policy{Limit: 1000, By: "caller", Scope: scope}, nil)
		if n := testing.AllocsPerRun(100, func() { limit.take(x) }); n > 0 {
			t.Errorf("scope %s: %v allocations", scope, n)
		}
	}
}
