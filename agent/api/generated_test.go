package api_test

import (
	"slices"
	"testing"

	"grapevine/agent/api"
	"grapevine/gateway/spec"
	"grapevine/internal/testing/testutil"
	"grapevine/kv"
)

func TestStatusHasClosedResourcesAndRelaxations(t *testing.T) {
	_, n, _ := twoNodes(t)
	limited := n.token(`{"name":"ci","role":"write","prefixes":["gateway/clusters/"]}`)
	commit, _, err := n.store.View().Resolve(kv.Txn{Then: []kv.Op{
		kv.Put(spec.ControllerKey, []byte(`{"relaxations":["Anything goes."],"unprotected":["HTTPRoute a/c"]}`)),
		kv.Put("gateway/routes/a", []byte(`{"managedBy":"Ingress a/b","description":"no Secret","labels":{"closed":"true"},"path":"/","respond":{"status":503}}`)),
	}})
	if err == nil {
		err = n.store.Merge(commit)
	}
	if err != nil {
		t.Fatal(err)
	}
	var s api.Status
	testutil.Eventually(t, "the closed resource", func() bool {
		s = want[api.Status](t, n.socket.do("GET", "/v1/status", ""), 200)
		return len(s.Closed) > 0
	})
	if !s.Ready || len(s.Unprotected) != 1 || len(s.Table.Faults) > 0 || s.Closed[0].Reason != "no Secret" || !slices.Equal(s.Relaxations, []string{"Anything goes."}) {
		t.Errorf("got %+v", s)
	}
	if s := want[api.Status](t, n.tcp.do("GET", "/v1/status", "", limited), 200); s.Closed != nil || s.Unprotected != nil {
		t.Errorf("a token for other keys gets %+v", s)
	}
}
