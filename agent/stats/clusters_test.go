package stats

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/gateway"
)

// splitNode divides the requests of route-0. The cluster trial gets a tenth of them, and fails.
type splitNode struct{ *testNode }

func (n splitNode) ClusterCounts(yield func(gateway.ClusterUse, gateway.RequestCounts) bool) {
	tenth := uint64(time.Since(n.since).Milliseconds()) / 100
	stable, trial := gateway.RequestCounts{Status2xx: 9 * tenth}, gateway.RequestCounts{Errors: tenth, Failed: tenth}
	stable.ByDuration[0], trial.ByDuration[6] = 9*tenth, tenth
	if yield(useOf("stable"), stable) {
		yield(useOf("trial"), trial)
	}
}

func useOf(cluster string) gateway.ClusterUse {
	return gateway.ClusterUse{Route: "route-0", Cluster: cluster, Kind: "client"}
}

func TestClustersOfAllNodes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes, collect := newCluster(3)
		for _, n := range nodes {
			n.o.Table = func() Table { return splitNode{n} }
			n.Collector = New(n.o)
			go n.Run(t.Context())
		}
		time.Sleep(2*HistoryStep + time.Second)
		r := collect(Query{Cluster: "trial", History: true}).Clusters
		want := Traffic{RequestsPerSecond: 30, ErrorsPerSecond: 30, FailedShare: 1, P50Ms: 75, P99Ms: 99.5}
		if r.Total.Traffic() != want || len(r.Nodes) != 3 {
			t.Errorf("got %+v from %v", r.Total.Traffic(), r.Nodes)
		}
		if len(r.History) != 2 || r.History[0].Traffic() != want {
			t.Errorf("got the history %+v", r.History)
		}
		if uses := collect(Query{Route: "route-0"}).Clusters.Uses; len(uses) != 2 || uses[1].Traffic() != want {
			t.Errorf("got the uses %+v", uses)
		}
		if r := collect(Query{Health: true}).Clusters; len(r.Divided) != 2 || !slices.Equal(r.WithFailures, []string{"trial"}) {
			t.Errorf("with health: got %+v", r)
		}
		if r := collect(Query{Cluster: "trial", History: true, Only: "gateway/routes/other"}).Clusters; r.Total.Rates != nil || r.History != nil {
			t.Errorf("another team got %+v", r)
		}
	})
}

func TestHistoryOfOnlySomeNodesIsDropped(t *testing.T) {
	p := Point{Rates: Rates{0, 1000}}
	without := Report{Routes: map[string]Rates{"r": p.Rates}, Clusters: ClusterReport{Total: p}}
	with := without
	with.RouteHistory, with.Clusters.History = map[string][]Point{"r": {p}}, []Point{p}
	if r := merge(with, without); r.RouteHistory["r"] != nil || r.Clusters.History != nil {
		t.Errorf("got %+v", r)
	}
	if r := merge(with, Report{}); r.RouteHistory["r"] == nil || r.Clusters.History == nil {
		t.Errorf("with an idle node: got %+v", r)
	}
}

func TestFailingCluster(t *testing.T) {
	for _, c := range []struct {
		stable, trial, gateway uint64 // failures; the clusters get 900 and 100 requests
		want                   string
	}{{0, 100, 0, "trial"}, {5, 100, 0, "trial"}, {900, 0, 0, "stable"}, {450, 50, 0, ""}, {0, 10, 100, ""}} {
		r := Report{Outcomes: map[string]Outcomes{"route-0": {Requests: 1000 + c.gateway, Failed: c.stable + c.trial + c.gateway}}}
		r.Clusters.Divided = slices.DeleteFunc([]UseRates{
			{useOf("stable"), Point{Outcomes: Outcomes{Requests: 900, Failed: c.stable}}},
			{useOf("trial"), Point{Outcomes: Outcomes{Requests: 100, Failed: c.trial}}},
		}, func(u UseRates) bool { return u.Outcomes.Failed == 0 })
		if got, _ := r.FailingCluster("route-0"); got != c.want {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}
