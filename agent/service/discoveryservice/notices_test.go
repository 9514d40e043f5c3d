package discoveryservice

import (
	"context"
	"fmt"
	"testing"

	"grapevine/gateway"
	"grapevine/internal/testing/testutil"
	"grapevine/kv"
)

func TestNoticeOfKeptDestinations(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	store, err := kv.Open(kv.Options{})
	must(err)
	defer store.Close()
	g := gateway.New(gateway.Options{Source: store, Keeper: store})
	defer g.Close()
	const key = "gateway/clusters/shop"
	for _, value := range []string{`{"destinations":{"a":"http://127.0.0.1:1"}}`, `{"discover":{"consul":"shop"}}`} {
		commit, _, err := store.View().Resolve(kv.Txn{Then: []kv.Op{kv.Put(key, []byte(value))}})
		must(err)
		must(store.Merge(commit))
		must(g.Load())
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	got := fmt.Sprint(Notices(ctx, g.Table, store.View, []kv.Key{key}))
	testutil.Contains(t, got, "the previous destinations still serve")
	testutil.Contains(t, got, "none can come while no live gateway is configured for consul")
}
