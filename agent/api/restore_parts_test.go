package api_test

import (
	"context"
	"fmt"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"grapevine/agent/api"
	"grapevine/agent/operation"
	"grapevine/gateway"
	"grapevine/gateway/rollout/unfinished"
	"grapevine/internal/testing/testutil"
	"grapevine/kv"
)

// secondPartFails is a log that loses its leader after the first part of a restoration, while it is armed.
type secondPartFails struct {
	api.Log
	armed atomic.Bool
	parts atomic.Int32
}

func (l *secondPartFails) Propose(ctx context.Context, t kv.Txn) (kv.Result, error) {
	if l.armed.Load() && l.parts.Add(1) == 2 {
		return kv.Result{}, operation.CodeTimeout.Errorf("no leader")
	}
	return l.Log.Propose(ctx, t)
}

// withoutHistory hides the history of a store.
type withoutHistory struct{ gateway.Source }

// statuses returns how a gateway answers requests for the protected path and for an unchanged one.
func statuses(g *gateway.Gateway) string {
	var all []int
	for _, path := range []string{"/admin/x", "/unchanged"} {
		w := httptest.NewRecorder()
		g.ServeHTTP(w, httptest.NewRequest("GET", "http://a.test"+path, nil))
		all = append(all, w.Code)
	}
	return fmt.Sprint(all)
}

func (n *node) startedOn(source gateway.Source) *gateway.Gateway {
	g := gateway.New(gateway.Options{Source: source, Keeper: n.store})
	if err := g.Load(); err != nil {
		n.t.Fatal(err)
	}
	n.t.Cleanup(g.Close)
	return g
}

// interrupt sends a request that deletes a protected route in its first revision, and the catch-all behind it in the second, which fails.
func interrupt(t *testing.T, param string, asTeam bool) (n *node, repeat func() reply, rev kv.Rev) {
	log := new(secondPartFails)
	n = startNode(t, func(s *setup) { s.around = func(l api.Log) api.Log { log.Log = l; return log } })
	var headers []string
	if asTeam {
		token := want[api.NewAccess](t, n.socket.do("POST", "/v1/access", `{"name":"team","role":"write","prefixes":["gateway/routes/"],"hosts":["a.test"]}`), 200)
		headers = []string{"Authorization: Bearer " + token.Secret}
	}
	n.put("gateway/routes/unchanged", `{"path":"/unchanged","hosts":["a.test"],"respond":{}}`)
	ops := []kv.Op{
		kv.Put("gateway/routes/admin", []byte(`{"path":"/admin/{**r}","hosts":["a.test"],"credentials":{"basic":true},"respond":{}}`)),
		kv.Put("gateway/routes/web", []byte(`{"path":"/{**r}","hosts":["a.test"],"respond":{}}`)),
	}
	for i := range 5000 {
		ops = append(ops, kv.Put(kv.Key(fmt.Sprint("gateway/routes/m", i)), fmt.Appendf(nil, `{"path":"/m%d","hosts":["a.test"],"respond":{}}`, i)))
	}
	result, err := log.Propose(t.Context(), kv.Txn{Then: ops})
	if err != nil {
		t.Fatal(err)
	}
	if rev = result.Rev; param == "to" {
		rev = rev.Previous()
	}
	repeat = func() reply {
		return n.socket.do("POST", "/v1/rollback?timeout=5m&"+param+"="+rev.String(), "", headers...)
	}
	log.armed.Store(true)
	if r := repeat(); !strings.Contains(string(r.body), "stopped after 1 of 2") {
		t.Fatalf("got %d %s", r.status, r.body)
	}
	return n, repeat, rev
}

func TestInterruptedRestorationOpensNothing(t *testing.T) {
	testutil.Extended(t)
	t.Parallel()
	for _, c := range []struct {
		param, command string
		asTeam         bool
	}{{"to", "rollback", false}, {"undo", "undo", false}, {"to", "rollback", true}} {
		n, repeat, rev := interrupt(t, c.param, c.asTeam)
		check := func(what string, g *gateway.Gateway, want string) {
			t.Helper()
			if got := statuses(g); got != want {
				t.Errorf("%v, %s: got %s, want %s", c, what, got, want)
			}
		}
		check("interrupted", n.gateway, "[401 200]")
		check("after a restart", n.startedOn(n.store), "[401 200]")
		check("without the old values", n.startedOn(withoutHistory{n.store}), "[403 403]")
		command := fmt.Sprintf("agent config %s %d", c.command, rev.Rev)
		if alarms := unfinished.Alarms(n.store.View()); len(alarms) != 1 || !strings.HasSuffix(alarms[0].Remedy, command) {
			t.Errorf("%v: got the alarms %v, want one with %q", c, alarms, command)
		}
		want[api.Restored](t, n.socket.do("POST", "/v1/rollback?timeout=5m&prefix=gateway/clusters&to=1", ""), 200)
		check("after a rollback of other keys", n.gateway, "[401 200]")
		want[api.Restored](t, repeat(), 200)
		check("finished", n.gateway, "[404 200]")
		if alarms := unfinished.Alarms(n.store.View()); alarms != nil {
			t.Errorf("%v: finished, but the alarms are %v", c, alarms)
		}
	}
}

func TestRollbackTakesBackAnInterruptedOne(t *testing.T) {
	testutil.Extended(t)
	n, _, rev := interrupt(t, "undo", false)
	want[api.Restored](t, n.socket.do("POST", "/v1/rollback?timeout=5m&to="+rev.String(), ""), 200)
	if got := statuses(n.startedOn(withoutHistory{n.store})); got != "[401 200]" {
		t.Errorf("got %s, want the stored state of before", got)
	}
}
