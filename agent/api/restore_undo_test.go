package api_test

import (
	"strings"
	"testing"

	"grapevine/agent/api"
	"grapevine/internal/testing/testutil"
	"grapevine/kv"
	"grapevine/kv/consensus"
)

func (n *node) valueOf(key kv.Key) string {
	entry, _ := n.store.View().Get(key)
	return string(entry.Value)
}

func TestUndoKeepsLaterChanges(t *testing.T) {
	n := startNode(t)
	n.fill("app/%d", "1", 2)
	const ops = `{"put":{"key":"app/0","value":2}},{"delete":{"key":"app/1"}},{"put":{"key":"app/2","value":2}}`
	want[api.Committed](t, n.socket.do("POST", "/v1/txn", `{"then":[`+ops+`]}`), 200)
	preview := want[api.Restored](t, n.socket.do("POST", "/v1/rollback?undo=2&dryRun=1", ""), 200)
	n.put("app/later", "3")

	done := want[api.Restored](t, n.socket.do("POST", "/v1/rollback?undo=2&base="+preview.Base, ""), 200)
	if got := described(done.Changes); got != "update app/0, create app/1, delete app/2" {
		t.Errorf("changed %s", got)
	}
	for key, value := range map[kv.Key]string{"app/0": "1", "app/1": "1", "app/2": "", "app/later": "3"} {
		if got := n.valueOf(key); got != value {
			t.Errorf("%s: got %q, want %q", key, got, value)
		}
	}
	problem(t, n.socket.do("POST", "/v1/rollback?undo=2", ""), 409, "refused")
	problem(t, n.socket.do("POST", "/v1/rollback?undo=2&to=1", ""), 400, "bad_request")
	problem(t, n.socket.do("POST", "/v1/rollback?undo=99", ""), 400, "bad_request")
}

func TestUndoConflictsWithALaterChange(t *testing.T) {
	n := startNode(t)
	n.fill("app/%d", "1", 2)
	n.put("app/1", "2")
	r := n.socket.do("POST", "/v1/rollback?undo=1", "")
	problem(t, r, 412, "conflict")
	testutil.Contains(t, r.body, "a later one has changed app/1")
	if n.valueOf("app/0") != "1" {
		t.Error("the refused undo has changed the other key")
	}
}

func TestUndoNamesSkippedKeys(t *testing.T) {
	n := startNode(t)
	const ops = `{"put":{"key":"app/a","value":1}},{"put":{"key":"gateway/secrets/s","value":{"value":"x"}}},` +
		`{"put":{"key":"gateway/maintenance/shop","value":{"enabled":false}}}`
	want[api.Committed](t, n.socket.do("POST", "/v1/txn", `{"then":[`+ops+`]}`), 200)
	r := n.socket.do("POST", "/v1/rollback?undo=1", "")
	done := want[api.Restored](t, r, 200)
	if described(done.Changes) != "delete app/a" || described(done.Skipped) != "delete gateway/secrets/s" {
		t.Errorf("changed %s; skipped %s", described(done.Changes), described(done.Skipped))
	}
	testutil.Contains(t, r.body, "a rollback skips such keys: gateway/maintenance/shop")

	r = n.socket.do("POST", "/v1/rollback?undo=1", "")
	problem(t, r, 409, "refused")
	testutil.Contains(t, r.body, "only keys that a rollback skips: gateway/maintenance/shop, gateway/secrets/s; run agent config undo 1 --prefix gateway/maintenance/shop")
	want[api.Restored](t, n.socket.do("POST", "/v1/rollback?undo=1&include=secrets", ""), 200)
}

func TestUndoMustAcceptWhatItOpens(t *testing.T) {
	t.Parallel()
	route := func(path, more string) string {
		return `{"path":"` + path + `","backends":["http://127.0.0.1:1"]` + more + `}`
	}
	const narrow, wide = `,"ipAllowList":["10.0.0.0/24"]`, `,"ipAllowList":["10.0.0.0/8"]`
	for name, c := range map[string]struct {
		key, value string
		opens      bool
	}{
		"a new restriction":      {"all", route("/{**r}", wide), true},
		"a narrower restriction": {"staff", route("/staff", narrow), true},
		"a new protected route":  {"admin", route("/admin", wide), true},
		"a new timeout":          {"staff", route("/staff", wide+`,"timeout":"9s"`), false},
	} {
		t.Run(name, func(t *testing.T) {
			n := startNode(t)
			n.put("gateway/routes/all", route("/{**r}", ""))
			n.put("gateway/routes/staff", route("/staff", wide))
			n.put("gateway/routes/"+c.key, c.value)
			r := n.socket.do("POST", "/v1/rollback?undo=3", "")
			if c.opens {
				problem(t, r, 422, "opens_access")
				_, accept, _ := strings.Cut(r.body, "--accept ")
				accept, _, _ = strings.Cut(accept, `"`)
				r = n.socket.do("POST", "/v1/rollback?undo=3&accept="+accept, "")
			}
			want[api.Restored](t, r, 200)
		})
	}
}

func TestUndoInSeveralRevisionsIsChecked(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	n.fill("app/%d", "1", 5100)
	n.put("gateway/routes/r", `{"path":"/r","respond":{}}`)
	ops := []kv.Op{kv.DeleteRange("app/"), kv.Put("gateway/routes/r", []byte(`{"path":"/r","respond":{},"ipAllowList":["10.0.0.0/8"]}`))}
	if _, err := consensus.NewSingle(n.store, nil).Propose(t.Context(), kv.Txn{Then: ops}); err != nil {
		t.Fatal(err)
	}
	problem(t, n.socket.do("POST", "/v1/rollback?timeout=5m&undo=3", ""), 422, "opens_access")
	done := want[api.Restored](t, n.socket.do("POST", "/v1/rollback?timeout=5m&undo=3&accept=restriction_ended:gateway/routes/r", ""), 200)
	if done.Revisions != 2 {
		t.Errorf("got %d revisions, want 2", done.Revisions)
	}
}

func TestUndoWithATokenForSomeKeys(t *testing.T) {
	n := startNode(t)
	team := n.token(`{"name":"team","role":"write","prefixes":["app/0/"]}`)
	n.fill("app/%d/x", "1", 2)
	n.put("app/1/x", "2")
	r := n.tcp.do("POST", "/v1/rollback?undo=2", "{}", team)
	if got := described(want[api.Restored](t, r, 200).Changes); got != "delete app/0/x" || strings.Contains(r.body, "app/1") {
		t.Errorf("got %s", r.body)
	}
}

func TestHistoryExcludesTheRecordsOfCanaries(t *testing.T) {
	n := startNode(t)
	n.merge(1, func(int) kv.Txn {
		return kv.Txn{Then: []kv.Op{kv.Put("gateway/canary/put/gateway/routes/r", []byte("{}"))}}
	})
	for query, revisions := range map[string]int{
		"": 1, "exclude=cluster/": 0, "exclude=cluster/&prefix=gateway": 0,
		"exclude=cluster/&prefix=gateway/canary": 1, "exclude=cluster/&prefix=gateway/canary/": 1,
	} {
		if h := want[api.History](t, n.socket.do("GET", "/v1/history?"+query, ""), 200); len(h.Revisions) != revisions {
			t.Errorf("%q: got %d revisions, want %d", query, len(h.Revisions), revisions)
		}
	}
}
