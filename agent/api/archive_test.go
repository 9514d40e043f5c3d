package api_test

import (
	"fmt"
	"strings"
	"testing"

	"grapevine/agent/api"
	"grapevine/agent/kubernetes/controller"
	"grapevine/agent/operation"
	"grapevine/agent/restore"
	"grapevine/gateway/spec"
	"grapevine/kv"
)

func archiving(s *setup) { s.kv.Archived = restore.Archived }

func briefHistory(s *setup) { s.kv.HistoryRevs = 2 }

// merge writes count revisions past the API.
func (n *node) merge(count int, txn func(i int) kv.Txn) {
	n.t.Helper()
	view := n.store.View()
	var commits []kv.Commit
	for i := range count {
		commit, _, err := view.Resolve(txn(i))
		if err == nil {
			view, err = view.Apply(commit)
		}
		if err != nil {
			n.t.Fatal(err)
		}
		commits = append(commits, commit)
	}
	err := n.store.Merge(commits...)
	if err != nil {
		n.t.Fatal(err)
	}
}

func writeOfACME(i int) kv.Txn {
	key := kv.Key(fmt.Sprintf("cluster/acme-hosts/h%d", i%100))
	return kv.Txn{By: "agent test", Then: []kv.Op{kv.Put(key, fmt.Append(nil, i))}}
}

func writeOfController(i int) kv.Txn {
	route := fmt.Appendf(nil, `{"path":"/k8s/%d","respond":{},"managedBy":"Ingress default/web"}`, i)
	return kv.Txn{By: controller.Author, Then: []kv.Op{kv.Put("gateway/routes/generated", route), kv.Put(spec.ControllerKey, []byte("{}"))}}
}

func TestOperatorsChangesOutlastMachines(t *testing.T) {
	t.Parallel()
	for name, machine := range map[string]func(int) kv.Txn{"acme": writeOfACME, "controller": writeOfController} {
		t.Run(name, func(t *testing.T) {
			n := startNode(t, archiving)
			n.merge(1001, func(i int) kv.Txn {
				return kv.Txn{By: "alice", Then: []kv.Op{kv.Put("gateway/routes/shop", fmt.Appendf(nil, `{"path":"/%d","respond":{}}`, i+1))}}
			})
			n.merge(20_000, machine)

			h := want[api.History](t, n.socket.do("GET", "/v1/history?before=11002&limit=0", ""), 200)
			if len(h.Revisions) != 1001 || h.Revisions[0].By != "alice" || h.Oldest != "1.11001" || h.OldestArchived != "1.0" {
				t.Fatalf("got %d revisions, oldest %s and %s", len(h.Revisions), h.Oldest, h.OldestArchived)
			}
			for _, query := range []string{"to=1001", "from=1", "from=1&to=20000", "from=5000&to=2&prefix=gateway/routes/"} {
				d := want[api.Diff](t, n.socket.do("GET", "/v1/diff?"+query, ""), 200)
				if described(d.Changes) != "update gateway/routes/shop" || !d.Partial {
					t.Errorf("diff %s: got %+v", query, d)
				}
			}
			done := want[api.Restored](t, n.socket.do("POST", "/v1/rollback?to=1", ""), 200)
			route := n.socket.do("GET", "/v1/kv/gateway/routes/shop", "").body
			if described(done.Changes) != "update gateway/routes/shop" || !strings.Contains(route, `"/1"`) {
				t.Errorf("the rollback changed %s to %s", described(done.Changes), route)
			}
		})
	}
}

func TestArchiveHasOnlyTheGateway(t *testing.T) {
	n := startNode(t, archiving, briefHistory)
	n.put("gateway/routes/shop", `{"path":"/shop","respond":{}}`)
	n.put("app/x", "1")
	n.merge(3, writeOfACME)
	for _, path := range []string{"history?since=1", "history?since=1&prefix=app", "diff?from=1&prefix=cluster/", "kv/gateway/routes/shop?at=1"} {
		want[operation.Problem](t, n.socket.do("GET", "/v1/"+path, ""), 410)
	}
	for _, query := range []string{"prefix=app", "include=tokens", "include=all"} {
		want[operation.Problem](t, n.socket.do("POST", "/v1/rollback?to=0&"+query, ""), 410)
	}
	h := want[api.History](t, n.socket.do("GET", "/v1/history?exclude=cluster/&limit=1", ""), 200)
	if len(h.Revisions) != 1 || described(h.Revisions[0].Changes) != "create gateway/routes/shop" || h.More {
		t.Errorf("without cluster/: got %+v", h)
	}
	done := want[api.Restored](t, n.socket.do("POST", "/v1/rollback?to=0", ""), 200)
	if described(done.Changes) != "delete gateway/routes/shop" || !strings.Contains(fmt.Sprint(done.Notices), "only keys below gateway/") {
		t.Errorf("got %+v", done)
	}
}

func TestArchiveShowsNoMoreThanTheHistory(t *testing.T) {
	n := startNode(t, archiving, briefHistory)
	team := n.token(`{"name":"team","role":"write","prefixes":["gateway/routes/own"]}`)
	reader := n.token(`{"name":"reader","role":"read"}`)
	n.put("gateway/secrets/s", `{"value":"hunter2"}`)
	n.put("gateway/consumers/c", `{"routes":["*"],"keys":["`+strings.Repeat("a", 64)+`"]}`)
	n.put("gateway/routes/own", `{"path":"/own","respond":{}}`)
	n.put("gateway/routes/foreign", `{"path":"/foreign","respond":{}}`)
	n.merge(3, writeOfACME)

	for path, method := range map[string]string{"/v1/history": "GET", "/v1/diff?from=0": "GET", "/v1/rollback?to=0&dryRun=1": "POST"} {
		body := n.tcp.do(method, path, "{}", team).body
		if !strings.Contains(body, "gateway/routes/own") || strings.Contains(body, "foreign") || strings.Contains(body, "gateway/secrets") {
			t.Errorf("%s shows a team %s", path, body)
		}
	}
	body := n.tcp.do("GET", "/v1/diff?from=0", "", reader).body
	for _, hidden := range []string{"aaaaaaaa", "sealed/", "hunter2"} {
		if !strings.Contains(body, "gateway/secrets/s") || strings.Contains(body, hidden) {
			t.Errorf("a reader sees %s", body)
		}
	}
	done := want[api.Restored](t, n.socket.do("POST", "/v1/rollback?to=0", ""), 200)
	if described(done.Skipped) != "delete gateway/consumers/c, delete gateway/secrets/s" {
		t.Errorf("the rollback skipped %s", described(done.Skipped))
	}
}
