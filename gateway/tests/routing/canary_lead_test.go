package routing_test

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"grapevine/gateway/gatewaytest"
	"grapevine/gateway/rollout"
	"grapevine/internal/testing/testutil"
	"grapevine/kv"
)

func TestLeadOfACanaryIsItsBaseline(t *testing.T) {
	failing := httptest.NewServer(http.NotFoundHandler())
	defer failing.Close()
	route := `{"path":"/shop","backends":["` + gatewaytest.Backend(t, "a") + `","` + failing.URL + `"]`
	f := startCanaryNode(t, "me", "")
	f.Put(canaryRoute, route+"}")
	record, _ := json.Marshal(rollout.Record{ID: "a", Lead: time.Minute, Timeout: time.Hour, Deadline: time.Now().Add(time.Hour), Nodes: []rollout.Node{{ID: "me"}}})
	f.Txn(append(canaryOps("a", time.Time{}, canaryRoute, route+`,"timeout":"9s"}`)[1:], kv.Put(rollout.Canary.Key(), record))...)

	failing.Close()
	var sent uint64
	testutil.Eventually(t, "the destination fails", func() bool {
		f.Get("/shop")
		sent++
		return len(f.Gateway.FailedDestinations()) > 0
	})
	f.Gateway.CanaryReport(t.Context(), rollout.Request{Canary: "other", Apply: true})
	if f.Gateway.Table().IsCanary() {
		t.Fatal("the node serves the new values before the leader says so")
	}

	f.Gateway.CanaryReport(t.Context(), rollout.Request{Canary: "a", Apply: true})
	f.Get("/shop")
	r := f.Gateway.CanaryReport(t.Context(), rollout.Request{Canary: "a", Apply: true})
	if got := r.Before[canaryRoute].Started; got != sent || r.Waiting || !f.Gateway.Table().IsCanary() {
		t.Errorf("got a baseline of %d requests and waiting=%t, want %d and the new values", got, r.Waiting, sent)
	}
	if len(r.Failing) != 1 || !r.Failing[0].Old {
		t.Errorf("got %+v, want one destination that has failed before the change", r.Failing)
	}
}

// Otherwise the refusals would excuse as many errors of the change, or be blamed on it.
func TestCanaryIgnoresRequestsDuringAMaintenance(t *testing.T) {
	route := `{"path":"/shop","backends":["` + gatewaytest.Backend(t, "a") + `"]`
	f := startCanaryNode(t, "me", "")
	f.Put(canaryRoute, route+"}")
	f.Put("gateway/listeners/internal", `{"address":"http://127.0.0.1:1"}`) // each listener then has its own table
	f.Put("gateway/routes/other", `{"path":"/other","respond":{"body":"ok"}}`)
	startCanary(f, "a", canaryRoute, route+`,"timeout":"9s"}`)
	started := func(subject string) uint64 {
		return f.Gateway.CanaryReport(t.Context(), rollout.Request{Canary: "a"}).Counts[subject].Started
	}

	f.Put("gateway/maintenance/shop", `{"enabled":true}`)
	f.Get("/shop")
	f.Get("/other")
	if shop, all := started(canaryRoute), started(rollout.AllRequests); shop != 0 || all != 1 {
		t.Errorf("during the maintenance, %d requests count for the route and %d for the node, want 0 and 1", shop, all)
	}

	f.Put("gateway/maintenance/shop", `{"enabled":false}`)
	f.Get("/shop")
	if got := started(canaryRoute); got != 1 {
		t.Errorf("after the maintenance, %d requests count, want 1", got)
	}

	f.Put("gateway/maintenance", `{"enabled":true}`)
	f.Get("/other")
	if got := started(rollout.AllRequests); got != 2 {
		t.Errorf("during a maintenance of the gateway, %d requests count for the node, want the earlier 2", got)
	}
}

func TestCanaryCountsASplitWhoseIdlePartIsUnderMaintenance(t *testing.T) {
	f := startCanaryNode(t, "me", "")
	for _, id := range []string{"blue", "green"} {
		f.Put("gateway/clusters/"+id, `{"destinations":{"a":"`+gatewaytest.Backend(t, id)+`"}}`)
	}
	route := `{"path":"/shop","split":[{"cluster":"blue","weight":0},{"cluster":"green","weight":1}]`
	f.Put(canaryRoute, route+"}")
	startCanary(f, "a", canaryRoute, route+`,"timeout":"9s"}`)
	for _, id := range []string{"blue", "green"} {
		f.Put("gateway/maintenance/"+id, `{"enabled":true}`)
		f.Get("/shop")
		if got := f.Gateway.CanaryReport(t.Context(), rollout.Request{Canary: "a"}).Counts[canaryRoute].Started; got != 1 {
			t.Errorf("with %s under maintenance, %d requests count, want only the first", id, got)
		}
	}
}
