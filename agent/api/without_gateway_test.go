package api_test

import (
	"net/http"
	"testing"

	"grapevine/agent/api"
	"grapevine/agent/membership"
	"grapevine/agent/operation"
	"grapevine/agent/service/maintenanceservice"
	"grapevine/gateway/spec"
	"grapevine/internal/testing/testutil"
)

// applicationHost returns a node without a gateway, and the gateway edge-2 of its cluster.
func applicationHost(t *testing.T, changes ...func(*setup)) (host, gateway *node, passed *[]string) {
	t.Helper()
	_, gateway, passed = twoNodes(t)
	cluster := newTrio()
	cluster.members[0].NoGateway = true
	cluster.others = map[string]http.Handler{"01b": through(t, gateway, passed)}
	for _, id := range []string{"search-web", "pay"} {
		route := `{"hosts":["search.example.com"],"path":"/` + id + `","backends":["http://10.0.0.5"]}`
		want[api.Written](t, gateway.socket.do("PUT", "/v1/kv/gateway/routes/"+id, route), 201)
	}
	return startNode(t, append(changes, cluster.in, func(s *setup) { s.bare = true })...), gateway, passed
}

func TestNodeWithoutAGatewayPassesRequestsOn(t *testing.T) {
	host, gateway, _ := applicationHost(t)
	for _, path := range []string{"/v1/routes", "/v1/routes/explain?url=/pay", "/v1/clusters/pay", "/v1/maintenance"} {
		if r := host.socket.do("GET", path, ""); r.status != 200 || r.header.Get(operation.GatewayHeader) != "edge-2" {
			t.Errorf("%s: %+v", path, r)
		}
	}

	team := host.token(searchTeam)
	if routes := want[api.RouteList](t, host.tcp.do("GET", "/v1/routes", "", team), 200).Routes; len(routes) != 1 || routes[0].ID != "search-web" {
		t.Errorf("the team sees %+v", routes)
	}
	problem(t, host.tcp.do("PUT", "/v1/maintenance/pay", `{"enabled":true}`, team), 403, "denied")
	problem(t, host.tcp.do("PUT", "/v1/maintenance", `{"enabled":true}`, team), 403, "denied")
	problem(t, host.tcp.do("PUT", "/v1/maintenance/pay", `{"enabled":true}`, host.token(`{"name":"reader","role":"read"}`)), 403, "denied")
	want[maintenanceservice.MaintenanceChange](t, host.tcp.do("PUT", "/v1/maintenance/search-web?local=false", `{"enabled":true}`, team), 200)
	if entry, _ := gateway.store.View().Get("gateway/maintenance/search-web"); entry.By != "token:search on edge-1" {
		t.Errorf("the maintenance is by %q", entry.By)
	}
	want[maintenanceservice.MaintenanceChange](t, host.tcp.do("DELETE", "/v1/maintenance/search-web", "", team), 200)
}

func TestMergeWithoutAGatewayStartsFromTheAnnouncedRoute(t *testing.T) {
	host, gateway, _ := applicationHost(t)
	announceOpenShop(t, gateway, "shop.test")
	wantText(t, host.socket.do("PATCH", announcedShop, `{"backends":["http://127.0.0.1:3"]}`), `"hosts":["shop.test"]`)
}

func TestRequestsThatANodeWithoutAGatewayKeeps(t *testing.T) {
	host, _, passed := applicationHost(t)
	problem(t, host.socket.do("PUT", "/v1/maintenance/pay?local=1", ""), 409, "refused")
	problem(t, host.socket.do("DELETE", "/v1/maintenance?local", ""), 409, "refused")
	problem(t, host.socket.do("POST", "/v1/clusters/reset-breaker", "{}"), 409, "refused")
	problem(t, host.socket.do("GET", "/v1/routes?node=edge-1", ""), 409, "refused")
	problem(t, host.tcp.do("GET", "/v1/consumers", "", host.token(searchTeam)), 409, "refused")
	problem(t, host.serve(operation.Peers, "tcp", "127.0.0.1:0").do("GET", "/v1/routes", ""), 409, "refused")

	readOnly, _, passedByReadOnly := applicationHost(t, func(s *setup) { s.ReadOnly = true })
	problem(t, readOnly.socket.do("GET", "/v1/routes", ""), 409, "refused")
	testutil.Contains(t, readOnly.socket.do("PUT", "/v1/maintenance/pay", "").body, "read-only")
	if len(*passed)+len(*passedByReadOnly) > 0 {
		t.Errorf("passed on: %q and %q", *passed, *passedByReadOnly)
	}
}

func TestChoiceOfAGateway(t *testing.T) {
	type members = []membership.Member
	const alive = membership.StatusAlive
	old, current := membership.Member{ID: "old", Status: alive, Level: spec.MinLevel, Leader: true}, membership.Member{ID: "current", Status: alive, Level: spec.FeatureLevel}
	for name, c := range map[string]struct {
		members members
		want    string // the node that answers, or a part of the error
	}{
		"the leader":           {members{current, {ID: "leader", Status: alive, Level: spec.FeatureLevel, Leader: true}}, "by leader"},
		"a suspect leader":     {members{{ID: "leader", Status: "suspect", Level: spec.FeatureLevel, Leader: true}, current}, "by current"},
		"a silent leader":      {members{{ID: "silent", Status: alive, Level: spec.FeatureLevel, Leader: true}, current}, "by current"},
		"during an upgrade":    {members{old, current}, "by current"},
		"before an upgrade":    {members{old}, "by old"},
		"an unreported level":  {members{{ID: "new", Status: alive}}, "by new"},
		"none that can answer": {members{{ID: "a", Status: "dead"}, {ID: "b", Status: alive, ReadOnly: true}, {ID: "c", Status: alive, NoGateway: true}}, "reaches none"},
	} {
		t.Run(name, func(t *testing.T) {
			cluster := &trio{members: c.members, others: map[string]http.Handler{}, detours: map[string]string{"silent": "current"}}
			for _, m := range c.members {
				cluster.others[m.ID] = http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.Write([]byte("by " + m.ID)) })
			}
			n := startNode(t, cluster.in, func(s *setup) { s.bare = true })
			testutil.Contains(t, n.socket.do("GET", "/v1/routes", "").body, c.want)
			testutil.Contains(t, n.socket.do("PUT", "/v1/maintenance/shop", "").body, c.want)
		})
	}
}
