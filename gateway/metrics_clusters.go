package gateway

import (
	"cmp"
	"sync"

	"github.com/prometheus/client_golang/prometheus"

	"grapevine/gateway/telemetry/metric"
)

var (
	clusterRequestsDesc = prometheus.NewDesc("grapevine_upstream_requests_total",
		"Requests by the cluster that got them or could not take them, kind (client, cache, mirror or auth) and status class. Only for routes with a split, a cache or several clusters.",
		[]string{"route", "cluster", "kind", "class"}, nil)
	clusterDurationDesc = prometheus.NewDesc("grapevine_upstream_request_duration_seconds",
		"Duration of the requests in grapevine_upstream_requests_total, including retries and waits in a queue.", []string{"route", "cluster", "kind"}, nil)
)

// clusterCollector exports the counts by cluster. It applies Options.MaxMetricIDs during a scrape, so that requests past
// the limit need no second count.
type clusterCollector struct {
	gateway *Gateway

	mu     sync.Mutex // guards the fields below
	named  map[*clusterSeries]bool
	merged map[*clusterSeries]exportedCounts // what other already contains
	other  exportedCounts
}

// exportedCounts is the part of routeCounters.values that metrics show.
type exportedCounts [latencyCounters]uint64

func (m *clusterCollector) collect(ch chan<- prometheus.Metric) {
	m.mu.Lock()
	defer m.mu.Unlock()
	t := m.gateway.Table()
	if t == nil {
		return
	}
	free := cmp.Or(m.gateway.options.MaxMetricIDs, metric.DefaultLabels)
	for c := range t.exportedSeries {
		if m.named[c] {
			free--
		}
	}
	named, merged := map[*clusterSeries]bool{}, map[*clusterSeries]exportedCounts{}
	for c, route := range t.exportedSeries {
		var sum routeSum
		sum.add(&c.shards)
		now := exportedCounts(sum.values[:])
		before, wasMerged := m.merged[c]
		switch {
		case m.named[c]:
		case free > 0 && !wasMerged:
			free--
		default:
			for i, n := range now {
				m.other[i] += n - min(n, before[i])
			}
			merged[c] = now
			continue
		}
		named[c] = true
		now.collect(ch, ClusterUse{route, c.cluster, kindNames[c.kind]})
	}
	m.named, m.merged = named, merged
	m.other.collect(ch, ClusterUse{metric.Other, metric.Other, metric.Other})
}

// exportedSeries yields the series that say more than their route's metrics, with the route's id.
func (t *Table) exportedSeries(yield func(*clusterSeries, string) bool) {
	for r, s := range t.usedRoutes {
		list := s.byCluster()
		for _, c := range list {
			repeatsRoute := len(list) == 1 && c.kind == kindClient && c.cluster == r.clusterID()
			if !repeatsRoute && t.hasClusterFor(r.id, c.cluster) && !yield(c, r.id) {
				return
			}
		}
	}
}

func (e exportedCounts) collect(ch chan<- prometheus.Metric, use ClusterUse) {
	if !e.collectDurations(ch, clusterDurationDesc, use.Route, use.Cluster, use.Kind) {
		return
	}
	cluster := metric.NewPair("cluster", use.Cluster)
	kind := metric.NewPair("kind", use.Kind)
	route := metric.NewPair("route", use.Route)
	for i, class := range classPairs {
		ch <- metric.Count(clusterRequestsDesc, e[classCounters+i], class, cluster, kind, route)
	}
}
