package api_test

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"grapevine/agent/announcing"
	"grapevine/agent/api"
	"grapevine/agent/operation"
	"grapevine/agent/service/instanceservice"
	"grapevine/agent/service/maintenanceservice"
	"grapevine/gateway"
	"grapevine/internal/testing/testutil"
	"grapevine/kv"
)

const drainOfOne = "/v1/instances/shop/one/drain"

func announceWith(n *node, id, fields string) {
	n.t.Helper()
	a, err := announcing.Parse(fmt.Appendf(nil, `{"routeId":"shop","instanceId":%q,"path":"/shop","address":"http://%[1]s.test"%s}`, id, fields))
	if err == nil {
		_, _, err = n.leases.Announce(n.t.Context(), a, "")
	}
	if err == nil {
		err = n.gateway.WaitOwned(n.t.Context(), nodeID, kv.OwnerMark{})
	}
	if err != nil {
		n.t.Fatal(err)
	}
}

func TestUndrainSaysWhyAnInstanceGetsNoRequests(t *testing.T) {
	t.Parallel()
	for _, row := range []struct{ fields, maintenance, why string }{
		{},
		{maintenance: "gateway/maintenance/other"},
		{fields: `,"weight":0`, why: "its weight is 0"},
		{fields: `,"status":"unhealthy"`, why: "it is unhealthy"},
		{maintenance: "gateway/maintenance/shop", why: "until the maintenance ends"},
		{maintenance: "gateway/maintenance", why: "until the maintenance ends"},
	} {
		for _, bare := range []bool{false, true} {
			n := startNode(t, func(s *setup) {
				s.Cluster = newTrio()
				s.bare = bare
			})
			announceWith(n, "one", row.fields)
			announceWith(n, "two", "")
			if row.maintenance != "" {
				n.put(row.maintenance, `{"enabled":true}`)
			}
			want[instanceservice.DrainResult](t, n.socket.do("POST", drainOfOne, ""), 200)
			got := want[instanceservice.UndrainResult](t, n.socket.do("DELETE", drainOfOne, ""), 200).Notices
			if len(got) != min(len(row.why), 1) || !strings.Contains(fmt.Sprint(got), row.why) {
				t.Errorf("%+v, without a gateway %t: got the notices %v", row, bare, got)
			}
		}
	}
}

// busyGateway never confirms a drain.
type busyGateway struct{ noGateways }

func (busyGateway) Gateways() ([]announcing.Node, <-chan struct{}) {
	return []announcing.Node{{ID: "busy", Name: "busy"}}, nil
}

func (busyGateway) Drained(context.Context, string, kv.Key, kv.OwnerMark) error {
	return gateway.ErrBusy
}

func withBusyGateway(s *setup) { s.gateways = busyGateway{} }

// undoneDrain returns the response to a drain that is undone during its wait.
func undoneDrain(n *node) reply {
	announceWith(n, "one", "")
	drained := make(chan reply, 1)
	n.background(func(context.Context) { drained <- n.socket.do("POST", drainOfOne+"?timeout=10m", "") })
	testutil.Eventually(n.t, "the list has the drain's progress", func() bool {
		return strings.Contains(n.tcp.do("GET", "/v1/instances", "").body, `"node":"busy"`)
	})
	n.tcp.do("DELETE", drainOfOne, "")
	return <-drained
}

func TestDrainEndsWhenItIsUndone(t *testing.T) {
	testutil.Contains(t, problem(t, undoneDrain(startNode(t, withBusyGateway)), 409, "refused").Detail, "somebody has undone the drain")
}

func TestEndOfMaintenanceComparesTheRevision(t *testing.T) {
	n := startNode(t)
	const path = "/v1/maintenance"
	mine := want[maintenanceservice.MaintenanceChange](t, n.socket.do("PUT", path, ""), 200).Rev
	theirs := want[maintenanceservice.MaintenanceChange](t, n.socket.do("PUT", path, `{"enabled":true,"reason":"theirs"}`), 200).Rev
	problem(t, n.socket.do("DELETE", path, "", `If-Match: "`+mine+`"`), 412, "conflict")
	problem(t, n.socket.do("DELETE", path+"?local=1", "", `If-Match: "`+theirs+`"`), 400, "bad_request")
	want[maintenanceservice.MaintenanceChange](t, n.socket.do("DELETE", path, "", `If-Match: "`+theirs+`"`), 200)
}

func TestDryRunKeepsALocalMaintenance(t *testing.T) {
	n := startNode(t)
	const path = "/v1/maintenance?local=1"
	want[operation.Problem](t, n.socket.do("DELETE", path+"&dryRun=1", ""), 404)
	n.socket.do("PUT", path, "")
	if done := want[maintenanceservice.MaintenanceChange](t, n.socket.do("DELETE", path+"&dryRun=1", ""), 200); !done.DryRun {
		t.Errorf("got %+v", done)
	}
	want[maintenanceservice.MaintenanceChange](t, n.socket.do("DELETE", path, ""), 200)
}

func TestNewClusterSaysThatItHidesInstances(t *testing.T) {
	n := startNode(t)
	announceWith(n, "one", "")
	const destinations = `{"destinations":{"a":"http://127.0.0.1:3"}}`
	for _, row := range []struct {
		id, value string
		hides     bool
	}{
		{"other", destinations, false},
		{"shop", `{"loadBalancing":"roundRobin"}`, false},
		{"shop", destinations, true},
		{"shop", strings.Replace(destinations, ":3", ":4", 1), false},
	} {
		got := n.socket.do("PUT", "/v1/kv/gateway/clusters/"+row.id, row.value)
		if hides := strings.Contains(got.body, "takes all requests from the announced instances"); hides != row.hides || got.status >= 300 {
			t.Errorf("%+v: got %s", row, got.body)
		}
	}
}

func TestStatusHasTheRoleAndClaimsOfTheToken(t *testing.T) {
	n := startNode(t)
	token := n.token(`{"name":"t","role":"read","prefixes":["app/"],"hosts":["a.test"],"paths":["/a/**"]}`)
	s := want[api.Status](t, n.tcp.do("GET", "/v1/status", "", token), 200)
	if got := fmt.Sprint(s.Role, s.Hosts, s.Paths); got != "read[a.test] [/a/**]" {
		t.Errorf("got %s", got)
	}
}
