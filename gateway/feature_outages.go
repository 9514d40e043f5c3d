package gateway

import (
	"grapevine/gateway/exchange"
	"grapevine/gateway/internal/errcode"
	"grapevine/internal/feature/outage"
)

// countResult counts what the client of a finished exchange has got. s is nil if the route has been removed.
func (r *routeMetrics) countResult(s *routeSeries, x *exchange.Exchange, err error) {
	result := outage.Served
	switch {
	case x.Reason == errcode.Maintenance.Name:
		result = outage.Maintenance
	case x.Response.Status >= 400 || x.Outcome(err) != exchange.OutcomeServed:
		result = outage.Failure(x.Response.Status, x.EndReason(err))
	case r.id == "" || x.Request.Method == "OPTIONS":
		return // a redirect to HTTPS or a preflight would hide that the next request fails
	}
	r.metrics.hosts.Add(x.AskedHost, result, x.Reason == errcode.NoRoute.Name)
	if s != nil {
		s.shards.Local().results.Add(result)
	}
}

func (m *metrics) countFailedHandshake(host, reason string, silent bool) {
	m.hosts.Add([]byte(host), outage.Failure(0, outage.Handshake+" ("+reason+")"), silent)
}

// TakeResults returns what clients have got since the last call, and sets the hosts that are counted. It is for the agent's
// search for outages. Calls must not overlap.
func (g *Gateway) TakeResults(hosts []string) outage.Tally {
	tally := g.metrics.hosts.Take(hosts)
	t := g.Table()
	for _, rule := range g.metrics.usedRules {
		r := routeOf(rule)
		if live := t.routes.Get(r.planned.Key); live != r {
			g.metrics.former.Remember(*rule, live == nil)
		}
	}
	g.metrics.usedRules = nil
	for _, r := range t.routes.Under("") {
		m := r.metrics.Load()
		if m == nil {
			continue
		}
		if s := m.series.Bound(); s != nil {
			g.metrics.usedRules = append(g.metrics.usedRules, r.rules...)
			for c := range s.shards.All {
				if c.results.Used() {
					c.results.MoveTo(tally, outage.RoutePrefix+r.id)
				}
			}
		}
	}
	g.metrics.former.MoveTo(tally, t.trie)
	tally.Trim()
	return tally
}
