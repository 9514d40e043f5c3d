package gateway

import (
	"cmp"
	"context"
	"net"
	"net/netip"
	"slices"
	"strings"

	"grapevine/gateway/plan"
	"grapevine/gateway/upstream"
	"grapevine/gateway/upstream/health"
	"grapevine/gateway/upstream/queue"
)

// This file gives access to the state of clusters on this node: their destinations, health and circuit breakers. A cluster is a group of
// destinations. A named cluster has an entry under gateway/clusters/. A route can also have clusters that exist only for that route: for
// its backends, its mirror and its forward authentication. The cluster for a route's backends may be lazy, which means that it is
// created only when it is first needed.

// Clusters lists the state of all clusters of the table, sorted by id: the named clusters, and those that exist only for one route.
func (t *Table) Clusters() []upstream.LiveCluster {
	list := []upstream.LiveCluster{}
	for source, c := range t.liveClusters {
		list = append(list, c.Status(source))
	}
	for _, r := range t.routes.Under("") {
		if r.lazy != nil {
			list = append(list, r.lazy.Status(r.planned.Layer))
		}
	}
	old := t.gateway.options.Predecessor.Destinations()
	for i, c := range list {
		list[i] = withOldExchanges(c, old[c.ID])
	}
	slices.SortFunc(list, func(a, b upstream.LiveCluster) int { return cmp.Compare(a.ID, b.ID) })
	return list
}

// Cluster returns the live cluster with this id.
func (t *Table) Cluster(id string) (upstream.LiveCluster, bool) {
	old := t.gateway.options.Predecessor.Destinations()[id]
	r, named := t.routes.Get(plan.RoutePrefix+id), t.clusters.Get(plan.ClusterPrefix+id)
	if r != nil && r.lazy != nil {
		return withOldExchanges(r.lazy.Status(r.planned.Layer), old), true
	}
	if own := r.ownCluster(); own != nil && own.ID == id {
		return withOldExchanges(own.Status(r.planned.Layer), old), true
	}
	if named != nil {
		return withOldExchanges(named.Status(named.Planned.Layer), old), true
	}
	for source, c := range t.liveClusters { // the cluster of a route's mirror or forwardAuth
		if c.ID == id {
			return withOldExchanges(c.Status(source), old), true
		}
	}
	return upstream.LiveCluster{}, false
}

// ResetBreaker closes the circuit breaker of a cluster on this node. It returns the breaker's previous state, or
// "" if the cluster has none. found is false if there is no such cluster.
func (t *Table) ResetBreaker(id string) (before string, found bool) {
	for _, c := range t.liveClusters {
		if c.ID == id {
			return c.ResetBreaker(), true
		}
	}
	lazy := t.routes.Get(plan.RoutePrefix + id).lazyCluster()
	if lazy != nil && t.Defaults().HasBreaker() {
		return lazy.Get().ResetBreaker(), true
	}
	return "", lazy != nil
}

// liveClusters yields each cluster that is not lazy, with the layer that defines it: operator, announced or static. If a route with
// backends takes its settings from a named cluster of the same id, only the route's cluster is yielded.
func (t *Table) liveClusters(yield func(source string, c *upstream.Cluster) bool) {
	for key, c := range t.clusters.Under("") {
		r := t.routes.Get(plan.RoutePrefix + strings.TrimPrefix(key, plan.ClusterPrefix))
		hasOwn := r != nil && r.cluster.ownCluster() != nil && r.cluster.id == c.ID
		if !hasOwn && !yield(c.Planned.Layer, c) {
			return
		}
	}
	for _, r := range t.routes.Under("") {
		for _, c := range [...]*upstream.Cluster{r.cluster.ownCluster(), r.ownAuthCluster(), r.ownMirror} {
			if c != nil && !yield(r.planned.Origin(), c) {
				return
			}
		}
	}
}

// FailedDestinations returns the destinations that are unhealthy, are ejected, refuse connections, or are not allowed on
// this node.
func (g *Gateway) FailedDestinations() []health.Failure {
	return g.upstreams.Failures()
}

// DialContext connects to an address that the configuration names. It refuses the address that was given to Protect.
func (g *Gateway) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	return g.upstreams.DialContext(ctx, network, address)
}

// Queues returns the queues of the clusters, so that an agent can share them with other nodes.
func (g *Gateway) Queues() *queue.Set { return g.upstreams.Queues }

// FlappingDestinations returns the destinations that have recently recovered and failed again on this node.
func (g *Gateway) FlappingDestinations() []health.Failure { return g.upstreams.Health.Flapping() }

// IsHealthy reports whether this node has seen a destination of a cluster work. If address is empty, it reports whether any
// destination has served its last request successfully.
func (g *Gateway) IsHealthy(cluster, address string) bool {
	return g.upstreams.IsHealthy(cluster, address)
}

// OpenBreakers returns the ids of the clusters whose circuit breaker is open or half-open on this node. An id may be
// repeated.
func (g *Gateway) OpenBreakers() (clusters []string) {
	return g.upstreams.OpenBreakers()
}

// Protect makes the gateway refuse to connect to an address of this host, whatever the destinations are. It is for a
// service that trusts every client on the host: otherwise, a route could give all clients of the gateway access to it.
func (g *Gateway) Protect(address netip.AddrPort) { g.upstreams.Protect(address) }

// socketNotices returns a notice for each instance of the route whose socket this node refuses to connect to, with the reason.
func (t *Table) socketNotices(routeID string) (notices []string) {
	for id, why := range t.clusters.Get(plan.ClusterPrefix + routeID).NotAllowed() {
		notices = append(notices, "instance "+id+" gets no requests: "+why)
	}
	return notices
}

// ProtectSocket makes the gateway refuse to connect to the unix socket at path, so that no route can expose the socket to clients. The
// socket is refused under any name, even inside Options.SocketRoots. Call ProtectSocket again after the socket was created, so that the
// socket stays protected if it is renamed.
func (g *Gateway) ProtectSocket(path string) { g.upstreams.Sockets.Protect(path) }
