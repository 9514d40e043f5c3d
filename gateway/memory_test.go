//go:build linux && !race && !portable

package gateway_test

import (
	"fmt"
	"testing"

	"grapevine/gateway"
	"grapevine/gateway/gatewaytest"
	"grapevine/kv"
)

// The limits are about 10 % above the sizes in the released build. The test is not parallel, because it measures the whole heap.
func TestMemoryOfLargeTables(t *testing.T) {
	const n = 5000
	own := gatewaytest.Filled(t, 0)
	var ops []kv.Op
	for i := range n {
		value := gatewaytest.Route(fmt.Sprintf("/service-%d/{**rest}", i), fmt.Sprintf("http://127.0.0.1:%d", i+1))
		ops = append(ops, kv.Put(kv.Key(fmt.Sprint("gateway/routes/r", i)), []byte(value)))
	}
	gatewaytest.Apply(t, own, ops...)
	announced, _ := gateway.AnnounceMany(t, n, n/10)
	for _, row := range []struct {
		item  string
		store *kv.Store
		limit int64
	}{
		{"route with its own backend", own, 2850},
		{"announced instance", announced, 2120},
	} {
		before := gateway.Heap()
		g := gateway.New(gateway.Options{Source: row.store, Keeper: row.store})
		t.Cleanup(g.Close)
		if err := g.Load(); err != nil {
			t.Fatal(err)
		}
		g.Table().Routes() // listing must not build anything that stays in memory
		g.Table().Clusters()
		size := int64(gateway.Heap()-before) / n
		if t.Logf("each %s takes %d bytes", row.item, size); size > row.limit {
			t.Errorf("want at most %d", row.limit)
		}
	}
}
