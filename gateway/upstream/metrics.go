package upstream

import (
	"sync"
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"

	"grapevine/gateway/errcode/failure"
	"grapevine/gateway/exchange"
	"grapevine/gateway/telemetry/metric"
	"grapevine/gateway/upstream/breaker"
	"grapevine/internal/base/percpu"
)

// metrics holds the metrics of all clusters. The series of a cluster exist while a table contains the cluster.
type metrics struct {
	labels      *metric.Labels
	state       *prometheus.GaugeVec
	transitions *prometheus.CounterVec
	rejected    *prometheus.CounterVec
	retries     *prometheus.CounterVec
	denied      *prometheus.CounterVec
	shed        *prometheus.CounterVec
	held        *prometheus.CounterVec
	grpcErrors  *prometheus.CounterVec
	refused     *prometheus.CounterVec
	// certificates counts rejected certificates of backends. Its label is the address and not the cluster, because
	// health checks reject certificates too, and several clusters can share a health check.
	certificates *prometheus.CounterVec
	panicking    *prometheus.GaugeVec
	// series has the *clusterSeries of each label.
	series sync.Map
}

var (
	attemptsDesc = prometheus.NewDesc("grapevine_upstream_attempts_total", "Attempts to send a request to a destination, including retries.", []string{"cluster"}, nil)
	failuresDesc = prometheus.NewDesc("grapevine_upstream_failures_total", "Attempts that failed before the response's head, by the phase that failed.", []string{"cluster", "phase"}, nil)
	inFlightDesc = prometheus.NewDesc("grapevine_upstream_in_flight", "Responses being received from destinations.", []string{"cluster"}, nil)
)

func newMetrics(labels *metric.Labels) *metrics {
	return &metrics{
		labels:       labels,
		panicking:    metric.Gauge("grapevine_cluster_panic", "1 while all destinations are used because too few are healthy, else 0. A cluster has this metric after the first time.", "cluster"),
		state:        metric.Gauge("grapevine_breaker_state", "State of a cluster's circuit breaker: 0 closed, 1 half-open, 2 open. An open breaker becomes half-open with the first request after its pause.", "cluster"),
		transitions:  metric.Counter("grapevine_breaker_transitions_total", "State changes of a cluster's circuit breaker, by new state.", "cluster", "to"),
		rejected:     metric.Counter("grapevine_breaker_rejected_total", "Requests refused with 503 by the circuit breaker.", "cluster"),
		retries:      metric.Counter("grapevine_upstream_retries_total", "Retries by a route's retry policy, by the failure that caused them: connect, reset, timeout or status.", "cluster", "reason"),
		denied:       metric.Counter("grapevine_upstream_retries_denied_total", "Retries not made because the cluster's retry budget was used up, or because the default retry pauses after retries that failed.", "cluster"),
		shed:         metric.Counter("grapevine_upstream_shed_total", "Requests refused with 503 because the cluster had reached maxConcurrent, maxLongLived or its adaptive limit, or each of its destinations maxConnections.", "cluster"),
		held:         metric.Counter("grapevine_upstream_held_total", "Requests that waited because no destination could be reached, see hold of routes.", "cluster"),
		refused:      metric.Counter("grapevine_upstream_refused_responses_total", "Invalid responses from destinations, by reason. They are not forwarded.", "cluster", "reason"),
		grpcErrors:   metric.Counter("grapevine_upstream_grpc_errors_total", "gRPC calls that a backend has ended with another status than OK, by the name of that status.", "cluster", "status"),
		certificates: metric.Counter("grapevine_upstream_rejected_certificates_total", "Certificates of destinations that were not accepted, by reason.", "destination", "reason"),
	}
}

// Collector returns the metrics of the clusters and their destinations.
func (r *Registry) Collector() prometheus.Collector {
	m := r.metrics
	return metric.List{
		metric.Computed{Descs: []*prometheus.Desc{attemptsDesc, failuresDesc, inFlightDesc}, Send: m.collectSeries},
		m.panicking, m.state, m.transitions, m.rejected, m.retries, m.denied, m.shed, m.held, m.refused, m.grpcErrors, m.certificates,
		metric.Computed{Descs: []*prometheus.Desc{destinationHealthy, destinationEjections, healthChecks}, Send: r.collectHealth},
		metric.Computed{Descs: []*prometheus.Desc{adaptiveLimit}, Send: r.collectLimits},
		r.Queues,
	}
}

// WithoutLabel returns how many clusters are counted as metric.Other.
func (r *Registry) WithoutLabel() int { return r.metrics.labels.Without() }

type clusterMetrics struct {
	id      string
	metrics *metrics
	label   metric.Label
	series  metric.Series[clusterSeries]
	kept    atomic.Pointer[clusterSeries] // series, also after drop: the gauge of metric.Other outlives the cluster
	events  metric.Events
}

// clusterSeries counts the attempts of a cluster. Prometheus's own counters would take thirty times the memory.
type clusterSeries struct {
	shards   percpu.Shards[attemptCounters]
	failures [exchange.Phases]atomic.Uint64
}

type attemptCounters struct {
	inFlight atomic.Int64 // negative if more responses have ended on this processor than have begun there
	attempts atomic.Uint64
}

func (m *metrics) collectSeries(ch chan<- prometheus.Metric) {
	var phases [exchange.Phases]metric.Pair
	for i := range phases {
		phases[i] = metric.NewPair("phase", exchange.Phase(i).String())
	}
	for key, value := range m.series.Range {
		label, s := key.(string), value.(*clusterSeries)
		inFlight, attempts := int64(0), uint64(0)
		for c := range s.shards.All {
			inFlight, attempts = inFlight+c.inFlight.Load(), attempts+c.attempts.Load()
		}
		ch <- prometheus.MustNewConstMetric(inFlightDesc, prometheus.GaugeValue, float64(max(inFlight, 0)), label)
		own := metric.NewPair("cluster", label)
		ch <- metric.Count(attemptsDesc, attempts, own)
		for i, phase := range phases {
			ch <- metric.Count(failuresDesc, s.failures[i].Load(), own, phase)
		}
	}
}

func (m *metrics) cluster(id string) *clusterMetrics { return &clusterMetrics{id: id, metrics: m} }

func (c *clusterMetrics) attempted() {
	if s := c.series.Get(c.bind); s != nil {
		s.shards.Local().attempts.Add(1)
	}
}

func (c *clusterMetrics) failed(phase exchange.Phase) {
	if s := c.series.Get(c.bind); s != nil {
		s.failures[phase].Add(1)
	}
}

func (c *clusterMetrics) answered() {
	c.series.Get(c.bind)
	if s := c.kept.Load(); s != nil {
		s.shards.Local().inFlight.Add(1)
	}
}

// Finished counts the end of an exchange that the cluster answered.
func (c *clusterMetrics) Finished(x *exchange.Exchange, _ error) {
	if why := failure.Refusal(x.BodyErr); why != nil {
		c.refused(why.Reason())
	}
	if status := x.Response.GRPCStatus; status.IsError() {
		c.events.Do(func() { c.metrics.grpcErrors.WithLabelValues(c.name(), status.String()).Inc() })
	}
	if s := c.kept.Load(); s != nil {
		s.shards.Local().inFlight.Add(-1)
	}
}

// name returns the value of the label cluster. States always have the id, because their sum means nothing.
func (c *clusterMetrics) name() string { return c.label.Value(c.metrics.labels, c.id) }

func (c *clusterMetrics) bind() *clusterSeries {
	bound, _ := c.metrics.series.LoadOrStore(c.name(), new(clusterSeries))
	s := bound.(*clusterSeries)
	c.kept.Store(s)
	return s
}

func (c *clusterMetrics) drop() {
	defer c.label.Release(c.metrics.labels)
	c.metrics.panicking.DeleteLabelValues(c.id)
	c.dropEvents()
	if c.series.Drop() {
		c.metrics.series.Delete(c.id)
	}
}

// Each of the following metrics of a cluster is created by its first event, because most clusters never have one.

func (c *clusterMetrics) breaker(change breaker.Change) {
	c.events.Do(func() {
		m := c.metrics
		m.state.WithLabelValues(c.id).Set(float64(change.To))
		if change.From != change.To {
			m.transitions.WithLabelValues(c.name(), change.To.String()).Inc()
		}
	})
}

func (c *clusterMetrics) breakerGone() {
	c.events.Do(func() { c.metrics.state.DeleteLabelValues(c.id) })
}

func (c *clusterMetrics) rejected() {
	c.events.Do(func() { c.metrics.rejected.WithLabelValues(c.name()).Inc() })
}

func (c *clusterMetrics) retried(reason string) {
	c.events.Do(func() { c.metrics.retries.WithLabelValues(c.name(), reason).Inc() })
}

func (c *clusterMetrics) deniedRetry() {
	c.events.Do(func() { c.metrics.denied.WithLabelValues(c.name()).Inc() })
}

func (c *clusterMetrics) shed() {
	c.events.Do(func() { c.metrics.shed.WithLabelValues(c.name()).Inc() })
}

func (c *clusterMetrics) held() {
	c.events.Do(func() { c.metrics.held.WithLabelValues(c.name()).Inc() })
}

func (c *clusterMetrics) refused(reason string) {
	c.events.Do(func() { c.metrics.refused.WithLabelValues(c.name(), reason).Inc() })
}

func (c *clusterMetrics) dropEvents() {
	c.events.Drop(func() {
		m, of := c.metrics, prometheus.Labels{"cluster": c.id}
		m.state.DeletePartialMatch(of)
		for _, counter := range []*prometheus.CounterVec{m.transitions, m.rejected, m.retries, m.denied, m.shed, m.held, m.refused, m.grpcErrors} {
			counter.DeletePartialMatch(of)
		}
	})
}
