package gateway

import (
	"github.com/prometheus/client_golang/prometheus"

	"grapevine/gateway/exchange"
	"grapevine/gateway/internal/errcode"
	"grapevine/gateway/internal/failure"
	"grapevine/gateway/internal/metric"
)

func (g *Gateway) inflightFeature() feature {
	return feature{
		install: func(t *Table) {
			limit := int64(t.plan.Settings.Edge.MaxInflightBytes)
			if enabled := t.plan.Settings.Edge.Enabled; enabled != nil && !*enabled {
				limit = 0
			}
			g.budget.SetLimit(limit)
		},
		metrics: metric.List{prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "grapevine_inflight_bytes", Help: "Bytes in memory that count against maxInflightBytes of gateway/config/edge; 0 without that limit.",
		}, func() float64 { return float64(g.budget.Used()) })},
	}
}

const inflightSetting = "maxInflightBytes in " + edgeKey

// admitBytes responds to a request and returns false if the gateway has reached maxInflightBytes.
func (g *Gateway) admitBytes(x *exchange.Exchange) bool {
	if !g.budget.On() {
		return true
	}
	if !g.budget.Full() {
		g.budget.Attach(x)
		return true
	}
	if x.DryRun == nil {
		g.limitMetrics.Shed("bytes")
	}
	x.DryRun.GovernedBy(inflightSetting)
	failure.Unavailable(x, errcode.Overloaded, "The gateway has reached its limit of bytes in flight.")
	return false
}
