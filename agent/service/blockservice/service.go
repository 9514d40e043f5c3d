// Package blockservice offers blocks in the API, and deletes those that have ended.
package blockservice

import (
	"context"
	"slices"
	"time"

	"grapevine/agent/service"
	"grapevine/gateway/auth/block"
	"grapevine/internal/base/peer"
	"grapevine/kv"
)

const (
	// keepEnded is how long a block stays in the store after its end, in case the leader's clock is ahead.
	keepEnded = 5 * time.Minute
	// clearEvery is long, because each removal is a revision in the history.
	clearEvery  = 5 * time.Minute
	clearAtOnce = 1000
)

// New returns the service.
func New(n *service.Node) service.Service {
	return service.Service{Run: func(ctx context.Context) error {
		peer.WhileLeader(ctx, clearEvery, n.Leads, func(ctx context.Context) { deleteEnded(ctx, n) })
		return nil
	}}
}

// deleteEnded only saves space: each node ignores ended blocks itself.
func deleteEnded(ctx context.Context, n *service.Node) {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	ended := slices.DeleteFunc(slices.Collect(block.All(n.Store.View())), func(b *block.Block) bool { return !n.Passed(b.Until.Add(keepEnded)) })
	for some := range slices.Chunk(ended, clearAtOnce) {
		t := kv.Txn{By: "node:" + n.Name, Message: "blocks have ended"}
		for _, b := range some {
			key := block.Key(b.Clients)
			t.Compare = append(t.Compare, kv.IfModRev(key, b.Rev)) // it may be added again meanwhile
			t.Then = append(t.Then, kv.Delete(key))
		}
		_, err := n.Propose(ctx, t)
		if err != nil {
			n.Logger.Warn("can't delete ended blocks; trying again later", "err", err)
			return
		}
	}
}
