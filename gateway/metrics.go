package gateway

import (
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"grapevine/gateway/analysis/replay"
	"grapevine/gateway/auth/block"
	"grapevine/gateway/errcode"
	"grapevine/gateway/exchange"
	"grapevine/gateway/routing"
	"grapevine/gateway/telemetry/metric"
	"grapevine/gateway/telemetry/outage"
	"grapevine/internal/base/percpu"
)

// metrics holds the gateway's metrics about route tables and routes, and the request counts that the agent uses to detect outages.
// A Gateway has one metrics value, which outlives its tables. The metrics of a single route are in routeMetrics.
type metrics struct {
	// blocks is the list of blocked clients. It tells whether a block or a maintenance has aborted an exchange.
	blocks *block.List
	// hosts counts the results of requests by host, until Gateway.TakeResults collects them.
	hosts outage.Hosts
	// previousRoutes counts requests for the routes that would have served them before a change of the configuration.
	previousRoutes outage.PreviousRoutes
	// table is the live table.
	table atomic.Pointer[Table]
	// usedRules are the routing rules of the routes that had received a request by the last call of Gateway.TakeResults, and usedIn
	// holds all rules that were live at that call. The next call uses both to find the routes that have been changed, removed or
	// shadowed since.
	usedRules []*routing.Rule
	usedIn    *routing.Trie

	labels    *metric.Labels // limits how many routes are exported under their id
	unmatched routeSeries    // counts the requests that match no route
	other     routeSeries    // counts the requests of the routes beyond that limit, under the label metric.Other

	// The help texts in newMetrics describe these metrics.
	longLived     *prometheus.GaugeVec
	swaps         prometheus.Counter
	buildFailures prometheus.Counter
	buildSeconds  prometheus.Histogram
	revision      prometheus.Gauge
	routes        *prometheus.GaugeVec
	quarantined   prometheus.Gauge
	builtTime     prometheus.Gauge

	compression *compressionMetrics
	// byRoute holds the features' counters that have the label "route". A route's series are deleted from them with the route.
	byRoute []*prometheus.CounterVec
}

func newMetrics(labels *metric.Labels) *metrics {
	return &metrics{
		labels:        labels,
		longLived:     metric.Gauge("grapevine_long_lived_connections", "Open WebSockets and event streams, by route. A route has this metric after the first one.", "route"),
		swaps:         prometheus.NewCounter(prometheus.CounterOpts{Name: "grapevine_table_swaps_total", Help: "Number of route tables that went live."}),
		buildFailures: prometheus.NewCounter(prometheus.CounterOpts{Name: "grapevine_table_failures_total", Help: "Route tables that could not be built. The previous table stays live."}),
		buildSeconds: prometheus.NewHistogram(prometheus.HistogramOpts{
			Name: "grapevine_table_compile_seconds", Help: "Time to build a route table and make it live.",
			Buckets: []float64{.0001, .0005, .001, .005, .01, .05, .1, .5, 1, 5},
		}),
		revision:    prometheus.NewGauge(prometheus.GaugeOpts{Name: "grapevine_table_revision", Help: "Revision of the live table."}),
		routes:      metric.Gauge("grapevine_table_routes", "Routes of the live table, by state (hidden: a route of a higher layer has the same id).", "state"),
		quarantined: prometheus.NewGauge(prometheus.GaugeOpts{Name: "grapevine_table_quarantined_keys", Help: "Keys that are quarantined because their value is invalid."}),
		builtTime:   prometheus.NewGauge(prometheus.GaugeOpts{Name: "grapevine_table_built_timestamp_seconds", Help: "Time at which the live table was built."}),
	}
}

var (
	tableInfoDesc = prometheus.NewDesc("grapevine_table_info",
		"Always 1; the label is the hash of the operators' keys as this node serves them.", []string{"operator_hash"}, nil)
	mergedLabelsDesc = prometheus.NewDesc("grapevine_metrics_merged",
		"Routes and clusters that are counted under the label (other), because --max-metric-ids others had requests first.", []string{"kind"}, nil)
)

// newLabels returns the limiter for the label values of one kind, "routes" or "clusters". The first Options.MaxMetricIDs ids that
// are used become label values. Further ids share the value metric.Other, and the gateway logs a warning.
func (g *Gateway) newLabels(kind string) *metric.Labels {
	return metric.NewLabels(g.options.MaxMetricIDs, func(limit int) {
		g.logger.Warn("metrics count further "+kind+" under one label", "label", metric.Other, "limit", limit, "setting", "--max-metric-ids")
	})
}

// Collector returns the collector of all the gateway's metrics. Register it with a Prometheus registry to export them.
func (g *Gateway) Collector() prometheus.Collector { return &g.collectors }

// listCollectors returns the collectors of the gateway and of its features. It also fills metrics.byRoute, so call it only once.
func (g *Gateway) listCollectors() metric.List {
	m := g.metrics
	all := metric.List{
		m.longLived, m.swaps, m.buildFailures, m.buildSeconds, m.revision, m.routes, m.quarantined, m.builtTime, g.upstreams.Collector(),
		metric.Computed{Descs: []*prometheus.Desc{requestsDesc, unservedDesc, inMaintenanceDesc, durationDesc, cacheRequestsDesc}, Send: g.collectRequests},
		metric.Computed{Descs: []*prometheus.Desc{clusterRequestsDesc, clusterDurationDesc}, Send: (&clusterCollector{gateway: g}).collect},
		metric.Computed{Descs: []*prometheus.Desc{tableInfoDesc, mergedLabelsDesc}, Send: func(ch chan<- prometheus.Metric) {
			ch <- prometheus.MustNewConstMetric(mergedLabelsDesc, prometheus.GaugeValue, float64(m.labels.Without()), "routes")
			ch <- prometheus.MustNewConstMetric(mergedLabelsDesc, prometheus.GaugeValue, float64(g.upstreams.WithoutLabel()), "clusters")
			if t := g.Table(); t != nil {
				ch <- prometheus.MustNewConstMetric(tableInfoDesc, prometheus.GaugeValue, 1, t.OperatorHash())
			}
		}},
	}
	for _, f := range g.features {
		all = append(all, f.metrics...)
		m.byRoute = append(m.byRoute, f.routeMetrics...)
	}
	for _, counter := range m.byRoute {
		all = append(all, counter)
	}
	return all
}

// routeMetrics holds the metrics of one route. When the route changes, the new table takes them over, so they last until the route
// is removed. It is also the exchange.Hook that counts each finished request of the route.
type routeMetrics struct {
	// sampled is the route's share of the sample of requests for replays. It is a separate object, because the sample still refers
	// to it after the route is deleted.
	sampled *replay.Quota
	// id is the route's id, or "" for the requests that match no route.
	id string
	// metrics are the gateway-wide metrics.
	metrics *metrics
	// label is the value of the label "route": the id, or metric.Other.
	label metric.Label
	// series counts the finished requests. The first of them creates it.
	series metric.Series[routeSeries]
	// heads counts the forwarded requests, and how many of them have received the head of a response.
	heads percpu.Shards[headCounters]
	// compressed holds the metrics about the compression of responses.
	compressed metric.Series[compressionSeries]
	// events guards the updates of metrics.byRoute and metrics.longLived, so that none happens after drop.
	events metric.Events
	// tookOver is set if the route receives requests that a changed or removed route used to serve. All its results, and not only
	// its 404 responses, are then also counted in metrics.previousRoutes. [outage.PreviousRoutes.FindReplacements] finds these
	// routes.
	tookOver atomic.Bool
	// open is the number of open WebSockets and event streams.
	open atomic.Int64
	// reported is how much the route has added to the gauge metrics.longLived. It is guarded by events.
	reported int64
}

// route creates empty metrics for the route with an id. The id "" is for the requests that match no route.
func (m *metrics) route(id string) *routeMetrics {
	return &routeMetrics{id: id, metrics: m, sampled: new(replay.Quota)}
}

// of returns the metrics of r, and creates them on first use. It is safe for concurrent use.
func (m *metrics) of(r *route) *routeMetrics {
	if r.metrics.Load() == nil {
		r.metrics.CompareAndSwap(nil, m.route(r.id))
	}
	return r.metrics.Load()
}

// Finished implements exchange.Hook. It counts a finished exchange in the route's metrics.
func (r *routeMetrics) Finished(x *exchange.Exchange, err error) {
	// Record why the gateway has aborted the exchange. The access log is written later, and would otherwise report that the client
	// left.
	if x.Reason == "" && x.Aborted() && !x.Unsubscribed() && !isRedirectedPoll(x) {
		x.Reason = errcode.Maintenance.Name
		if x.AbortedByBlock() {
			x.Reason = errcode.ClientBlocked.Name
		}
	}
	s := r.series.Get(r.bind)
	if s != nil {
		r.countClient(s, x, err)
	}
	r.countResult(s, x, err)
	r.countCompression(x)
}

// count increments the route's series in counter, which must be listed in feature.routeMetrics. labels are the values of the labels
// that follow "route". It is meant for rare events, because it looks the series up each time.
func (r *routeMetrics) count(counter *prometheus.CounterVec, labels ...string) {
	r.events.Do(func() { counter.WithLabelValues(append(append(make([]string, 0, 4), r.name()), labels...)...).Inc() })
}

// name returns the value of the label "route": the route's id, metric.Other if too many routes are labeled already, or "" for the
// requests that match no route.
func (r *routeMetrics) name() string {
	if r.id == "" {
		return ""
	}
	return r.label.Value(r.metrics.labels, r.id)
}

// bind returns the counters to store in r.series, when the route's first request is counted. A route with the label metric.Other
// still gets separate counters for Table.AllRequestCounts, but Prometheus only sees the shared metrics.other.
func (r *routeMetrics) bind() *routeSeries {
	switch r.name() {
	case "":
		return &r.metrics.unmatched
	case metric.Other:
		return &routeSeries{merged: &r.metrics.other, since: time.Now()}
	}
	return &routeSeries{since: time.Now()}
}

// drop deletes the series of a route that has been removed, and frees its label for another route.
func (r *routeMetrics) drop() {
	r.events.Drop(func() {
		if r.reported > 0 { // the route may share the series of metric.Other, which is not deleted
			r.metrics.longLived.WithLabelValues(r.name()).Sub(float64(r.reported))
		}
		r.metrics.longLived.DeleteLabelValues(r.id)
		for _, counter := range r.metrics.byRoute {
			counter.DeletePartialMatch(prometheus.Labels{"route": r.id})
		}
	})
	r.dropCompression()
	r.series.Drop()
	r.label.Release(r.metrics.labels)
}

// live records that t has become the live table, and updates the metrics that describe the table.
func (m *metrics) live(t *Table) {
	m.table.Store(t)
	m.swaps.Inc()
	m.buildSeconds.Observe(t.buildTime.Seconds())
	m.revision.Set(float64(t.Rev().Rev))
	m.builtTime.Set(float64(t.builtAt.UnixMilli()) / 1000)
	m.quarantined.Set(float64(t.quarantined()))
	m.routes.WithLabelValues("live").Set(float64(t.plan.Counts.Live))
	m.routes.WithLabelValues("hidden").Set(float64(t.plan.Counts.Hidden))
	m.routes.WithLabelValues("invalid").Set(float64(t.plan.Counts.Invalid))
}
