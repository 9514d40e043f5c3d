package gateway_test

import (
	"fmt"
	"testing"

	"grapevine/gateway"
	"grapevine/gateway/gatewaytest"
	"grapevine/kv"
)

var sizes = []int{10, 1_000, 10_000, 100_000}

// BenchmarkSwap measures the time from a committed change of one route until the new table is live.
func BenchmarkSwap(b *testing.B) {
	for _, size := range sizes {
		b.Run(fmt.Sprintf("routes=%d", size), func(b *testing.B) {
			store := gatewaytest.Filled(b, size)
			g := gateway.New(gateway.Options{Source: store, Keeper: store})
			defer g.Close()
			if err := g.Load(); err != nil {
				b.Fatal(err)
			}
			if n := g.Table().Len(); n != size {
				b.Fatalf("%d routes are live", n)
			}
			i := 0
			for b.Loop() {
				b.StopTimer()
				i++
				key, value := gatewaytest.MixedRoute(i*7919%size, i)
				gatewaytest.Apply(b, store, kv.Put(key, value))
				b.StartTimer()
				g.Refresh()
			}
			b.StopTimer()
			if g.Table().Rev() != store.View().Rev() {
				b.Fatal("the table doesn't include the last change")
			}
		})
	}
}

// BenchmarkCheck measures the check of a write of one route before it is accepted.
func BenchmarkCheck(b *testing.B) {
	for _, size := range sizes {
		b.Run(fmt.Sprintf("routes=%d", size), func(b *testing.B) {
			store := gatewaytest.Filled(b, size)
			g := gateway.New(gateway.Options{Source: store, Keeper: store})
			defer g.Close()
			if err := g.Load(); err != nil {
				b.Fatal(err)
			}
			i := 0
			for b.Loop() {
				i++
				key, value := gatewaytest.MixedRoute(i*7919%size, i)
				view := store.View()
				commit, _, err := view.Resolve(kv.Txn{Then: []kv.Op{kv.Put(key, value)}})
				if err != nil {
					b.Fatal(err)
				}
				candidate, err := view.Apply(commit)
				if err != nil {
					b.Fatal(err)
				}
				if err := g.Check(view, candidate); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}

// BenchmarkLoad measures how long a starting node needs to build its first table, and how much memory the table
// uses.
func BenchmarkLoad(b *testing.B) {
	for _, size := range sizes {
		b.Run(fmt.Sprintf("routes=%d", size), func(b *testing.B) {
			gateway.MeasureLoad(b, gatewaytest.Filled(b, size), size, "route")
		})
	}
}
