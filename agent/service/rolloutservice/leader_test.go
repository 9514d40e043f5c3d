package rolloutservice

import (
	"context"
	"errors"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/gateway/rollout"
	"grapevine/kv"
)

func TestDecisionThatIsNotWrittenRenewsNoLease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store, err := kv.Open(kv.Options{})
		if err != nil {
			t.Fatal(err)
		}
		defer store.Close()
		var questions, writes int
		node := rollout.Node{ID: "a"}
		d := New(Options{
			Store: store, Logger: slog.New(slog.DiscardHandler),
			Members: func() []Member { return []Member{{Node: node, Alive: true}} },
			Ask: func(context.Context, string, rollout.Request) (rollout.Report, error) {
				questions++
				return rollout.Report{Unready: "it is draining"}, nil
			},
			Propose: func(context.Context, kv.Txn) (kv.Result, error) {
				writes++
				return kv.Result{}, errors.New("no space left on device")
			},
		})
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		d.superviseCanary(ctx, &rollout.Rollout{Record: rollout.Record{Nodes: []rollout.Node{node}}}, time.Now().Add(time.Hour))
		if questions != 1 {
			t.Errorf("got %d questions, want none after the first", questions)
		}
		if writes < 2 {
			t.Errorf("got %d writes, want that the abort is repeated", writes)
		}
	})
}
