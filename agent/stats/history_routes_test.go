package stats

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestRouteHistoryIsBoundedAndAddedUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes, collect := newCluster(2)
		for _, n := range nodes {
			n.routes = 50
			go n.Run(t.Context())
		}
		time.Sleep(6 * time.Minute)
		r := collect(Query{Routes: true, History: true})
		points := r.RouteHistory["route-0"]
		if len(r.RouteHistory) != 20 || len(points) != 30 || points[0].Traffic().RequestsPerSecond != 200 {
			t.Errorf("got %d routes, the first with %+v", len(r.RouteHistory), points)
		}
		busy := Report{RouteHistory: map[string][]Point{"z": {{Outcomes: Outcomes{Requests: 500 * rateUnit}}}}}
		if all := merge(r, busy).RouteHistory; len(all) != 20 || all["z"] == nil {
			t.Error("a busier route replaces no other")
		}
		if own := r.OfRoutes(func(id string) bool { return id == "route-1" }); len(own.RouteHistory) != 1 || own.History != nil {
			t.Error("a team sees the past of others")
		}
	})
}

func TestHistorySaysSinceWhenEachNodeCounts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, collect := newCluster(2)
		time.Sleep(time.Minute)
		for id, n := range collect(Query{History: true}).Nodes {
			if uptime := time.Duration(n.UptimeMs) * time.Millisecond; uptime.Truncate(HistoryStep) != time.Minute {
				t.Errorf("node %s: got the uptime %s, want a minute", id, uptime)
			}
		}
	})
}
