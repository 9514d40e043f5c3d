package gateway

import (
	"cmp"
	"slices"
	"strings"
	"sync/atomic"

	"grapevine/gateway/errcode"
	"grapevine/gateway/exchange"
	"grapevine/gateway/plan"
	"grapevine/gateway/telemetry/metric"
	"grapevine/gateway/upstream"
	"grapevine/internal/base/percpu"
)

// ClusterUse identifies the requests of one kind that a route sends to a cluster.
type ClusterUse struct {
	Route   string `json:"route" doc:"id of the route"`
	Cluster string `json:"cluster" doc:"id of the cluster"`
	Kind    string `json:"kind" doc:"client: forwarded requests; cache: requests that the response cache has sent or let pass; mirror: copies; auth: requests of forwardAuth"`
}

// ServesClients reports whether the responses are meant for the route's clients.
func (u ClusterUse) ServesClients() bool {
	return u.Kind == kindNames[kindClient] || u.Kind == kindNames[kindCache]
}

type useKind uint8

const (
	kindClient useKind = iota
	kindCache
	kindMirror
	kindAuth
)

var kindNames = [...]string{"client", "cache", "mirror", "auth"}

// clusterSeries counts the requests of a ClusterUse. The requests of kindClient are counted nowhere else: routeSeries.sum adds
// them to the route's.
type clusterSeries struct {
	cluster string
	kind    useKind
	retired atomic.Bool // the route no longer lists it
	shards  percpu.Shards[routeCounters]
}

// Finished counts a request of another kind than kindClient.
func (c *clusterSeries) Finished(x *exchange.Exchange, err error) {
	c.shards.Local().count(x, err, x.Latency())
}

// passedCache is set for the requests that the cache handles. What their clients get says nothing about the cluster.
var passedCache exchange.Slot[bool]

// countsForCluster reports whether a client's request was sent to x.Cluster, or has ended because that could not take it.
func countsForCluster(x *exchange.Exchange) bool {
	switch {
	case x.Cluster == "", passedCache.Get(x):
		return false
	case x.Attempts > 0:
		return true
	case x.Reason == errcode.FaultInjected.Name, x.Reason == errcode.RequirementUnmet.Name:
		return false
	}
	return x.Response.Status == 0 || x.Response.Status >= 500
}

// countClient counts the finished request of a client once: for its cluster, or else for the route itself.
func (r *routeMetrics) countClient(s *routeSeries, x *exchange.Exchange, err error) {
	took := x.Latency()
	if s.merged != nil {
		s.merged.count(x, err, took)
	}
	if !countsForCluster(x) {
		s.count(x, err, took)
		return
	}
	c := r.seriesOf(s, x.Cluster, kindClient)
	c.shards.Local().count(x, err, took)
	if c.retired.Load() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.retire(c)
	}
}

// countOnFinish counts a request for a cluster, but not for the route.
func (r *routeMetrics) countOnFinish(x *exchange.Exchange, cluster string, kind useKind) {
	if s := r.series.Get(r.bind); s != nil {
		x.OnFinish(r.seriesOf(s, cluster, kind))
	}
}

func (s *routeSeries) byCluster() []*clusterSeries {
	if list := s.clusters.Load(); list != nil {
		return *list
	}
	return nil
}

func searchSeries(list []*clusterSeries, cluster string, kind useKind) (index int, found bool) {
	if len(list) == 1 && list[0].cluster == cluster && list[0].kind == kind {
		return 0, true
	}
	return slices.BinarySearchFunc(list, cluster, func(c *clusterSeries, cluster string) int {
		return cmp.Or(strings.Compare(c.cluster, cluster), cmp.Compare(c.kind, kind))
	})
}

// extraSeries is how many series a route may gain, beyond doubling them, before the series of deleted clusters are removed.
const extraSeries = 8

// seriesOf locks and allocates only for the first request.
func (r *routeMetrics) seriesOf(s *routeSeries, cluster string, kind useKind) *clusterSeries {
	list := s.byCluster()
	if i, found := searchSeries(list, cluster, kind); found {
		return list[i]
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	next := slices.Clone(s.byCluster())
	if len(next) >= 2*s.keptClusters+extraSeries {
		t := r.metrics.table.Load()
		for _, c := range next {
			if c.cluster != r.id && !t.hasClusterFor(r.id, c.cluster) { // a rollback may bring back its own backends
				s.retire(c)
			}
		}
		next = slices.DeleteFunc(next, func(c *clusterSeries) bool { return c.retired.Load() })
		s.keptClusters = len(next)
	}
	i, found := searchSeries(next, cluster, kind)
	if !found {
		next = slices.Insert(next, i, &clusterSeries{cluster: cluster, kind: kind})
	}
	s.clusters.Store(&next)
	return next[i]
}

// retire moves the requests of clients to the route's own counters, so that their sum never falls. The caller holds s.mu.
func (s *routeSeries) retire(c *clusterSeries) {
	c.retired.Store(true)
	if c.kind != kindClient {
		return
	}
	var sum routeSum
	for from := range c.shards.All {
		from.mu.Lock()
		from.values.AddTo(&sum.values)
		sum.reasons = append(sum.reasons, from.reasons...)
		from.values, from.reasons = metric.SparseCounters{}, nil
		from.mu.Unlock()
	}
	to := s.shards.First()
	to.mu.Lock()
	defer to.mu.Unlock()
	for i, n := range sum.values {
		to.values.Add(i, n)
	}
	for _, r := range sum.reasons {
		to.addReason(r.outcome, r.reason, r.n)
	}
}

// hasClusterFor reports whether id identifies a named cluster, or a cluster that belongs to the route.
func (t *Table) hasClusterFor(routeID, id string) bool {
	if t.clusters.Get(plan.ClusterPrefix+id) != nil {
		return true
	}
	r := t.routes.Get(plan.RoutePrefix + routeID)
	if r == nil {
		return false
	}
	hasID := func(c *upstream.Cluster) bool { return c != nil && c.ID == id }
	return r.clusterID() == id || hasID(r.ownMirror) || hasID(r.ownAuthCluster())
}

// usedRoutes yields the routes that have had requests.
func (t *Table) usedRoutes(yield func(*route, *routeSeries) bool) {
	for _, r := range t.routes.Under("") {
		if m := r.metrics.Load(); m != nil {
			if s := m.series.Bound(); s != nil && !yield(r, s) {
				return
			}
		}
	}
}

// ClusterCounts yields the finished requests of each route by the cluster that got them, or that could not take them. A
// request with retries counts once. Waiting, Answered, Version and Maintenance are not set.
func (t *Table) ClusterCounts(yield func(ClusterUse, RequestCounts) bool) {
	for r, s := range t.usedRoutes {
		for _, c := range s.byCluster() {
			var sum routeSum
			sum.add(&c.shards)
			if !yield(ClusterUse{r.id, c.cluster, kindNames[c.kind]}, sum.counts(s.since)) {
				return
			}
		}
	}
}
