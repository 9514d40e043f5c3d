package api_test

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"grapevine/agent/api"
	"grapevine/agent/membership"
	"grapevine/agent/snapshot"
	"grapevine/gateway/spec"
	"grapevine/internal/testing/testutil"
	"grapevine/kv"
	"grapevine/kv/consensus"
)

func historyContracts() map[string]contract {
	all := map[string]contract{
		"history 200":      request("GET", "/v1/history", "").on(stored),
		"history 400":      request("GET", "/v1/history?limit=-1", ""),
		"history 410":      request("GET", "/v1/history?since=1", "").with(forgetful).on(overwritten),
		"diff 200":         request("GET", "/v1/diff", "").on(stored),
		"diff 400":         request("GET", "/v1/diff?to=9", ""),
		"diff 410":         request("GET", "/v1/diff?from=1", "").with(forgetful).on(overwritten),
		"rollback 410":     request("POST", "/v1/rollback?to=1", "{}").with(forgetful).on(overwritten),
		"saveSnapshot 200": request("GET", "/v1/snapshot", "").on(stored),
		"saveSnapshot 400": request("GET", "/v1/snapshot", "", api.SecretsKeyHeader+": short"),
		"saveSnapshot 503": request("GET", "/v1/snapshot?consistency=linearizable", "").with(clustered(quorumLost)),
		"saveSnapshot 409": request("GET", "/v1/snapshot", "", secretsKey).on(func(n *node) {
			n.put("gateway/secrets/s", `{"value":"one"}`)
			n.secrets.SetKeys([][]byte{[]byte("another key")})
		}),
	}
	var empty strings.Builder
	snapshot.Write(&empty, snapshot.Header{}, nil)
	for name, send := range map[string]func(query string) contract{
		"rollback":        func(query string) contract { return request("POST", "/v1/rollback?to=0&"+query, "{}") },
		"restoreSnapshot": func(query string) contract { return request("PUT", "/v1/snapshot?"+query, empty.String(), binary) },
	} {
		all[name+" 200"] = send("").on(stored)
		all[name+" 202"] = send("").with(slow).on(stored)
		all[name+" 400"] = send("include=everything")
		all[name+" 412"] = send("base=0").on(stored)
		all[name+" 422"] = send("prefix=gateway/clusters").on(referred)
		for status, err := range map[string]error{" 409": needsUpgrade, " 503": kv.ErrReadOnly, " 504": &membership.UnknownOutcomeError{Err: kv.ErrClosed}, " 507": kv.ErrDiskFull} {
			all[name+status] = send("").with(func(s *setup) { s.Store, s.Log = storeWith("app/x"), refusing{err} })
		}
	}
	remove := func(query string) contract { return request("DELETE", "/v1/generated?"+query, "") }
	generated := func(n *node) {
		commit, _, _ := n.store.View().Resolve(kv.Txn{Then: []kv.Op{kv.Put(spec.ControllerKey, []byte("{}"))}})
		_ = n.store.Merge(commit) // otherwise the status differs
	}
	all["deleteGenerated 200"] = remove("").on(generated)
	all["deleteGenerated 202"] = remove("").with(slow).on(generated)
	all["deleteGenerated 400"] = remove("base=x")
	all["deleteGenerated 412"] = remove("base=0").on(stored)
	for status, err := range map[string]error{
		"409": needsUpgrade, "422": spec.Faults{{Key: "gateway/routes/own", Problem: "no such cluster"}},
		"503": kv.ErrReadOnly, "504": &membership.UnknownOutcomeError{Err: kv.ErrClosed}, "507": kv.ErrDiskFull,
	} {
		all["deleteGenerated "+status] = remove("").with(func(s *setup) { s.Store, s.Log = storeWith(spec.ControllerKey), refusing{err} })
	}
	return all
}

func (n *node) put(key, value string) {
	n.t.Helper()
	if r := n.socket.do("PUT", "/v1/kv/"+key, value); r.status/100 != 2 {
		n.t.Fatalf("put %s: %d %s", key, r.status, r.body)
	}
}

// fill writes count keys in one revision. %d in key and value is replaced by the number of the key.
func (n *node) fill(key, value string, count int) {
	n.t.Helper()
	var ops []string
	for i := range count {
		ops = append(ops, strings.ReplaceAll(`{"put":{"key":"`+key+`","value":`+value+`}}`, "%d", fmt.Sprint(i)))
	}
	want[api.Committed](n.t, n.socket.do("POST", "/v1/txn?timeout=5m", `{"then":[`+strings.Join(ops, ",")+`]}`), 200)
}

func described(changes []api.KeyChange) string {
	var parts []string
	for _, c := range changes {
		parts = append(parts, c.Change+" "+c.Key)
	}
	return strings.Join(parts, ", ")
}

func TestHistory(t *testing.T) {
	n := startNode(t)
	n.put("app/a?message=first", "1")
	n.put("other/b", "1")
	n.put("app/a", "2")
	n.socket.do("DELETE", "/v1/kv/app/a", "")
	n.put("gateway/routes/shop", `{"path":"/shop","respond":{}}`)
	for query, expected := range map[string]string{
		"prefix=app":                  "1.4 delete app/a; 1.3 update app/a; 1.1 create app/a first; more: false",
		"prefix=app&limit=2":          "1.4 delete app/a; 1.3 update app/a; more: true",
		"prefix=app&limit=1&before=3": "1.1 create app/a first; more: false",
		"since=1&before=1.4&limit=0":  "1.3 update app/a; 1.2 create other/b; more: false",
		"prefix=gateway/routes/Shop":  "1.5 create gateway/routes/shop; more: false",
		"search=/SHO":                 "1.5 create gateway/routes/shop; more: false",
		"search=irs":                  "1.1 create app/a first; more: false",
		"search=p/a&limit=1":          "1.4 delete app/a; more: true",
		"search=other&prefix=app":     "more: false",
	} {
		h, got := want[api.History](t, n.socket.do("GET", "/v1/history?"+query, ""), 200), ""
		for _, r := range h.Revisions {
			got += strings.TrimSpace(r.Rev+" "+described(r.Changes)+" "+r.Reason) + "; "
		}
		if got += fmt.Sprint("more: ", h.More); got != expected || h.Oldest != "1.0" {
			t.Errorf("%s: got %q and oldest %s, want %q", query, got, h.Oldest, expected)
		}
	}
	problem(t, n.socket.do("GET", "/v1/history?search="+strings.Repeat("a", 251), ""), 400, "bad_request")
}

func TestRollbackOverManyRevisions(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	n.fill("gateway/routes/r%d", `{"path":"/%d","respond":{}}`, 20)
	hash := n.gateway.Table().Hash()
	random := rand.New(rand.NewPCG(1, 2))
	for n.store.View().Rev().Rev <= 1000 {
		key := fmt.Sprintf("gateway/routes/r%d?wait=none", random.IntN(40))
		if random.IntN(3) == 0 {
			n.socket.do("DELETE", "/v1/kv/"+key, "")
		} else {
			n.put(key, fmt.Sprintf(`{"path":"/%d","respond":{}}`, random.Int()))
		}
	}
	if err := n.gateway.Wait(t.Context(), n.store.View().Rev()); err != nil || n.gateway.Table().Hash() == hash {
		t.Fatalf("the table has not changed: %v", err)
	}
	done := want[api.Restored](t, n.socket.do("POST", "/v1/rollback?to=1&timeout=5m", ""), 200)
	if got := n.gateway.Table().Hash(); got != hash || done.Rev != "1.1002" {
		t.Errorf("revision %s has the hash %v, want 1.1002 with %v", done.Rev, got, hash)
	}
}

func TestRollbackRestoresWhatOneRequestHasDeleted(t *testing.T) {
	testutil.Extended(t)
	n := startNode(t)
	n.fill("gateway/routes/r%d", `{"path":"/%d","respond":{}}`, 5100)
	before, hash := n.store.View().Rev(), n.gateway.Table().Hash()
	if _, err := consensus.NewSingle(n.store, nil).Propose(t.Context(), kv.Txn{Then: []kv.Op{kv.DeleteRange("gateway/routes/")}}); err != nil {
		t.Fatal(err)
	}
	done := want[api.Restored](t, n.socket.do("POST", "/v1/rollback?timeout=5m&to="+before.String(), ""), 200)
	if done.Revisions != 2 || n.gateway.Table().Hash() != hash {
		t.Errorf("after %d revisions, the table differs", done.Revisions)
	}
}

// A rollback must not bring back a revoked token, an old password or an old secret by accident.
func TestRollbackKeepsCredentials(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	revoked, writer := n.token(`{"name":"leaked","role":"read"}`), n.token(`{"name":"ci","role":"write"}`)
	n.put("gateway/secrets/s", `{"value":"one"}`)
	n.put("gateway/consumers/c", `{"routes":["*"],"keys":["`+strings.Repeat("a", 64)+`"]}`)
	n.socket.do("DELETE", "/v1/access/leaked", "")
	n.socket.do("DELETE", "/v1/kv/gateway/consumers/c", "")
	n.put("gateway/secrets/s", `{"value":"two"}`)
	n.put("app/x", "1")

	done := want[api.Restored](t, n.tcp.do("POST", "/v1/rollback?to=4", "{}", writer), 200)
	const credentials = "create cluster/access/leaked, create gateway/consumers/c, update gateway/secrets/s"
	if described(done.Changes) != "delete app/x" || described(done.Skipped) != credentials || n.secret("s") != "two" {
		t.Errorf("changed %s; skipped %s", described(done.Changes), described(done.Skipped))
	}
	problem(t, n.tcp.do("POST", "/v1/rollback?to=4&include=all", "{}", writer), 403, "denied")
	problem(t, n.tcp.do("GET", "/v1/status", "", revoked), 401, "unauthorized")

	want[api.Restored](t, n.socket.do("POST", "/v1/rollback?to=4&include=all", ""), 200)
	r := n.tcp.do("GET", "/v1/diff", "", revoked)
	if got := described(want[api.Diff](t, r, 200).Changes); got != credentials || n.secret("s") != "one" {
		t.Errorf("changed %s", got)
	}
	if strings.Contains(r.body, "aaaaaaaa") || strings.Contains(r.body, "sealed/") {
		t.Errorf("a reader sees hashes or secrets: %s", r.body)
	}
}

func TestHistoryWithATokenForSomeKeys(t *testing.T) {
	n := startNode(t)
	team := n.token(`{"name":"team","role":"write","prefixes":["app/0/"]}`)
	n.fill("app/%d/x", "1", 2)
	for search, revisions := range map[string]int{"app/0": 1, "app/1": 0} {
		if h := want[api.History](t, n.tcp.do("GET", "/v1/history?search="+search, "", team), 200); len(h.Revisions) != revisions {
			t.Errorf("search %s: got %+v", search, h.Revisions)
		}
	}
	for path, method := range map[string]string{"/v1/history?since=1": "GET", "/v1/diff?from=1&to=2": "GET", "/v1/rollback?to=1&dryRun=1": "POST"} {
		problem(t, n.tcp.do(method, path+"&prefix=app/1/", "{}", team), 403, "denied")
		for _, prefix := range []string{"", "app/", "app/0/"} {
			r := n.tcp.do(method, path+"&prefix="+prefix, "{}", team)
			if !strings.Contains(r.body, "app/0/x") || strings.Contains(r.body, "app/1") {
				t.Errorf("%s, prefix %q: %d %s", path, prefix, r.status, r.body)
			}
		}
	}
}
