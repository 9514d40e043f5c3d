package gateway

import (
	"github.com/prometheus/client_golang/prometheus"

	"grapevine/gateway/exchange"
	"grapevine/gateway/limit"
	"grapevine/gateway/spec"
	"grapevine/gateway/steps/inject"
	"grapevine/gateway/telemetry/metric"
)

type injectionState struct {
	delayed  limit.Gate
	injected *prometheus.CounterVec
}

func (g *Gateway) injectionFeature() feature {
	g.injected = metric.Counter("grapevine_faults_injected_total", "Faults injected into requests, by kind: delay, status, or skipped (not delayed, because too many requests were waiting).", "route", "kind")
	return feature{
		routeMetrics: []*prometheus.CounterVec{g.injected},
	}
}

// injection returns the step for the route's fault if it belongs to this place in the list. It follows the last access
// check, which is earlier in a route that responds itself.
func (c *compiler) injection(r *route, s *spec.Route, forwarded bool) exchange.Step {
	if s.Fault == nil || r.planned.RespondsItself() == forwarded {
		return exchange.Step{}
	}
	g, counts := c.gateway, c.gateway.metrics.of(r)
	return inject.New(s.Fault, &g.delayed, func(kind string) { counts.count(g.injected, kind) }, g.options.Now)
}
