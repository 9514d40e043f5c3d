package services

import (
	"testing"
	"time"

	"grapevine/internal/feature/revocation"
	"grapevine/kv"
)

func TestExpiredRevocationsAreDeleted(t *testing.T) {
	s := startAlone(t)
	now := time.Now()
	valid := revocation.Entry{Subject: "ann", At: now, Expires: now.Add(time.Hour)}
	ops := []kv.Op{valid.Put(valid.Key(""))}
	for i := range revocationsAtOnce + 1 {
		expired := revocation.Entry{Subject: "bob", At: now.Add(-2 * time.Hour), Expires: now.Add(-time.Hour)}
		ops = append(ops, expired.Put(expired.Key(string(rune(i)))))
	}
	if _, err := s.env.Propose(t.Context(), kv.Txn{Then: ops, At: now}); err != nil {
		t.Fatal(err)
	}
	s.deleteExpiredRevocations(t.Context())
	var left []string
	for _, e := range revocation.All(s.o.Store.View()) {
		left = append(left, e.Subject)
	}
	if len(left) != 1 || left[0] != "ann" {
		t.Errorf("%d revocations are left, want only Ann's", len(left))
	}
}
