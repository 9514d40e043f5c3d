package gateway

import (
	"context"
	"net/netip"
	"slices"

	"github.com/prometheus/client_golang/prometheus"

	"grapevine/gateway/errcode"
	"grapevine/gateway/errcode/failure"
	"grapevine/gateway/exchange"
	"grapevine/gateway/limit"
	"grapevine/gateway/limit/rate"
	"grapevine/gateway/limit/usage"
	"grapevine/gateway/spec"
	"grapevine/gateway/telemetry/metric"
)

// This file builds the steps that limit requests. There are three kinds of limits:
//
//   - Edge limits apply to all routes of a node together. gateway/config/edge sets them, and a listener can replace them.
//   - A route's limits bound its concurrent requests and long-lived connections.
//   - Rate limits and quotas are named policies. A route refers to them, or a consumer has one as its plan.

// limitState is what the limits keep across tables: the state of the rate limits, the connections that count against
// gateway/config/edge, and the metrics.
type limitState struct {
	rates        *rate.Policies
	connections  rate.Connections
	limitMetrics limitMetrics
}

// limitMetrics counts the requests that limits refuse or ignore. To shed a request is to refuse it with 503 because of overload.
// limitMetrics implements rate.Counter.
type limitMetrics struct{ routeShed, edgeShed, limited, unattributed *prometheus.CounterVec }

func (g *Gateway) limitsFeature() feature {
	m := &g.limitMetrics
	m.routeShed = metric.Counter("grapevine_route_shed_total", "Requests refused with 503 because the route had reached limits.maxConcurrent, limits.maxConcurrentPerClient or limits.maxLongLived.", "route")
	m.edgeShed = metric.Counter("grapevine_edge_shed_total", "Requests refused with 503 by gateway/config/edge, by reason: requests (too many at the same time), memory, bytes (in flight), or long-lived (connections).", "reason")
	m.limited = metric.Counter("grapevine_rate_limited_total", "Requests refused by a rate limit, by its name in gateway/policies, or edge for gateway/config/edge.", "policy")
	m.unattributed = metric.Counter("grapevine_rate_unattributed_total", "Requests that a rate limit ignored because their caller is unknown, by the limit's name.", "policy")
	g.rates = rate.NewPolicies(m, g.options.Peers)
	return feature{
		route: func(c *compiler, r, before *route) {
			r.rates = c.newRateSteps(r.planned)
			if before != nil {
				r.inside, r.perClient = before.inside, before.perClient
			}
			if r.inside == nil && r.planned.Spec.Limits != nil {
				r.inside = new(limit.Gates)
			}
			if s := r.planned.Spec.Limits; r.perClient == nil && s != nil && s.MaxConcurrentPerClient > 0 {
				r.perClient = new(rate.Connections)
			}
		},
		finish:       (*compiler).useEdge,
		run:          func(ctx context.Context) { g.rates.Run(ctx, g.source.View, g.source.Changed) },
		metrics:      metric.List{m.edgeShed, m.limited, m.unattributed},
		routeMetrics: []*prometheus.CounterVec{m.routeShed},
	}
}

// useEdge gives the new table the limits of gateway/config/edge. It also drops the state of the policies and of the listeners' limits
// that are no longer configured.
func (c *compiler) useEdge() {
	g, p := c.gateway, c.plan
	g.rates.Keep(func(name string) bool { return p.Policy(spec.Name(name)) != nil })
	g.rates.KeepEdges(func(name string) bool {
		l := p.Settings.Listeners[spec.ListenerName(name)].Spec
		return name == "" || l != nil && l.Edge != nil
	})
	c.edge = c.newEdge("", &p.Settings.Edge, &g.connections, c.previous.edge)
}

// newEdge builds the edge limits s of a listener, or of gateway/config/edge if listener is "". open counts the connections. The result
// continues the counts of before, the previous version of these limits, which may be nil.
func (c *compiler) newEdge(listener spec.ListenerName, s *spec.Edge, open *rate.Connections, before *rate.Edge) *rate.Edge {
	var further exchange.Step
	if policy := c.plan.Policy(s.Rate); policy != nil {
		further = c.gateway.rates.Step(s.Rate, policy)
	}
	return c.gateway.rates.NewEdge(string(listener), s, further, open, before, &c.gateway.limitMetrics)
}

// Usage returns the counts of the rate limits for callers with scope=cluster. The agent shares them with other nodes.
func (g *Gateway) Usage() *usage.Set { return g.rates.Usage() }

// limits returns the step for a route's limits on concurrent requests and the like, or the zero Step if the route has no limits. Rate
// limits and the limit for each client have separate steps.
func (c *compiler) limits(r *route, s *spec.Route) exchange.Step {
	if s.Limits == nil {
		return exchange.Step{}
	}
	counts, shed := c.gateway.metrics.of(r), c.gateway.limitMetrics.routeShed
	return limit.New(s.Limits, r.inside, func() { counts.count(shed) })
}

// clientLimit returns the step for limits.maxConcurrentPerClient.
func (c *compiler) clientLimit(r *route, s *spec.Route) exchange.Step {
	if s.Limits == nil || s.Limits.MaxConcurrentPerClient == 0 {
		return exchange.Step{}
	}
	counts, shed := c.gateway.metrics.of(r), c.gateway.limitMetrics.routeShed
	return exceptFor(s.UnlimitedClients, r.perClient.Step(s.Limits.MaxConcurrentPerClient, func() { counts.count(shed) }))
}

// rateLimits returns the steps for a route's rate limits: limits.rate, limits.secondRate, inherited quotas and the caller's plan. These
// run at two places in the route's steps. If identified is false, it returns the limits that run before the caller is authenticated. If
// it is true, it returns the limits that need the caller's identity.
//
// A consumer's plan replaces the route's limits with "by: caller", except those with keepWithPlan.
func (c *compiler) rateLimits(r *route, s *spec.Route, identified bool) (steps exchange.Steps) {
	names := c.inheritedQuotas(r)
	if s.Limits != nil {
		names = slices.DeleteFunc(names, func(inherited spec.Name) bool { // a request counts only once
			policy := c.plan.Policy(inherited)
			return policy == c.plan.Policy(s.Limits.Rate) || policy == c.plan.Policy(s.Limits.SecondRate)
		})
		names = append(names, s.Limits.Rate, s.Limits.SecondRate)
	}
	var replaceable, besidePlan exchange.Steps
	hasPlans := identified && c.mayHavePlan(r, s)
	for _, name := range names {
		switch policy := c.plan.Policy(name); {
		case policy == nil || rate.AfterIdentity(policy) != identified: // without a valid policy, nothing is limited
		case hasPlans && policy.By == "caller" && !policy.KeepWithPlan:
			replaceable = append(replaceable, c.rateStep(r, name, policy))
		case hasPlans && policy.By == "caller":
			besidePlan = append(besidePlan, exceptFor(s.UnlimitedClients, c.rateStep(r, name, policy)))
		default:
			step := rate.WithCredentialsOf(s, c.rateStep(r, name, policy))
			steps = append(steps, exceptFor(s.UnlimitedClients, step))
		}
	}
	if hasPlans { // in this order, a caller beyond one limit uses up no wider limit, such as the limit of its tenant
		plans := c.gateway.rates.ForCallers(replaceable)
		steps = slices.Concat(besidePlan, exchange.Steps{exceptFor(s.UnlimitedClients, plans)}, steps)
	}
	if r.metered != nil && !identified && len(names) > 0 {
		steps = slices.Insert(steps, 0, rate.CountAs(r.metered.id))
	}
	return steps
}

// exceptFor returns a copy of step that skips the step's check for requests from the address ranges in clients.
func exceptFor(clients []spec.CIDR, step exchange.Step) exchange.Step {
	if len(clients) == 0 {
		return step
	}
	ranges, check := make([]netip.Prefix, len(clients)), step.Request
	for i, each := range clients {
		ranges[i] = each.Prefix()
	}
	step.Request = func(x *exchange.Exchange) bool {
		return slices.ContainsFunc(ranges, func(p netip.Prefix) bool { return p.Contains(x.Request.Client) }) || check(x)
	}
	return step
}

// Limited counts a request that a rate limit refused.
func (m *limitMetrics) Limited(policy string) { m.limited.WithLabelValues(policy).Inc() }

// Unattributed counts a request that a rate limit ignored because its caller is unknown.
func (m *limitMetrics) Unattributed(policy string) {
	m.unattributed.WithLabelValues(policy).Inc()
}

// Forget removes the metrics of a rate limit.
func (m *limitMetrics) Forget(policy string) {
	m.limited.DeleteLabelValues(policy)
	m.unattributed.DeleteLabelValues(policy)
}

// Shed counts a request that was refused because the node is overloaded.
func (m *limitMetrics) Shed(reason string) { m.edgeShed.WithLabelValues(reason).Inc() }

// inflightFeature returns the hook and the metric for maxInflightBytes, the limit on the bytes that requests in progress hold in memory.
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

// inflightSetting names the setting in the explanation of a request that admitBytes refuses.
const inflightSetting = "maxInflightBytes in " + edgeKey

// admitBytes refuses a request and returns false if the gateway has reached maxInflightBytes. Otherwise it returns true, and the
// request's bytes count against that limit, if there is one.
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
