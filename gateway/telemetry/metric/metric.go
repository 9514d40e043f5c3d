// Package metric has what the gateway's metrics of routes and clusters have in common.
package metric

import (
	"sync"
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"
)

// Counter returns a counter with labels.
func Counter(name, help string, labels ...string) *prometheus.CounterVec {
	return prometheus.NewCounterVec(prometheus.CounterOpts{Name: name, Help: help}, labels)
}

// Gauge returns a gauge with labels.
func Gauge(name, help string, labels ...string) *prometheus.GaugeVec {
	return prometheus.NewGaugeVec(prometheus.GaugeOpts{Name: name, Help: help}, labels)
}

// Series are the metrics of one route or cluster. They are created by its first request, since most of 100,000
// routes never get one. Requests that end after their route is gone are not counted.
type Series[T any] struct {
	bound atomic.Pointer[T]

	// mu guards dropped, and the creation of bound.
	mu      sync.Mutex
	dropped bool
}

// Get returns the series. The first call creates them with bind. After Drop, it returns nil.
func (s *Series[T]) Get(bind func() *T) *T {
	if bound := s.bound.Load(); bound != nil {
		return bound
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if bound := s.bound.Load(); bound != nil || s.dropped {
		return bound
	}
	bound := bind()
	s.bound.Store(bound)
	return bound
}

// Drop releases the series, and reports whether there were any.
func (s *Series[T]) Drop() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.dropped = true
	return s.bound.Swap(nil) != nil
}

// Events counts rare events in metrics that the first event creates.
type Events struct {
	// mu guards the fields below.
	mu                sync.Mutex
	happened, dropped bool
}

// Do counts an event, unless the metrics were dropped.
func (e *Events) Do(count func()) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if !e.dropped {
		e.happened = true
		count()
	}
}

// Drop removes the metrics, if any.
func (e *Events) Drop(end func()) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.dropped = true; e.happened {
		end()
	}
}

// Bound returns the series, or nil if there are none.
func (s *Series[T]) Bound() *T { return s.bound.Load() }

// Computed is a collector of metrics that are computed at each scrape.
type Computed struct {
	Descs []*prometheus.Desc
	Send  func(chan<- prometheus.Metric)
}

// Describe implements prometheus.Collector.
func (c Computed) Describe(ch chan<- *prometheus.Desc) {
	for _, d := range c.Descs {
		ch <- d
	}
}

// Collect implements prometheus.Collector.
func (c Computed) Collect(ch chan<- prometheus.Metric) { c.Send(ch) }

// List combines collectors.
type List []prometheus.Collector

// Describe implements prometheus.Collector.
func (l List) Describe(ch chan<- *prometheus.Desc) {
	for _, c := range l {
		c.Describe(ch)
	}
}

// Collect implements prometheus.Collector.
func (l List) Collect(ch chan<- prometheus.Metric) {
	for _, c := range l {
		c.Collect(ch)
	}
}
