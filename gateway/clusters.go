package gateway

import (
	"cmp"
	"slices"
	"strings"

	"grapevine/gateway/plan"
)

// LiveCluster describes a live cluster on this node.
type LiveCluster struct {
	ID             string               `json:"id" doc:"id of the cluster, or of the route whose backends define it"`
	Source         string               `json:"source" doc:"source of its destinations, or of its policy if it has none: operator, announced or static"`
	Balancing      string               `json:"balancing" doc:"load balancing policy"`
	Breaker        *ForwardBreaker      `json:"breaker,omitempty" doc:"its circuit breaker, if it has one"`
	Panic          bool                 `json:"panic,omitempty" doc:"too few destinations are healthy, so all are used"`
	InFlight       int64                `json:"inFlight" doc:"this node's requests in flight to it"`
	LongLived      int64                `json:"longLived,omitempty" doc:"WebSockets and event streams among them"`
	MaxConcurrent  int                  `json:"maxConcurrent,omitempty" doc:"maximum of inFlight; absent: no limit"`
	MaxConnections int                  `json:"maxConnections,omitempty" doc:"maximum of inFlight for each destination; absent: no limit"`
	Destinations   []ForwardDestination `json:"destinations" doc:"its destinations"`
}

// Clusters lists the live clusters by id: named clusters, and the clusters of routes with their own backends.
func (t *Table) Clusters() []LiveCluster {
	list := []LiveCluster{}
	for source, c := range t.liveClusters {
		list = append(list, c.statusFrom(source))
	}
	for _, r := range t.routes.Under("") {
		if r.lazy != nil {
			list = append(list, r.lazy.statusFrom(r.planned.Layer))
		}
	}
	slices.SortFunc(list, func(a, b LiveCluster) int { return cmp.Compare(a.ID, b.ID) })
	return list
}

// Cluster returns the live cluster with this id.
func (t *Table) Cluster(id string) (LiveCluster, bool) {
	if r := t.routes.Get(plan.RoutePrefix + id); r != nil && r.lazy != nil {
		return r.lazy.statusFrom(r.planned.Layer), true
	}
	for source, c := range t.liveClusters {
		if c.id == id {
			return c.statusFrom(source), true
		}
	}
	return LiveCluster{}, false
}

// ResetBreaker closes the circuit breaker of a cluster on this node. It returns the breaker's previous state, or
// "" if the cluster has none. found is false if there is no such cluster.
func (t *Table) ResetBreaker(id string) (before string, found bool) {
	for _, c := range t.liveClusters {
		if c.id != id {
			continue
		}
		if c.guard == nil {
			return "", true
		}
		return c.guard.breaker.Reset().String(), true
	}
	r := t.routes.Get(plan.RoutePrefix + id)
	return "", r != nil && r.lazy != nil
}

// liveClusters yields each live cluster with its layer, except for lazy ones. If a route with backends takes its
// policy from a named cluster of the same id, only the route's cluster is yielded.
func (t *Table) liveClusters(yield func(source string, c *cluster) bool) {
	for key, c := range t.clusters.Under("") {
		r := t.routes.Get(plan.RoutePrefix + strings.TrimPrefix(key, plan.ClusterPrefix))
		hasOwn := r != nil && r.cluster != nil && r.cluster != c && r.cluster.id == c.id
		if !hasOwn && !yield(c.planned.Layer, c) {
			return
		}
	}
	for _, r := range t.routes.Under("") {
		if c := r.cluster; c != nil && !c.planned.Named && !yield(r.planned.Layer, c) {
			return
		}
		if c := r.ownAuthCluster(); c != nil && !yield(r.planned.Layer, c) {
			return
		}
	}
}

func (c *cluster) statusFrom(source string) LiveCluster {
	l, policy := c.lineup.Load(), c.planned.Policy
	s := LiveCluster{
		ID: c.id, Source: source, Balancing: c.planned.Balancing(), Breaker: c.guard.explain(), Panic: l.panics, InFlight: c.inFlight(), LongLived: c.state.streams.Load(),
		MaxConcurrent: policy.MaxConcurrent, MaxConnections: policy.MaxConnections, Destinations: []ForwardDestination{},
	}
	for i, d := range c.destinations {
		s.Destinations = append(s.Destinations, d.explain(l.use(i, d)))
		s.Destinations[i].Version = c.planned.Destinations[i].Version
	}
	return s
}
