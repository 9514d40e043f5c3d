package gateway

import (
	"github.com/prometheus/client_golang/prometheus"

	"grapevine/gateway/accesslog"
	"grapevine/gateway/exchange"
	"grapevine/gateway/internal/metric"
	"grapevine/gateway/spec"
)

func (g *Gateway) accessLogFeature() feature {
	log := g.options.AccessLog
	return feature{
		begin: func(c *compiler) {
			var defaults []string
			if c.plan.Settings.Tenancy != nil {
				defaults = []string{"tenant"}
			}
			if c.plan.Settings.Listeners != nil {
				defaults = append(defaults, "listener")
			}
			if policy := accesslog.NewPolicyWith(c.plan.Settings.Logging.Access, defaults...); log != nil && policy != nil {
				c.access = &access{log, policy}
			}
		},
		metrics: metric.List{prometheus.NewCounterFunc(prometheus.CounterOpts{
			Name: "grapevine_access_log_dropped_total", Help: "Access log lines that were dropped because the output was too slow.",
		}, func() float64 { return float64(log.Dropped()) })},
	}
}

// Logging returns the section gateway/config/logging.
func (t *Table) Logging() spec.Logging { return t.plan.Settings.Logging }

type access struct {
	logger *accesslog.Logger
	policy *accesslog.Policy
}

func (a *access) Finished(x *exchange.Exchange, err error) { a.logger.Log(a.policy, x, err) }

// logAccess logs the exchange when it ends.
func (t *Table) logAccess(x *exchange.Exchange) {
	t.gateway.observe(x)
	if t.access != nil {
		x.OnFinish(t.access)
	}
}
