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

// metrics are those of tables and routes. The metrics of a route exist while a table contains it.
type metrics struct {
	blocks         *block.List // tells why an exchange was aborted
	hosts          outage.Hosts
	previousRoutes outage.PreviousRoutes
	table          atomic.Pointer[Table] // the live one
	// usedRules are those of the routes that had had a request at the last TakeResults.
	usedRules []*routing.Rule
	usedIn    *routing.Trie // the routes at that time

	labels    *metric.Labels
	unmatched routeSeries // of requests without a route
	other     routeSeries // of the routes without a label of their own
	longLived *prometheus.GaugeVec
	swaps     prometheus.Counter
	rejected  prometheus.Counter
	compile   prometheus.Histogram
	revision  prometheus.Gauge
	routes    *prometheus.GaugeVec
	faults    prometheus.Gauge
	builtTime prometheus.Gauge

	compression *compressionMetrics
	byRoute     []*prometheus.CounterVec // see feature.routeMetrics
}

func newMetrics(labels *metric.Labels) *metrics {
	return &metrics{
		labels:    labels,
		longLived: metric.Gauge("grapevine_long_lived_connections", "Open WebSockets and event streams, by route. A route has this metric after the first one.", "route"),
		swaps:     prometheus.NewCounter(prometheus.CounterOpts{Name: "grapevine_table_swaps_total", Help: "Number of route tables that went live."}),
		rejected:  prometheus.NewCounter(prometheus.CounterOpts{Name: "grapevine_table_failures_total", Help: "Route tables that could not be built. The previous table stays live."}),
		compile: prometheus.NewHistogram(prometheus.HistogramOpts{
			Name: "grapevine_table_compile_seconds", Help: "Time to build a route table and make it live.",
			Buckets: []float64{.0001, .0005, .001, .005, .01, .05, .1, .5, 1, 5},
		}),
		revision:  prometheus.NewGauge(prometheus.GaugeOpts{Name: "grapevine_table_revision", Help: "Revision of the live table."}),
		routes:    metric.Gauge("grapevine_table_routes", "Routes of the live table, by state (hidden: a route of a higher layer has the same id).", "state"),
		faults:    prometheus.NewGauge(prometheus.GaugeOpts{Name: "grapevine_table_quarantined_keys", Help: "Keys that are quarantined because their value is invalid."}),
		builtTime: prometheus.NewGauge(prometheus.GaugeOpts{Name: "grapevine_table_built_timestamp_seconds", Help: "Time at which the live table was built."}),
	}
}

var (
	tableInfoDesc = prometheus.NewDesc("grapevine_table_info",
		"Always 1; the label is the hash of the operators' keys as this node serves them.", []string{"operator_hash"}, nil)
	withoutLabelDesc = prometheus.NewDesc("grapevine_metrics_merged",
		"Routes and clusters that are counted under the label (other), because --max-metric-ids others had requests first.", []string{"kind"}, nil)
)

// newLabels returns the labels of routes or of clusters.
func (g *Gateway) newLabels(kind string) *metric.Labels {
	return metric.NewLabels(g.options.MaxMetricIDs, func(limit int) {
		g.logger.Warn("metrics count further "+kind+" under one label", "label", metric.Other, "limit", limit, "setting", "--max-metric-ids")
	})
}

// Collector returns the gateway's metrics.
func (g *Gateway) Collector() prometheus.Collector { return &g.collectors }

func (g *Gateway) listCollectors() metric.List {
	m := g.metrics
	all := metric.List{
		m.longLived, m.swaps, m.rejected, m.compile, m.revision, m.routes, m.faults, m.builtTime, g.upstreams.Collector(),
		metric.Computed{Descs: []*prometheus.Desc{requestsDesc, unservedDesc, durationDesc, cacheRequestsDesc}, Send: g.collectRequests},
		metric.Computed{Descs: []*prometheus.Desc{clusterRequestsDesc, clusterDurationDesc}, Send: (&clusterCollector{gateway: g}).collect},
		metric.Computed{Descs: []*prometheus.Desc{tableInfoDesc, withoutLabelDesc}, Send: func(ch chan<- prometheus.Metric) {
			ch <- prometheus.MustNewConstMetric(withoutLabelDesc, prometheus.GaugeValue, float64(m.labels.Without()), "routes")
			ch <- prometheus.MustNewConstMetric(withoutLabelDesc, prometheus.GaugeValue, float64(g.upstreams.WithoutLabel()), "clusters")
			if t := g.Table(); t != nil {
				ch <- prometheus.MustNewConstMetric(tableInfoDesc, prometheus.GaugeValue, 1, t.OperatorHash())
			}
		}},
	}
	for _, f := range g.features {
		all, m.byRoute = append(all, f.metrics...), append(m.byRoute, f.routeMetrics...)
	}
	for _, counter := range m.byRoute {
		all = append(all, counter)
	}
	return all
}

type routeMetrics struct {
	sampled    *replay.Quota // a separate object, because the sample keeps it after the route is deleted
	id         string
	metrics    *metrics
	label      metric.Label
	series     metric.Series[routeSeries]
	heads      percpu.Shards[headCounters]
	compressed metric.Series[compressionSeries]
	events     metric.Events
	tookOver   atomic.Bool  // see outage.PreviousRoutes.Takers
	open       atomic.Int64 // WebSockets and event streams
	reported   int64        // the route's share of metrics.longLived; guarded by events
}

// route returns the metrics of a route. The id "" is for requests without a route.
func (m *metrics) route(id string) *routeMetrics {
	return &routeMetrics{id: id, metrics: m, sampled: new(replay.Quota)}
}

// of returns the metrics of a route, which its first use creates.
func (m *metrics) of(r *route) *routeMetrics {
	if r.metrics.Load() == nil {
		r.metrics.CompareAndSwap(nil, m.route(r.id))
	}
	return r.metrics.Load()
}

// Finished counts an exchange.
func (r *routeMetrics) Finished(x *exchange.Exchange, err error) {
	if x.Reason == "" && x.Aborted() && !x.Unsubscribed() { // the log is written later, and would report that the client left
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

// count counts a rare event in one of feature.routeMetrics. labels are those after the route.
func (r *routeMetrics) count(counter *prometheus.CounterVec, labels ...string) {
	r.events.Do(func() { counter.WithLabelValues(append(append(make([]string, 0, 4), r.name()), labels...)...).Inc() })
}

// name returns the value of the label route.
func (r *routeMetrics) name() string {
	if r.id == "" {
		return ""
	}
	return r.label.Value(r.metrics.labels, r.id)
}

func (r *routeMetrics) bind() *routeSeries {
	switch r.name() {
	case "":
		return &r.metrics.unmatched
	case metric.Other:
		return &routeSeries{merged: &r.metrics.other, since: time.Now()}
	}
	return &routeSeries{since: time.Now()}
}

func (r *routeMetrics) drop() {
	r.events.Drop(func() {
		if r.reported > 0 { // the series may be that of metric.Other, which stays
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

func (m *metrics) live(t *Table) {
	m.table.Store(t)
	m.swaps.Inc()
	m.compile.Observe(t.buildTime.Seconds())
	m.revision.Set(float64(t.Rev().Rev))
	m.builtTime.Set(float64(t.builtAt.UnixMilli()) / 1000)
	m.faults.Set(float64(t.quarantined()))
	m.routes.WithLabelValues("live").Set(float64(t.plan.Counts.Live))
	m.routes.WithLabelValues("hidden").Set(float64(t.plan.Counts.Hidden))
	m.routes.WithLabelValues("invalid").Set(float64(t.plan.Counts.Invalid))
}
