package gateway

import (
	"github.com/prometheus/client_golang/prometheus"

	"grapevine/gateway/exchange"
	"grapevine/gateway/spec"
	"grapevine/gateway/steps/compression"
	"grapevine/gateway/telemetry/metric"
)

func (g *Gateway) compressionFeature() feature {
	m := newCompressionMetrics()
	g.metrics.compression = m
	return feature{
		begin:   func(c *compiler) { c.compression = compression.NewPolicy(nil, c.plan.Settings.Compression) },
		metrics: metric.List{m.input, m.output},
	}
}

// compressionOf returns the compression policy of a route. All routes without their own compression settings
// share one policy.
func (c *compiler) compressionOf(s *spec.Route) *compression.Policy {
	if s.Compression == nil {
		return c.compression
	}
	return compression.NewPolicy(s.Compression, c.plan.Settings.Compression)
}

// compressionMetrics count the bytes of compressed responses, before and after compression.
type compressionMetrics struct{ input, output *prometheus.CounterVec }

func newCompressionMetrics() *compressionMetrics {
	return &compressionMetrics{
		metric.Counter("grapevine_compression_input_bytes_total", "Size of the compressed responses before their compression. A route has this metric after the first one.", "route"),
		metric.Counter("grapevine_compression_output_bytes_total", "Bytes that were sent for these responses.", "route"),
	}
}

type compressionSeries struct{ input, output prometheus.Counter }

func (r *routeMetrics) bindCompression() *compressionSeries {
	c := r.metrics.compression
	return &compressionSeries{c.input.WithLabelValues(r.name()), c.output.WithLabelValues(r.name())}
}

func (r *routeMetrics) countCompression(x *exchange.Exchange) {
	if x.Uncompressed == 0 {
		return
	}
	if s := r.compressed.Get(r.bindCompression); s != nil {
		s.input.Add(float64(x.Uncompressed))
		s.output.Add(float64(x.BytesOut))
	}
}

func (r *routeMetrics) dropCompression() {
	if r.compressed.Drop() {
		r.metrics.compression.input.DeleteLabelValues(r.id)
		r.metrics.compression.output.DeleteLabelValues(r.id)
	}
}
