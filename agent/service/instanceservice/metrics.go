package instanceservice

import (
	"encoding/json"
	"log/slog"
	"sync"

	"github.com/prometheus/client_golang/prometheus"

	"grapevine/gateway/plan"
	"grapevine/gateway/telemetry/metric"
	"grapevine/internal/base/xslices"
)

var instancesDesc = prometheus.NewDesc("grapevine_service_instances",
	"Announced instances of a service in the whole cluster, by the state that `agent instances list` shows. The state healthy is also exported if it is 0.",
	[]string{"service", "state"}, nil)

// Collector returns the metric of the instances by service. Up to limit services have series of their own; 0 means the default.
func (h *Handler) Collector(limit int, logger *slog.Logger) prometheus.Collector {
	return &collector{handler: h, byService: map[string]*metric.Label{}, labels: metric.NewLabels(limit, func(limit int) {
		logger.Warn("metrics count further services under one label", "label", metric.Other, "limit", limit, "setting", "--max-metric-ids")
	})}
}

// collector counts the instances during a scrape. A service keeps its label while it is known, so that a new one can't end its series.
type collector struct {
	handler *Handler
	labels  *metric.Labels

	mu        sync.Mutex // guards byService
	byService map[string]*metric.Label
}

// Describe implements prometheus.Collector.
func (*collector) Describe(ch chan<- *prometheus.Desc) { ch <- instancesDesc }

// Collect implements prometheus.Collector.
func (c *collector) Collect(ch chan<- prometheus.Metric) {
	c.mu.Lock()
	defer c.mu.Unlock()
	services := c.handler.statesByService()
	for id, label := range c.byService {
		if _, known := services[id]; !known {
			label.Release(c.labels)
			delete(c.byService, id)
		}
	}
	type series struct{ service, state string }
	counts := map[series]int{}
	for id, states := range xslices.ByKey(services) {
		if c.byService[id] == nil {
			c.byService[id] = new(metric.Label)
		}
		service := c.byService[id].Value(c.labels, id)
		counts[series{service, "healthy"}] += 0 // an alert on too few instances must not end with the last one
		for _, state := range states {
			counts[series{service, state}]++
		}
	}
	for s, n := range counts {
		ch <- prometheus.MustNewConstMetric(instancesDesc, prometheus.GaugeValue, float64(n), s.service, s.state)
	}
}

// statesByService returns the states of each service's instances. A gateway also knows services whose instances are gone.
func (h *Handler) statesByService() map[string][]string {
	services := map[string][]string{}
	if h.Gateway != nil && h.Gateway.Table() != nil {
		for _, s := range h.Gateway.Table().Services() {
			services[s.ID] = nil
		}
	}
	for entry := range h.Store.View().Under(plan.InstancePrefix) {
		// Each node does this for all instances in each scrape, so it reads only these fields, and doesn't validate the value.
		var value struct {
			Status            string
			Unready, Starting bool
		}
		if json.Unmarshal(entry.Value, &value) == nil && !value.Starting {
			id := plan.IDOf(plan.ServiceKey(entry.Key))
			services[id] = append(services[id], stateOf(entry.Own, value.Status, value.Unready))
		}
	}
	return services
}
