package agent

import (
	"log/slog"
	"net/http"
	"runtime"
	"strconv"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"grapevine/agent/service"
	"grapevine/kv"
)

// metrics are the agent's own metrics, in addition to the metrics of the gateway, the process and the Go runtime.
type metrics struct {
	registry *prometheus.Registry
	requests *prometheus.CounterVec
	reloads  *prometheus.CounterVec
}

func newMetrics(version, build string, view func() kv.View) *metrics {
	m := &metrics{
		registry: prometheus.NewRegistry(),
		requests: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "grapevine_api_requests_total", Help: "API requests answered, by operation (empty if the path is unknown) and status.",
		}, []string{"operation", "status"}),
		reloads: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "grapevine_reloads_total", Help: "Reloads of the static file, by outcome: done or refused.",
		}, []string{"outcome"}),
	}
	for _, outcome := range []string{reloadDone, reloadRefused} {
		m.reloads.WithLabelValues(outcome)
	}
	m.registry.MustRegister(
		collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}),
		m.requests, m.reloads, buildInfo(version, build),
		service.Gauge("grapevine_kv_revision",
			"Revision of the store, within its epoch.",
			func() float64 { return float64(view().Rev().Rev) }),
		service.Gauge("grapevine_kv_keys",
			"Keys in the store.",
			func() float64 { return float64(view().Len()) }),
		service.Gauge("grapevine_kv_size_bytes",
			"Size of the store in memory: keys and values, and 256 bytes for each key.",
			func() float64 { return float64(view().Size()) }),
	)
	return m
}

func buildInfo(version, build string) prometheus.Collector {
	info := prometheus.NewGauge(prometheus.GaugeOpts{
		Name: "grapevine_build_info", Help: "Always 1; the labels name the version, the build and the Go version.",
		ConstLabels: prometheus.Labels{"version": version, "build": build, "go": runtime.Version()},
	})
	info.Set(1)
	return info
}

func (m *metrics) observe(operation string, status int) {
	m.requests.WithLabelValues(operation, strconv.Itoa(status)).Inc()
}

// handler serves the registry. If a metric can't be collected, the others are still served.
func (m *metrics) handler(logger *slog.Logger) http.Handler {
	return promhttp.HandlerFor(m.registry, promhttp.HandlerOpts{
		ErrorHandling: promhttp.ContinueOnError,
		ErrorLog:      slog.NewLogLogger(logger.Handler(), slog.LevelWarn),
	})
}
