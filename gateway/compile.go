package gateway

import (
	"cmp"
	"strings"
	"time"

	"grapevine/gateway/exchange"
	"grapevine/gateway/http1"
	"grapevine/gateway/plan"
	"grapevine/gateway/routing"
	"grapevine/gateway/spec"
	"grapevine/gateway/upstream"
	"grapevine/internal/base/sortedmap"
)

// compile builds a live table from a plan. The table shares all unchanged parts with previous, which may be nil.
// compile does not release what only the previous table used. After the new table has gone live, the caller must pass
// the changes to releaseUnused.
func (g *Gateway) compile(previous *Table, p *plan.Plan) (*Table, *tableChanges) {
	t := &Table{id: new(tableID), gateway: g, now: g.options.Now, plan: p, hash: p.Hash(), builtAt: time.Now(), probes: probePaths(&p.Settings.Ready), unmatched: g.metrics.route("")}
	timeouts := &p.Settings.Timeouts
	t.clientLimits = http1.Limits{
		NoHTTP2:     p.Settings.HTTPS.HTTP2 == "off",
		HeadTimeout: time.Duration(timeouts.ClientHead), BodyTimeout: time.Duration(timeouts.ClientBody), WriteTimeout: time.Duration(timeouts.ClientWrite),
		MaxHead: int(timeouts.MaxHeadBytes), MaxConnections: p.Settings.Edge.MaxConnections, Budget: &g.budget,
	}
	g.upstreams.SetDefaults(p.Settings.Defaults) // first, so that a lazy cluster either gets them or is replaced below
	c := newCompiler(t, previous)
	for _, f := range g.features {
		if f.begin != nil {
			f.begin(c)
		}
	}
	c.each(plan.ClusterPrefix, c.cluster)
	c.eachWithOldDefaults(plan.ClusterPrefix, c.cluster)
	t.clusters, t.handles = c.clustersEdit.Now(), c.handlesEdit.Now()
	c.each(plan.RoutePrefix, c.route)
	c.eachWithOldDefaults(plan.RoutePrefix, c.route)
	t.trie, t.replacedTrie, t.routes = c.trieEdit.Done(), c.replacedTrieEdit.Done(), c.routesEdit.Now()
	for _, f := range g.features {
		if f.finish != nil {
			f.finish(c)
		}
	}
	t.lazyCompiler = &compiler{Table: t}
	t.selection = t.newSelection(c.previous)
	t.hasRules = t.selection.HasRules()
	t.guardReport = c.nextGuardReport()
	if t.hasRules || p.Counts.Limited > 0 {
		t.derived = &derivedRoutes{compiler: t.lazyCompiler}
	}
	t.unrouted = c.lastSteps(&spec.Route{}, t.cors, t.pages)
	t.inner = exchange.Chain(exchange.HandlerFunc(t.dispatch), g.middleware...)
	c.copyForListeners()
	return t, &c.changes
}

// tableChanges lists what a new table has gained and lost compared with the previous table.
type tableChanges struct {
	newClusters, oldClusters []*upstream.Cluster
	oldRoutes                []*route
	added, removed           int // numbers of routes
}

// releaseUnused releases everything that only the previous table used. Requests in flight keep what they use.
func (g *Gateway) releaseUnused(t *tableChanges) {
	g.upstreams.Settle(t.newClusters, t.oldClusters)
	for _, route := range t.oldRoutes {
		g.metrics.of(route).drop()
	}
}

// compiler contains a table that is being built, and the data that is needed only for building it.
type compiler struct {
	*Table
	previous *Table // empty for the first table
	// rebuildAll is set if a change affects all routes and clusters.
	rebuildAll bool
	changes    tableChanges
	nextState  *routeState             // an unused routeState for the next route, which saves an allocation
	policies   map[string]*spec.Policy // the plan's rate limits and quotas
	recached   map[string]bool         // keys of the named clusters for indexCachedAddresses

	// These are the new table's trie, replacedTrie, routes, clusters and handles while they are being edited.
	trieEdit         *routing.Edit
	replacedTrieEdit *routing.Edit
	routesEdit       *sortedmap.Edit[*route]
	clustersEdit     *sortedmap.Edit[*upstream.Cluster]
	handlesEdit      *sortedmap.Edit[*clusterHandle]
}

// newCompiler returns a compiler for t. It starts from the routes and clusters of previous, unless everything has to be rebuilt.
// previous may be nil.
func newCompiler(t, previous *Table) *compiler {
	c := &compiler{Table: t, previous: cmp.Or(previous, &Table{}), policies: t.plan.Policies()}
	t.planSteps = planStepsFor(c.policies)
	c.rebuildAll = previous == nil || t.plan.Base != previous.plan.ID || !t.plan.SameForRoutes(previous.plan) || t.planSteps != previous.planSteps
	base := previous
	if c.rebuildAll {
		base = &Table{}
	}
	c.trieEdit, c.replacedTrieEdit, c.routesEdit = base.trie.Edit(), base.replacedTrie.Edit(), base.routes.Edit()
	c.clustersEdit, c.handlesEdit = base.clusters.Edit(), base.handles.Edit()
	return c
}

// each calls do for each changed key under a prefix, or for all keys if everything is rebuilt. now is the plan's result for the key,
// or nil if the key was deleted.
func (c *compiler) each(prefix string, do func(key string, now *plan.Result)) {
	if !c.rebuildAll {
		for _, ch := range c.plan.Changes {
			if strings.HasPrefix(ch.Key, prefix) {
				do(ch.Key, ch.Now)
			}
		}
		return
	}
	for key, now := range c.plan.Results.Under(prefix) {
		do(key, now)
	}
	if c.previous.plan == nil {
		return
	}
	for key := range c.previous.plan.Results.Under(prefix) {
		if c.plan.Results.Get(key) == nil {
			do(key, nil)
		}
	}
}

// cluster adds, replaces or removes the named cluster with a key. now is nil if the key was deleted.
func (c *compiler) cluster(key string, now *plan.Result) {
	before := c.previous.clusters.Get(key)
	if before != nil {
		c.release(before)
		c.clustersEdit.Del(key)
	}
	if now == nil || now.Cluster.Invalid {
		c.handlesEdit.Del(key)
		return
	}
	if c.handlesEdit.Get(key) == nil {
		c.handlesEdit.Set(key, &clusterHandle{id: now.Cluster.ID})
	}
	// A lazy cluster with the same id shares the state. If it were built later, it would overwrite the new settings.
	if r := c.previous.routes.Get(plan.RoutePrefix + now.Cluster.ID); r != nil && r.lazy != nil {
		r.lazy.Get()
	}
	c.clustersEdit.Set(key, c.newCluster(now.Cluster, before))
}

// route adds, replaces or removes the route with a key. now is nil if the key was deleted.
func (c *compiler) route(key string, now *plan.Result) {
	before := c.previous.routes.Get(key)
	if before != nil {
		c.removeRoute(key, before)
		c.count(before, -1)
	}
	if now == nil || now.Route == nil {
		if before != nil {
			c.changes.oldRoutes = append(c.changes.oldRoutes, before)
			c.changes.removed++
			c.release(before.ownCluster())
		}
		return
	}
	if before == nil {
		c.changes.added++
	}
	r := c.newRoute(now.Route, before)
	if before != nil && (r.lazy == nil || r.lazy != before.lazy) {
		c.release(before.ownCluster())
	}
	r.replaced = c.newReplacedRoute(now.Replaced, before)
	for _, planned := range now.Route.SideRoutes() {
		side := c.newRoute(planned, r)
		side.replaced = r.replaced
		r.rules = append(r.rules, side.rules...)
	}
	c.count(r, 1)
	c.routesEdit.Set(key, r)
	for _, rule := range r.rules {
		c.trieEdit.Insert(rule)
	}
}

// count tells the features that a route and its side routes enter the table (n is 1) or leave it (n is -1).
func (c *compiler) count(r *route, n int) {
	for i := range c.gateway.features {
		if count := c.gateway.features[i].count; count != nil {
			count(c, r, n)
		}
	}
	for _, rule := range r.rules {
		if side := routeOf(rule); side != r {
			c.count(side, n)
		}
	}
}

// release records that the new table no longer has a cluster, which may be nil. A lazy cluster, which is normally built on its first
// request, is built before it is released. Otherwise a request with the previous table could build it later, and nothing would
// release it.
func (c *compiler) release(old *upstream.Cluster) {
	if old != nil {
		c.changes.oldClusters = append(c.changes.oldClusters, old)
	}
}

// removeRoute removes a route of the previous table, and its rules, from the new table. If everything is rebuilt, the new table
// starts empty and there is nothing to remove.
func (c *compiler) removeRoute(key string, before *route) {
	if c.rebuildAll {
		return
	}
	c.routesEdit.Del(key)
	for _, rule := range before.rules {
		c.trieEdit.Remove(rule)
	}
	if before.replaced != nil {
		for _, rule := range before.replaced.rules {
			c.replacedTrieEdit.Remove(rule)
		}
	}
}

// newRoute compiles a route. before is the route with the same key in the previous table, or nil. The new route takes over its
// metrics and the state of its clusters.
func (c *compiler) newRoute(planned *plan.Route, before *route) *route {
	if c.nextState == nil {
		c.nextState = new(routeState)
	}
	r := &route{id: planned.ID, planned: planned, routeState: c.nextState}
	if before != nil { // create the metrics now, so that requests with the previous table count in the same ones
		r.metrics.Store(c.gateway.metrics.of(before))
	}
	r.rules = planned.Rules(r)
	switch {
	case planned.Invalid:
	case planned.Split != nil:
		r.split = c.newSplit(planned, before.splits())
	case planned.Cluster != nil:
		if r.lazy = c.gateway.upstreams.Lazy(c.plan.Resolve(planned.Cluster), before.lazyCluster()); r.lazy == nil {
			r.cluster = c.handleOf(planned.Cluster, before.ownCluster())
		}
	}
	if !planned.Invalid {
		r.policy = routing.NewPolicy(planned.Spec)
	}
	for i := range c.gateway.features {
		if prepare := c.gateway.features[i].route; prepare != nil {
			prepare(c, r, before)
		}
	}
	if r.resource = c.newResource(r); *r.routeState == noState {
		r.routeState = &noState
	} else {
		c.nextState = nil
	}
	if !isPlain(planned) {
		r.chain.Store(c.newChain(r))
	}
	return r
}
