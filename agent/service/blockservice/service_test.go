package blockservice_test

import (
	"context"
	"log/slog"
	"net/netip"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/agent/service"
	"grapevine/agent/service/blockservice"
	"grapevine/gateway/auth/block"
	"grapevine/internal/base/clock"
	"grapevine/kv"
)

// Ended blocks are deleted, except for one that is added again while the leader prepares the deletion.
func TestEndedBlocksAreDeleted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store, err := kv.Open(kv.Options{})
		if err != nil {
			t.Fatal(err)
		}
		defer store.Close()
		propose := func(txn kv.Txn) (kv.Result, error) {
			commit, result, err := store.View().Resolve(txn)
			if err != nil || !result.Succeeded {
				return result, err
			}
			return result, store.Merge(commit)
		}
		add := func(clients string, d time.Duration) {
			op := block.Entry{Until: time.Now().Add(d)}.Put(netip.MustParsePrefix(clients))
			if _, err := propose(kv.Txn{Then: []kv.Op{op}}); err != nil {
				t.Error(err)
			}
		}
		add("192.0.2.1/32", time.Minute)
		add("192.0.2.2/32", time.Minute)
		add("192.0.2.3/32", time.Hour)
		n := &service.Node{Store: store, Clock: clock.New(nil), Logger: slog.New(slog.DiscardHandler)}
		n.Propose = func(_ context.Context, txn kv.Txn) (kv.Result, error) {
			add("192.0.2.2/32", time.Hour)
			return propose(txn)
		}
		ctx, cancel := context.WithTimeout(t.Context(), 30*time.Minute)
		defer cancel()
		if err := blockservice.New(n).Run(ctx); err != nil {
			t.Fatal(err)
		}
		var got []string
		for b := range block.All(store.View()) {
			got = append(got, block.Name(b.Clients))
		}
		if want := []string{"192.0.2.2", "192.0.2.3"}; !slices.Equal(got, want) {
			t.Errorf("got %v, want %v", got, want)
		}
	})
}
