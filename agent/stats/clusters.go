package stats

import (
	"cmp"
	"slices"

	"grapevine/gateway"
	"grapevine/internal/base/xslices"
)

// maxUses limits ClusterReport.Uses.
const maxUses = 1_000

// ClusterReport has the requests by the cluster that got them.
type ClusterReport struct {
	// Nodes has the ids of the nodes whose requests are included.
	Nodes []string `json:"nodes,omitempty"`
	// Total and History belong to Query.Cluster. History is like an element of Report.RouteHistory.
	Total   Point   `json:"total,omitzero"`
	History []Point `json:"history,omitempty"`
	// Uses has the rates of the uses that match Query.Cluster and Query.Route, the busiest first.
	Uses []UseRates `json:"uses,omitempty"`
	// Divided comes with Query.Health. It has the outcomes, without latencies, of the routes that divide their clients'
	// requests among several clusters. The routes with the most unanswered requests come first.
	Divided []UseRates `json:"divided,omitempty"`
	// WithFailures comes with Query.Health. It has the sorted ids of the clusters at which clients' recent requests have failed.
	WithFailures []string `json:"withFailures,omitempty"`
}

// UseRates is the recent requests of a route to a cluster.
type UseRates struct {
	gateway.ClusterUse
	Point
}

// Condition judges the requests by the rules of RouteTraffic.Condition.
func (u UseRates) Condition() (condition, why string) { return u.Outcomes.condition() }

// period has the counters of clusters at two times. Rates are computed only for the uses that a query needs.
type period struct {
	first, last map[gateway.ClusterUse]*reading
	seconds     float64
}

// active yields the uses whose counters may have changed.
func (p period) active(yield func(gateway.ClusterUse) bool) {
	for use, latest := range p.last {
		if latest != p.first[use] && !yield(use) {
			return
		}
	}
}

func (p period) point(use gateway.ClusterUse) Point {
	before, now := p.first[use].counts(), p.last[use].counts()
	return Point{Rates: ratesBetween(before, now, p.seconds), Outcomes: outcomesBetween(before, now, p.seconds)}
}

// totals yields the requests of each cluster that has ever had some, with its id.
func (p period) totals(yield func(string, Point) bool) {
	byCluster := map[string][]gateway.ClusterUse{}
	for use := range p.last {
		byCluster[use.Cluster] = nil
	}
	for use := range p.active {
		byCluster[use.Cluster] = append(byCluster[use.Cluster], use)
	}
	for id, uses := range byCluster {
		var total Point
		for _, use := range uses {
			total = total.plus(p.point(use))
		}
		if !yield(id, total) {
			return
		}
	}
}

func (c *Collector) clusterReport(q Query, m measurement) (r ClusterReport) {
	if q.Cluster == "" && q.Route == "" && !q.Health {
		return r
	}
	r.Nodes = []string{c.o.ID}
	if q.Health {
		r.Divided, r.WithFailures = m.clientUses(q)
	}
	for use := range m.clusters.active {
		asked := use.Cluster == q.Cluster || use.Route == q.Route
		if !asked || !q.Only.Has(use.Route) {
			continue
		}
		u := UseRates{use, m.clusters.point(use)}
		if u.Rates == nil {
			continue
		}
		r.Uses = append(r.Uses, u)
		if use.Cluster == q.Cluster {
			r.Total = r.Total.plus(u.Point)
		}
	}
	if q.History && q.Only == "" {
		c.mu.Lock()
		defer c.mu.Unlock()
		r.History = c.clusterPast[q.Cluster]
	}
	return r
}

// clientUses returns ClusterReport.Divided and WithFailures, unsorted.
func (m measurement) clientUses(q Query) (divided []UseRates, withFailures []string) {
	byRoute := map[string][]gateway.ClusterUse{}
	for use := range m.clusters.active {
		if use.ServesClients() && q.Only.Has(use.Route) {
			byRoute[use.Route] = append(byRoute[use.Route], use)
		}
	}
	for route, uses := range byRoute {
		several := slices.ContainsFunc(uses, func(u gateway.ClusterUse) bool { return u.Cluster != uses[0].Cluster })
		if !several && m.outcomes[route].Failed == 0 {
			continue
		}
		for _, use := range uses {
			o := m.clusters.point(use).Outcomes
			o.First, o.Latency = 0, nil
			if several {
				divided = append(divided, UseRates{use, Point{Outcomes: o}})
			}
			if o.Failed > 0 {
				withFailures = append(withFailures, use.Cluster)
			}
		}
	}
	return divided, withFailures
}

func mergeClusters(reports []Report) (sum ClusterReport, truncated bool) {
	lacksHistory := false
	for _, report := range reports {
		r := report.Clusters
		sum.Nodes = append(sum.Nodes, r.Nodes...)
		sum.Total = sum.Total.plus(r.Total)
		sum.History = addPoints(sum.History, r.History)
		sum.Uses = append(sum.Uses, r.Uses...)
		sum.Divided = append(sum.Divided, r.Divided...)
		sum.WithFailures = append(sum.WithFailures, r.WithFailures...)
		lacksHistory = lacksHistory || (r.Total.Rates != nil && r.History == nil)
	}
	if lacksHistory { // a partial history would show a rise that has not happened
		sum.History = nil
	}
	slices.Sort(sum.WithFailures)
	sum.WithFailures = xslices.First(slices.Compact(sum.WithFailures), maxHealth)
	sum.Divided, _ = mergeUses(sum.Divided, Outcomes.unanswered)
	sum.Uses, truncated = mergeUses(sum.Uses, func(o Outcomes) uint64 { return o.Requests })
	return sum, truncated
}

func mergeUses(all []UseRates, weight func(Outcomes) uint64) (merged []UseRates, truncated bool) {
	sums := map[gateway.ClusterUse]Point{}
	for _, u := range all {
		sums[u.ClusterUse] = sums[u.ClusterUse].plus(u.Point)
	}
	for use, p := range sums {
		merged = append(merged, UseRates{use, p})
	}
	slices.SortFunc(merged, func(a, b UseRates) int {
		return cmp.Or(cmp.Compare(weight(b.Outcomes), weight(a.Outcomes)), cmp.Compare(a.Route, b.Route), cmp.Compare(a.Cluster, b.Cluster))
	})
	return merged[:min(len(merged), maxUses)], len(merged) > maxUses
}

// FailingCluster returns the cluster that causes nearly all failures of a route with several clusters, and its share of
// them. id is empty if there is none. The query needs Routes and Health.
func (r Report) FailingCluster(route string) (id string, share float64) {
	const nearlyAll = 0.8
	var all, most, requests uint64
	for _, u := range r.Clusters.Divided {
		if u.Route != route {
			continue
		}
		all += u.Outcomes.unanswered()
		if n := u.Outcomes.unanswered(); n > most {
			id, most = u.Cluster, n
			requests = u.Outcomes.Requests
		}
	}
	o := r.Outcomes[route]
	all = max(1, all, o.unanswered())
	share = float64(most) / float64(all)
	// If all clusters fail alike, the busiest one has most failures too.
	ownRatio := float64(most) / float64(max(1, requests))
	othersRatio := float64(all-most) / max(1, float64(o.allowed())-float64(requests))
	if share < nearlyAll || ownRatio < 2*othersRatio {
		return "", 0
	}
	return id, share
}
