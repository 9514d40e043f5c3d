package gateway

import (
	"github.com/prometheus/client_golang/prometheus"

	"grapevine/gateway/errcode"
	"grapevine/gateway/exchange"
	"grapevine/gateway/maintenance"
	"grapevine/gateway/plan"
	"grapevine/gateway/spec"
	"grapevine/gateway/steps/headers"
	"grapevine/gateway/steps/mirror"
	"grapevine/gateway/telemetry/metric"
	"grapevine/gateway/upstream"
)

// This file connects mirrors (package mirror) to routes. A route with the field mirror sends copies of its requests to a second cluster,
// for example to try a new version with real traffic. Clients get only the response to the original request.

// mirrorState is what mirrors keep across tables: the copies in progress, and the metrics of requests that were and were not copied.
type mirrorState struct {
	copies                *mirror.Copies
	mirrored, notMirrored *prometheus.CounterVec
}

func (g *Gateway) mirrorFeature() feature {
	g.copies = mirror.NewCopies()
	g.mirrored = metric.Counter("grapevine_mirrored_total", "Copies of requests that were sent to the cluster of a route's mirror, by status class of the response (failed: there was no complete response).", "route", "class")
	g.notMirrored = metric.Counter("grapevine_mirror_dropped_total", "Requests that were chosen for a route's mirror, but not copied, by reason.", "route", "reason")
	return feature{
		route: func(c *compiler, r, before *route) {
			if before != nil {
				r.mirrored = before.mirrored
			}
			if r.mirrored == nil && r.planned.Spec.Mirror != nil {
				r.mirrored = new(mirror.Share)
			}
			if own := r.planned.OwnMirror(); own != nil {
				r.ownMirror = c.newCluster(own, before.mirrorCluster())
			}
		},
		count: func(c *compiler, r *route, n int) {
			if n < 0 {
				c.release(r.ownMirror)
			}
		},
		close:        g.copies.Close,
		routeMetrics: []*prometheus.CounterVec{g.mirrored, g.notMirrored},
	}
}

// mirrorCluster returns the cluster that exists only for the route's mirror, or nil. r may be nil.
func (r *route) mirrorCluster() *upstream.Cluster {
	if r == nil {
		return nil
	}
	return r.ownMirror
}

// mirrorCounter implements mirror.Counter for a route.
type mirrorCounter struct {
	*mirrorState
	route *routeMetrics
}

func (m mirrorCounter) Mirrored(class string)     { m.route.count(m.mirrored, class) }
func (m mirrorCounter) NotMirrored(reason string) { m.route.count(m.notMirrored, reason) }

// maxCopies is the maximum number of unfinished copies for one cluster. Copies that still wait for the body of
// the original request count too. The limit also bounds the memory for copies if the cluster never responds.
const maxCopies = 256

// mirrorTarget is a cluster that gets copies of a route's requests. It implements mirror.Target.
type mirrorTarget struct {
	cluster *upstream.Cluster
	policy  *upstream.Policy
	counts  *routeMetrics
}

func (t *mirrorTarget) Enter() bool { return t.cluster.Copies().Enter(maxCopies) }
func (t *mirrorTarget) Leave()      { t.cluster.Copies().Leave() }

func (t *mirrorTarget) Send(x *exchange.Exchange) {
	t.counts.countOnFinish(x, t.cluster.ID, kindMirror)
	t.cluster.Forward(x, t.policy)
}

// mirroring contains the mirror settings of a route. For each request, it chooses the cluster that gets the copy.
type mirroring struct {
	route       *plan.Route
	counts      *routeMetrics
	mayCopyTo   func(*exchange.Exchange, *plan.Cluster) bool
	maintenance *maintenance.State
	settings    *plan.Settings
	cluster     *clusterHandle
	policy      *upstream.Policy // nil if the mirror's cluster can't be used
}

// mirror returns the step that copies requests to another cluster.
func (c *compiler) mirror(r *route, s *spec.Route) exchange.Step {
	if s.Mirror == nil {
		return exchange.Step{}
	}
	m := &mirroring{route: r.planned, counts: c.gateway.metrics.of(r), mayCopyTo: r.mayCopyTo, maintenance: c.gateway.maintenance, settings: c.plan.Settings}
	m.cluster = c.handles.Get(plan.ClusterPrefix + string(s.Mirror.Cluster))
	if r.ownMirror != nil {
		m.cluster = &clusterHandle{id: r.ownMirror.ID, own: r.ownMirror}
	}
	m.policy = m.policyFor(m.cluster.in(c.Table), (*plan.Cluster).ClosedTo)
	return mirror.New(s.Mirror, mirror.Options{
		Share: r.mirrored, Copies: c.gateway.copies, Choose: m.choose, Counter: mirrorCounter{&c.gateway.mirrorState, c.gateway.metrics.of(r)}, Logger: c.gateway.logger,
		Complete: headers.NewSecrets(r.planned.SecretHeaders(), true, c.plan.HeaderSecret).Insert,
	})
}

// policyFor returns the forwarding policy for copies to the cluster c, or nil if c is nil or must not get the route's requests. closed
// returns why a cluster must not get a route's requests, or "".
func (m *mirroring) policyFor(c *upstream.Cluster, closed func(*plan.Cluster, *plan.Route) string) *upstream.Policy {
	if c == nil || c.Planned.Replaced() || closed(c.Planned, m.route) != "" {
		return nil
	}
	return new(upstream.NewSidePolicy(m.settings, m.route, c.Planned.Policy, mirror.Timeout(m.route.Spec.Mirror), nil))
}

// choose returns the cluster for the copy of a request, or the reason why the request is not copied. If a
// tenant's own cluster serves the request, the copy may only go to another cluster of this tenant, because other
// clusters may belong to other tenants.
func (m *mirroring) choose(x *exchange.Exchange) (mirror.Target, string) {
	id := string(m.route.Spec.Mirror.Cluster)
	cluster, policy := m.cluster.in(tableOf(x)), m.policy
	if own, replaces := x.Clusters[id]; replaces {
		id, cluster = plan.IDOf(own), tableOf(x).clusters.Get(own)
		policy = m.policyFor(cluster, (*plan.Cluster).ClosedToTenantOf)
	} else if x.OwnCluster != nil {
		return nil, "tenant_cluster"
	}
	if policy == nil {
		return nil, "cluster_unavailable"
	}
	if _, keeps := m.maintenance.Keeps(x, id); keeps { // a request may get here during a maintenance, if its route has cache.duringMaintenance
		return nil, errcode.Maintenance.Name
	}
	if !m.mayCopyTo(x, cluster.Planned) {
		return nil, errcode.RequirementUnmet.Name
	}
	return &mirrorTarget{cluster, policy, m.counts}, ""
}
