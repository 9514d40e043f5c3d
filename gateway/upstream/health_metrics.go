package upstream

import (
	"github.com/prometheus/client_golang/prometheus"

	"grapevine/gateway/upstream/health"
)

// Health metrics are computed at each scrape from the monitor, so they disappear with the address. A destination
// that was not checked and has never failed has none.
var (
	destinationHealthy = prometheus.NewDesc("grapevine_destination_healthy",
		"1 if a destination is healthy, 0 if it is unhealthy, is ejected, accepts no connections or fails all requests. A destination has this metric if it is checked or has been in one of these states.", []string{"cluster", "destination"}, nil)
	destinationEjections = prometheus.NewDesc("grapevine_destination_ejections_total",
		"Number of times a destination was ejected because requests failed.", []string{"cluster", "destination"}, nil)
	healthChecks = prometheus.NewDesc("grapevine_health_checks_total",
		"Health checks of an address, by result (good or bad). Clusters with the same check share its results.", []string{"destination", "result"}, nil)
)

func (r *Registry) collectHealth(ch chan<- prometheus.Metric) {
	m := r.Health
	m.Each(func(member *health.Member) {
		r, healthy := member.Report(), 0.0
		if r.State.Usable() {
			healthy = 1
		}
		ch <- prometheus.MustNewConstMetric(destinationHealthy, prometheus.GaugeValue, healthy, r.Cluster, r.Address)
		ch <- prometheus.MustNewConstMetric(destinationEjections, prometheus.CounterValue, float64(r.Ejections), r.Cluster, r.Address)
	})
	m.Checks(func(address string, good, bad uint64) {
		ch <- prometheus.MustNewConstMetric(healthChecks, prometheus.CounterValue, float64(good), address, "good")
		ch <- prometheus.MustNewConstMetric(healthChecks, prometheus.CounterValue, float64(bad), address, "bad")
	})
}

// panics records whether all destinations of the cluster are used because too few are healthy.
func (c *clusterMetrics) panics(on bool) {
	value := 0.0
	if on {
		value = 1
	}
	c.metrics.panicking.WithLabelValues(c.id).Set(value)
}
