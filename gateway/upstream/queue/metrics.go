package queue

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

var (
	waitingDesc = prometheus.NewDesc("grapevine_queue_waiting", "Requests of this node that wait in the queue of a cluster.", []string{"cluster"}, nil)
	aloneDesc   = prometheus.NewDesc("grapevine_queue_alone",
		"1 while no owner serves a queue with scope cluster, so that this node uses its share of the limits, else 0.", []string{"cluster"}, nil)
	messagesDesc = prometheus.NewDesc("grapevine_queue_messages_total", "Messages that this node has sent for queues with scope cluster. Only a node that has sent one has this metric.", nil, nil)
)

type metrics struct {
	waits    *prometheus.HistogramVec
	rejected *prometheus.CounterVec
}

func newMetrics() *metrics {
	return &metrics{
		waits: prometheus.NewHistogramVec(prometheus.HistogramOpts{
			Name: "grapevine_queue_wait_seconds", Help: "Time that finished requests have waited for their slots, also if these were free.",
			Buckets: []float64{.001, .01, .05, .1, .25, .5, 1, 2.5, 5, 10, 30, 60},
		}, []string{"cluster"}),
		rejected: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "grapevine_queue_rejected_total", Help: "Requests that left a queue without a slot, by reason: full, timeout or canceled.",
		}, []string{"cluster", "reason"}),
	}
}

// series are the metrics of one queue. The queue's mu guards them.
type series struct {
	all   *metrics // nil after drop
	label string
}

func (s *series) observe(waited time.Duration) {
	if s.all != nil {
		s.all.waits.WithLabelValues(s.label).Observe(waited.Seconds())
	}
}

func (s *series) reject(cause error) {
	reason := "canceled"
	switch cause {
	case ErrFull:
		reason = "full"
	case ErrTimeout:
		reason = "timeout"
	}
	if s.all != nil {
		s.all.rejected.WithLabelValues(s.label, reason).Inc()
	}
}

// drop deletes the series with the cluster's own label. A label that it shares with other clusters stays.
func (s *series) drop(cluster string) {
	if s.all != nil {
		s.all.waits.DeleteLabelValues(cluster)
		s.all.rejected.DeletePartialMatch(prometheus.Labels{"cluster": cluster})
		s.all = nil
	}
}

// Describe implements prometheus.Collector.
func (s *Set) Describe(ch chan<- *prometheus.Desc) {
	ch <- waitingDesc
	ch <- aloneDesc
	ch <- messagesDesc
	s.metrics.waits.Describe(ch)
	s.metrics.rejected.Describe(ch)
}

// Collect implements prometheus.Collector.
func (s *Set) Collect(ch chan<- prometheus.Metric) {
	for cluster, status := range s.Statuses() {
		alone := 0.0
		if status.Alone {
			alone = 1
		}
		ch <- prometheus.MustNewConstMetric(waitingDesc, prometheus.GaugeValue, float64(status.Waiting), cluster)
		ch <- prometheus.MustNewConstMetric(aloneDesc, prometheus.GaugeValue, alone, cluster)
	}
	if sent := s.Messages(); sent > 0 {
		ch <- prometheus.MustNewConstMetric(messagesDesc, prometheus.CounterValue, float64(sent))
	}
	s.metrics.waits.Collect(ch)
	s.metrics.rejected.Collect(ch)
}

// Messages returns how many messages the node has sent, also to itself.
func (s *Set) Messages() uint64 { return s.sent.Load() }
