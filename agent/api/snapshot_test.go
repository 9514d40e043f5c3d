package api_test

import (
	"context"
	"encoding/json"
	"net/netip"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"grapevine/agent/api"
	"grapevine/agent/operation"
	"grapevine/gateway/auth/block"
	"grapevine/gateway/auth/revocation"
	"grapevine/internal/testing/testutil"
	"grapevine/kv"
	"grapevine/kv/consensus"
)

const (
	binary     = "Content-Type: application/octet-stream"
	secretsKey = api.SecretsKeyHeader + ": 0123456789abcdef0123456789abcdef"
)

// secret returns the decrypted value of a secret.
func (n *node) secret(name string) string {
	n.t.Helper()
	entry, _ := n.store.View().Get(kv.Key("gateway/secrets/" + name))
	var stored struct{ Value string }
	json.Unmarshal(entry.Value, &stored)
	plain, err := n.secrets.Open(string(entry.Key), stored.Value)
	if err != nil {
		n.t.Fatalf("secret %s: %v", name, err)
	}
	return string(plain)
}

func TestSecretsInAnotherCluster(t *testing.T) {
	old, fresh := startNode(t), startNode(t)
	fresh.secrets.SetKeys([][]byte{[]byte("the key of another cluster")})
	old.put("gateway/secrets/s", `{"value":"one"}`)
	writer := old.token(`{"name":"ci","role":"write"}`)
	problem(t, old.tcp.do("GET", "/v1/snapshot", "", writer), 403, "denied")
	withKey, without := old.socket.do("GET", "/v1/snapshot", "", secretsKey).body, old.socket.do("GET", "/v1/snapshot", "").body

	const path = "/v1/snapshot?include=all"
	problem(t, fresh.socket.do("PUT", path, without), 422, "invalid")
	problem(t, fresh.socket.do("PUT", path, withKey), 400, "bad_request")
	problem(t, fresh.socket.do("PUT", path, withKey, secretsKey+"x"), 400, "bad_request")
	if done := want[api.Restored](t, fresh.socket.do("PUT", path, withKey, secretsKey), 200); done.Rev != "1.1" || fresh.secret("s") != "one" {
		t.Errorf("revision %s, secret %q", done.Rev, fresh.secret("s"))
	}
	problem(t, fresh.tcp.do("PUT", "/v1/snapshot", withKey, binary, writer), 403, "denied") // the token is known, but is no admin
	if again := want[api.Restored](t, fresh.socket.do("PUT", path, withKey, secretsKey), 200); len(again.Changes) > 0 {
		t.Errorf("a second restore changed %s", described(again.Changes))
	}
}

// failingOnce is a log that refuses its second write.
type failingOnce struct {
	api.Log
	writes atomic.Int32
}

func (f *failingOnce) Propose(ctx context.Context, t kv.Txn) (kv.Result, error) {
	if f.writes.Add(1) == 2 {
		return kv.Result{}, kv.ErrDiskFull
	}
	return f.Log.Propose(ctx, t)
}

// A snapshot that exceeds a transaction is written in an order that keeps references valid. After a failure, the same
// request continues it.
func TestRestoreOfALargeSnapshot(t *testing.T) {
	testutil.Extended(t)
	old := startNode(t)
	fresh := startNode(t, func(s *setup) { s.around = func(l api.Log) api.Log { return &failingOnce{Log: l} } })
	empty := old.socket.do("GET", "/v1/snapshot", "").body
	old.put("gateway/clusters/shop", `{"destinations":{"a":"http://127.0.0.1:5010"}}`)
	old.fill("gateway/routes/r%d", `{"path":"/%d","cluster":"shop"}`, 5100)
	saved := old.socket.do("GET", "/v1/snapshot", "").body

	const path = "/v1/snapshot?timeout=5m"
	if p := want[operation.Problem](t, fresh.socket.do("PUT", path, saved), 504); p.NothingWritten || !strings.Contains(p.Detail, "after 1 of 2 revisions") {
		t.Errorf("%+v", p)
	}
	done := want[api.Restored](t, fresh.socket.do("PUT", path, saved), 200)
	if len(done.Changes) != 102 || fresh.gateway.Table().Hash() != old.gateway.Table().Hash() {
		t.Errorf("%d changes, want the last 102 and the same table", len(done.Changes))
	}
	fresh.put("gateway/config/access", `{"ipDenyList":["10.0.0.1"]}`)
	preview := want[api.Restored](t, fresh.socket.do("PUT", path+"&dryRun=1", empty), 200)
	done = want[api.Restored](t, fresh.socket.do("PUT", path, empty), 200)
	if len(preview.Findings) == 0 || !slices.Equal(preview.Notices, done.Notices) {
		t.Errorf("the preview has %v, and the restore %v", preview.Notices, done.Notices)
	}
	if done.Revisions != 2 || fresh.store.View().Len() != 0 {
		t.Errorf("%d keys are left after %d revisions", fresh.store.View().Len(), done.Revisions)
	}
}

func TestOnlyAnEmptyClusterGetsTheMaintenancesOfASnapshot(t *testing.T) {
	old, fresh, inUse := startNode(t), startNode(t), startNode(t)
	old.put("gateway/maintenance", `{"enabled":true}`)
	inUse.put("gateway/routes/b", `{"path":"/b","respond":{}}`)
	saved := old.socket.do("GET", "/v1/snapshot", "").body
	for n, closes := range map[*node]bool{fresh: true, inUse: false} {
		want[api.Restored](t, n.socket.do("PUT", "/v1/snapshot", saved), 200)
		if _, got := n.store.View().Get("gateway/maintenance"); got != closes {
			t.Errorf("has the maintenance: got %t, want %t", got, closes)
		}
	}
}

func TestSnapshotKeepsRevocationsAndBlocks(t *testing.T) {
	const revoked, expired = revocation.Prefix + "a", revocation.Prefix + "b"
	clients := netip.MustParsePrefix("198.51.100.0/24")
	later := time.Now().Add(time.Hour)
	old, fresh, inUse := startNode(t), startNode(t), startNode(t)
	old.put("gateway/routes/a", `{"path":"/a","respond":{}}`)
	inUse.put("gateway/routes/b", `{"path":"/b","respond":{}}`)
	bans := kv.Txn{Then: []kv.Op{
		(&revocation.Entry{Subject: "ann", Expires: later}).Put(revoked),
		(&revocation.Entry{Subject: "bob", Expires: time.Unix(1, 0)}).Put(expired),
		block.Entry{Until: later}.Put(clients),
	}}
	before := old.socket.do("GET", "/v1/snapshot", "").body
	if _, err := consensus.NewSingle(old.store, nil).Propose(t.Context(), bans); err != nil {
		t.Fatal(err)
	}
	saved := old.socket.do("GET", "/v1/snapshot", "").body

	want[api.Restored](t, fresh.socket.do("PUT", "/v1/snapshot", saved), 200)
	want[api.Restored](t, inUse.socket.do("PUT", "/v1/snapshot", saved), 200)
	want[api.Restored](t, old.socket.do("PUT", "/v1/snapshot", before), 200)

	for _, c := range []struct {
		name string
		n    *node
		key  kv.Key
		want bool
	}{
		{"a new cluster", fresh, revoked, true},
		{"a new cluster", fresh, expired, false},
		{"a new cluster", fresh, block.Key(clients), true},
		{"a cluster in use", inUse, revoked, true},
		{"a cluster in use", inUse, block.Key(clients), false},
		{"after an older snapshot", old, revoked, true},
		{"after an older snapshot", old, block.Key(clients), true},
	} {
		if _, got := c.n.store.View().Get(c.key); got != c.want {
			t.Errorf("%s: has %s: got %t, want %t", c.name, c.key, got, c.want)
		}
	}
}
