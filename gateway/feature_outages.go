package gateway

import (
	"slices"
	"strings"

	"grapevine/gateway/errcode"
	"grapevine/gateway/exchange"
	"grapevine/gateway/plan"
	"grapevine/gateway/routing"
	"grapevine/gateway/telemetry/outage"
)

// This file counts what clients get, by host and by route, for the agent's search for outages. A change of the configuration can
// cause an outage by removing or narrowing a route, whose requests then get 404 or go to another route. Such a "lost" request is also
// counted for its former route, so that the outage shows under that route's id.

// countResult counts the result of a finished exchange, such as served or failed, for its host and its route. s has the route's
// counters, and is nil if the route has been removed.
func (r *routeMetrics) countResult(s *routeSeries, x *exchange.Exchange, err error) {
	result := outage.Served
	switch {
	case x.Reason == errcode.NonceNeeded.Name:
		return // the client repeats the request
	case x.Reason == errcode.Maintenance.Name, x.Fixed && x.Response.Status == 410:
		result = outage.Excused
	case x.Response.Status >= 400 || x.Outcome(err) != exchange.OutcomeServed:
		result = outage.Failure(x.Response.Status, x.FailureReason(err))
	case r.id == "" || x.Request.Method == "OPTIONS":
		return // a redirect to HTTPS or a preflight would hide that the next request fails
	}
	r.metrics.hosts.Add(x.OriginalHost, result, x.Reason == errcode.NoRoute.Name)
	if s != nil {
		s.shards.Local().results.Add(result)
	}
	if (x.Response.Status == 404 || r.tookOver.Load()) && r.id != "" && !r.metrics.previousRoutes.Empty() {
		r.metrics.table.Load().countForFormerRoute(x, r.id, result)
	}
}

// countForFormerRoute counts a request for the route that would have matched it before a change of the configuration, if there is one.
// id is the route that has got the request instead, such as a catch-all.
func (t *Table) countForFormerRoute(x *exchange.Exchange, id string, result outage.Result) {
	r := t.routes.Get(plan.RoutePrefix + id)
	path, query, ok := t.routedPath(x.OriginalTarget)
	if !ok || r == nil || len(r.rules) == 0 {
		return
	}
	asked := x.Request
	asked.Authority = x.OriginalHost
	_, _ = t.matchAs(matchOptions{method: asked.Method, lost: result, takenBy: r}, &asked, path, query) // with lost set, this only counts the request
}

// countLost counts a request for the former route that would have matched it, if there is one. takenBy is the route that has got the
// request instead, or nil.
func (m *metrics) countLost(q *routing.Request, takenBy *route, result outage.Result) {
	if takenBy == nil {
		m.previousRoutes.Add(q, nil, result)
	} else if m.previousRoutes.Add(q, takenBy.rules[0], result) {
		m.of(takenBy).tookOver.Store(true)
	}
}

// countFailedHandshake counts a failed TLS handshake as a failure of the host that the client has asked for.
func (m *metrics) countFailedHandshake(host, reason string, silent bool) {
	m.hosts.Add([]byte(host), outage.Failure(0, outage.Handshake+" ("+reason+")"), silent)
}

// TakeResults returns the results of requests since the last call, by host and by route, for the agent's search for outages. hosts are
// the hosts to count from now on. It also remembers the used routes that have since been changed, removed or hidden, so that their lost
// requests can be counted. Calls must not overlap.
func (g *Gateway) TakeResults(hosts []string) outage.Tally {
	tally := g.metrics.hosts.Take(hosts)
	t := g.Table()
	for _, rule := range g.metrics.usedRules {
		r := routeOf(rule)
		if live := t.routes.Get(r.planned.Key); live == nil || !slices.Contains(live.rules, rule) {
			g.metrics.previousRoutes.Remember(*rule, live == nil)
		} else if before := g.metrics.usedIn; before != t.trie && t.trie.Shadowing(rule) != nil && before.Shadowing(rule) == nil {
			g.metrics.previousRoutes.Remember(*rule, true)
		}
	}
	g.metrics.usedRules, g.metrics.usedIn = nil, t.trie
	replacements := g.metrics.previousRoutes.FindReplacements(t.trie)
	for _, r := range t.routes.Under("") {
		m := r.metrics.Load()
		if m == nil {
			continue
		}
		m.tookOver.Store(replacements[r.id])
		if s := m.series.Bound(); s != nil {
			g.metrics.usedRules = append(g.metrics.usedRules, r.rules...)
			for c := range s.shards.All {
				if c.results.Used() {
					c.results.MoveTo(tally, outage.RoutePrefix+r.id)
				}
			}
		}
	}
	g.metrics.previousRoutes.MoveTo(tally)
	tally.Trim()
	return tally
}

// ServedHosts returns the hosts of the routes in routeIDs that have had requests, even if these routes have since been changed or
// removed. It must not run concurrently with itself or with TakeResults.
func (g *Gateway) ServedHosts(routeIDs []string) (hosts []string) {
	for _, rule := range append(g.metrics.previousRoutes.Rules(), g.metrics.usedRules...) {
		if slices.Contains(routeIDs, string(rule.ID)) {
			hosts = append(hosts, rule.Hosts...)
		}
	}
	return hosts
}

// Dependencies returns the keys, clusters and hosts that a route depends on, and any stopped service behind it. The agent uses them to
// find the cause of an outage. The route may have been removed.
func (t *Table) Dependencies(routeID string) (d outage.Dependencies) {
	add := func(key string) {
		d.Keys = append(d.Keys, key)
		if v := t.plan.Results.Get(key); v != nil {
			for _, needed := range v.Looked {
				if strings.HasPrefix(needed, "gateway/") && plan.IsMaterial(needed) {
					d.Keys = append(d.Keys, needed)
				}
			}
		}
	}
	add(plan.RoutePrefix + routeID)
	r := t.plan.Results.Get(plan.RoutePrefix + routeID).GetRoute()
	if r == nil || r.Spec == nil {
		d.Stopped, d.StoppedAt = t.stoppedService(routeID)
		return d
	}
	if live := t.routes.Get(r.Key); live != nil && len(live.rules) > 0 {
		if by := t.shadowing(live); by != nil {
			d.HiddenBy = string(by.ID)
			d.Keys = append(d.Keys, plan.RoutePrefix+d.HiddenBy)
		}
	}
	d.Hosts = r.Spec.Hosts
	if r.Spec.Cluster != "" { // it may have been deleted
		d.Clusters = append(d.Clusters, string(r.Spec.Cluster))
	}
	for _, c := range append([]*plan.ClusterRef{r.Cluster, r.Auth}, r.Split...) {
		if c != nil && !slices.Contains(d.Clusters, c.ID) {
			d.Clusters = append(d.Clusters, c.ID)
		}
	}
	for _, id := range d.Clusters {
		add(plan.ClusterPrefix + id)
		if id != routeID && t.plan.Results.Get(plan.ClusterPrefix+id).GetCluster().IsFormed() {
			d.Keys = append(d.Keys, plan.RoutePrefix+id)
		}
	}
	d.Stopped, d.StoppedAt = t.stoppedService(d.Clusters...)
	status := statusOf(r)
	d.Authenticates = len(status.Requires) > 0
	for _, name := range status.Policies {
		add(plan.PolicyPrefix + name)
	}
	for _, related := range t.requirements.Of(r) {
		add(plan.RequirementPrefix + related.ID)
	}
	return d
}
