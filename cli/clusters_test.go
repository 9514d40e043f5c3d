package cli

import (
	"cmp"
	"slices"
	"strings"
	"testing"

	"grapevine/agent/api"
	"grapevine/agent/membership"
	"grapevine/agent/operation"
	"grapevine/agent/problemlist"
	"grapevine/agent/stats"
	"grapevine/cli/internal/command"
	"grapevine/gateway/upstream"
)

func TestClusters(t *testing.T) {
	booking := upstream.LiveCluster{
		ID: "booking", Source: "operator", Balancing: "roundRobin", InFlight: 3, LongLived: 2, MaxConcurrent: 10, MaxConnections: 5,
		Breaker: &upstream.ForwardBreaker{State: "open", OpenForMs: 12_000, OpensWhen: "half of the calls fail", Counted: "5xx responses"}, Destinations: []upstream.ForwardDestination{
			{Address: "http://10.0.0.1:80", Weight: 1, InFlight: 3, Health: "healthy", ByOthers: true, Use: "yes"},
			{Address: "http://10.0.0.2:80", Weight: 1, Health: "ejected", Use: "last", Why: "10.0.0.2:80: connect: dial tcp 10.0.0.2:80: connect: connection refused"},
		},
	}
	list := api.ClusterList{Rev: "1.7", Clusters: []upstream.LiveCluster{
		booking, {ID: "root", Source: "static", Balancing: "random", Destinations: []upstream.ForwardDestination{}},
	}}
	members := membership.MemberList{Members: []membership.Member{
		{Node: "edge-1", Status: "alive"}, {Node: "edge-2", Status: "dead"}, {Node: "edge-3", Status: "suspect"},
	}}
	s := newPrepared(t, map[string]any{
		"GET /v1/clusters": list, "GET /v1/clusters/booking": booking, "GET /v1/members": members,
		"GET /v1/stats": problemlist.Stats{ByCluster: &problemlist.ClusterTraffic{
			Total:     stats.Traffic{RequestsPerSecond: 8, ErrorsPerSecond: 2, Share2xx: 0.25, AbandonedShare: 0.5, FailedShare: 0.25, P50Ms: 3, P99Ms: 40},
			OwnRoutes: true, Missing: []string{"edge-3"},
		}},
		"POST /v1/clusters/reset-breaker": api.BreakerState{Node: "edge-1", Cluster: "booking", Before: "open"},
	})
	s.check(t, "clusters list", 0, ""+
		"ID       SOURCE    BALANCING   BREAKER               USED  INFLIGHT\n"+
		"booking  operator  roundRobin  open for another 12s  1/2   3/10 (2 long-lived)\n"+
		"root     static    random      -                     0/0   0\n", "", "GET /v1/clusters")
	s.check(t, "clusters list -o name", 0, "booking\nroot\n", "", "GET /v1/clusters")
	s.check(t, "clusters show booking", 0, ""+
		"DESTINATION         WEIGHT  INFLIGHT  HEALTH             USED  WHY\n"+
		"http://10.0.0.1:80  1       3/5       healthy by others  yes\n"+
		"http://10.0.0.2:80  1       0/5       ejected            last  connection refused\n",
		"breaker open for another 12s, 0 calls succeeded and 0 failed\n"+
			"it opens when half of the calls fail\nfailures are 5xx responses\n"+
			"traffic of this token's routes: 8.0 requests/s; 2xx 25%, 3xx 0%, 4xx 0%, 5xx 25%; refused 0%, abandoned 50%, failed 25%; p50 3.0ms, p99 40.0ms\n"+
			"no traffic figures from edge-3, which did not answer\n", "GET /v1/clusters/booking", "GET /v1/stats?cluster=booking")
	s.checkAll(t, "clusters list --all", ""+
		"ID       NODE    BREAKER               USED  INFLIGHT             PROBLEMS\n"+
		"booking  edge-1  open for another 12s  1/2   3/10 (2 long-lived)  http://10.0.0.2:80 ejected\n"+
		"booking  edge-3  open for another 12s  1/2   3/10 (2 long-lived)  http://10.0.0.2:80 ejected\n"+
		"root     edge-1  -                     0/0   0\n"+
		"root     edge-3  -                     0/0   0\n")
	s.checkAll(t, "clusters show booking --all", ""+
		"DESTINATION         NODE    BREAKER               INFLIGHT  HEALTH             USED  WHY\n"+
		"http://10.0.0.1:80  edge-1  open for another 12s  3/5       healthy by others  yes\n"+
		"http://10.0.0.1:80  edge-3  open for another 12s  3/5       healthy by others  yes\n"+
		"http://10.0.0.2:80  edge-1  open for another 12s  0/5       ejected            last  connection refused\n"+
		"http://10.0.0.2:80  edge-3  open for another 12s  0/5       ejected            last  connection refused\n", "GET /v1/stats?cluster=booking")
	if r, _ := s.call("clusters show nothing --all"); r.exit != command.ExitFailure || !strings.Contains(r.stderr, `cluster "nothing"`) {
		t.Errorf("missing cluster: %+v", r)
	}
	if r, _ := s.call("clusters list --all --node edge-1"); r.exit != command.ExitUsage {
		t.Errorf("--all with --node: %+v", r)
	}
	s.check(t, "clusters reset-breaker booking --node edge-1", 0, ""+
		"NODE    CLUSTER  BEFORE  NOW\n"+
		"edge-1  booking  open    closed\n", "", `POST /v1/clusters/reset-breaker?node=edge-1 {"cluster":"booking"}`)
	s.check(t, "clusters reset-breaker booking -o name", 0, "edge-1\nedge-1\n", "not confirmed by nodes that can't be reached: edge-2\n",
		"GET /v1/members", `POST /v1/clusters/reset-breaker?node=edge-1 {"cluster":"booking"}`, `POST /v1/clusters/reset-breaker?node=edge-3 {"cluster":"booking"}`)
}

// checkAll is like check, for a command that queries all nodes concurrently.
func (s *prepared) checkAll(t *testing.T, line, stdout string, alsoAsked ...string) {
	t.Helper()
	r, asked := s.call(line)
	slices.Sort(asked)
	want := []string{"GET /v1/clusters?node=edge-1", "GET /v1/clusters?node=edge-3", "GET /v1/members"}
	want = append(want, alsoAsked...)
	if r.exit != 0 || r.stdout != stdout || !slices.Equal(asked, want) {
		t.Errorf("%s\nexit %d\nstdout:\n%swant:\n%s\nstderr:\n%s\nasked %q", line, r.exit, r.stdout, stdout, r.stderr, asked)
	}
}

// A node that does not respond is reported, and the responses of the others are printed.
func TestClustersOfNodesThatDoNotAnswer(t *testing.T) {
	s := newPrepared(t, map[string]any{
		"GET /v1/members":  membership.MemberList{Members: []membership.Member{{Node: "edge-1", Status: "alive"}, {Node: "door", Status: "alive", NoGateway: true}}},
		"GET /v1/clusters": &operation.Problem{Status: 503, Code: "unreachable", Detail: "the node can't be reached"},
	})
	r, asked := s.call("clusters list --all")
	if r.exit == 0 || !strings.Contains(r.stderr, "node edge-1: ") || !strings.HasPrefix(r.stdout, "ID ") || len(asked) != 2 {
		t.Errorf("%+v, asked %q", r, asked)
	}
}

func TestADestinationHasOneState(t *testing.T) {
	for want, d := range map[string]upstream.ForwardDestination{
		"unhealthy it reports that it is unhealthy": {Health: "unknown", Instance: "a", Status: "unhealthy", ServerErrors: 9},
		"draining":                           {Health: "healthy", Status: "draining"},
		"orphaned its node can't be reached": {Health: "unknown", Instance: "a", Orphaned: true},
		"failing its last 3 responses":       {Health: "healthy", ServerErrors: 3},
		"ejected connection refused":         {Health: "ejected", Status: "degraded", Why: "connection refused"},
		"healthy":                            {Health: "unknown", Instance: "a"},
		"answering":                          {Health: "unknown", Address: "http://used"},
		"failing on b: a reason":             {Health: "unknown", Instance: "a", Address: "http://sick"},
		"no answer yet":                      {Health: "unknown"},
	} {
		d.Address = cmp.Or(d.Address, "http://a")
		r, _ := newPrepared(t, map[string]any{
			"GET /v1/clusters/shop": upstream.LiveCluster{ID: "shop", Destinations: []upstream.ForwardDestination{d}},
			"GET /v1/stats": problemlist.Stats{Health: []stats.HealthState{
				{Address: "http://used", State: "unknown", Answering: 1, Condition: "answering"},
				{Address: "http://sick", State: "unknown", ServerErrors: true, Condition: "failing", Nodes: []string{"b"}, Why: "a reason"},
			}},
		}).call("clusters show shop")
		if got := strings.Join(strings.Fields(r.stdout), " "); !strings.Contains(got, d.Address+" 0 0 "+want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
