package revocationservice

import (
	"log/slog"
	"testing"
	"time"

	"grapevine/agent/service"
	"grapevine/gateway/auth/revocation"
	"grapevine/internal/base/clock"
	"grapevine/kv"
	"grapevine/kv/consensus"
)

func TestExpiredRevocationsAreDeleted(t *testing.T) {
	store, err := kv.Open(kv.Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer store.Close()
	s := &service.Node{Store: store, Clock: clock.New(nil), Logger: slog.New(slog.DiscardHandler), Propose: consensus.NewSingle(store, nil).Propose}
	now := time.Now()
	valid := revocation.Entry{Subject: "ann", At: now, Expires: now.Add(time.Hour)}
	ops := []kv.Op{valid.Put(valid.Key(""))}
	for i := range revocationsAtOnce + 1 {
		expired := revocation.Entry{Subject: "bob", At: now.Add(-2 * time.Hour), Expires: now.Add(-time.Hour)}
		ops = append(ops, expired.Put(expired.Key(string(rune(i)))))
	}
	if _, err := s.Propose(t.Context(), kv.Txn{Then: ops, At: now}); err != nil {
		t.Fatal(err)
	}
	deleteExpiredRevocations(t.Context(), s)
	var left []string
	for _, e := range revocation.All(s.Store.View()) {
		left = append(left, e.Subject)
	}
	if len(left) != 1 || left[0] != "ann" {
		t.Errorf("%d revocations are left, want only Ann's", len(left))
	}
}
