package gateway

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"grapevine/gateway/errcode"
	"grapevine/gateway/errcode/failure"
	"grapevine/gateway/exchange"
	"grapevine/gateway/maintenance"
	"grapevine/gateway/overload/pressure"
	"grapevine/gateway/plan"
	"grapevine/gateway/spec"
	"grapevine/gateway/upstream"
)

// This file has the steps that choose a route's cluster and forward a request to it. A route forwards to a named cluster, to a
// cluster formed by its backends, or to one of several clusters in a split. A tenant may have a cluster that replaces the chosen one.

// chooseCluster sets x.Cluster. If the route has no valid configuration, it answers with 503.
func (r *route) chooseCluster(x *exchange.Exchange) bool {
	id := r.choose(x)
	if id == "" {
		why := fmt.Sprintf("Route %s has no valid configuration: %s", r.id, r.planned.Problem)
		if x.DryRun != nil {
			errcode.RouteQuarantined.Predict(x, why)
		}
		failure.Unavailable(x, errcode.RouteQuarantined, fmt.Sprintf("Route %s has no valid configuration.", r.id))
		x.Cause = errors.New(why) // for the log and agent tail; clients must not see the configuration
		return false
	}
	x.Cluster = id
	if own, replaces := x.Clusters[id]; replaces {
		return r.useTenantCluster(x, own)
	}
	return true
}

// chosenCluster returns the cluster that chooseCluster has chosen, and the policy for
// forwarding to it. The cluster is nil if the route doesn't forward requests.
func (r *route) chosenCluster(x *exchange.Exchange) (*upstream.Cluster, *upstream.Policy) {
	if r.split == nil {
		return r.liveCluster(tableOf(x)), &r.chain.Load().forwardPolicy
	}
	for i := range r.split.parts {
		if p := &r.split.parts[i]; p.cluster != nil && p.cluster.id == x.Cluster {
			return p.cluster.in(tableOf(x)), &p.forwardPolicy
		}
	}
	return nil, nil
}

// forward sends the request to the chosen cluster. In a dry run nothing is sent.
func (r *route) forward(x *exchange.Exchange, m *maintenance.State) bool {
	if x.DryRun != nil {
		r.metrics.Load().explainStreams(x)
		return true
	}
	r.finishForward(x, r.send(x), m)
	return true
}

// send sends the request, and returns the cluster that got it.
func (r *route) send(x *exchange.Exchange) *upstream.Cluster {
	if !isUpload(&x.Request) {
		heads := r.metrics.Load().heads.Local()
		heads.sent.Add(1)
		defer heads.end(x)
	}
	c, policy := r.chosenCluster(x)
	if own, replaces := x.OwnCluster.(*upstream.Cluster); replaces {
		c = own
		c.ForwardInstead(x, tableOf(x).plan.Settings, r.planned, r.anyPolicy())
	} else {
		c.Forward(x, policy)
	}
	return c
}

// finishForward handles the outcome of forwarding a request to c. It lets the cache drop the entries that the request has outdated.
// It responds with an error if there is no memory for the response, or if a block or a maintenance has aborted the request.
func (r *route) finishForward(x *exchange.Exchange, c *upstream.Cluster, m *maintenance.State) {
	if r.cache != nil {
		r.cache.InvalidateOwn(x)
	}
	switch {
	case !pressure.AdmitResponse(x):
		failure.NoMemory(x)
	case x.Response.Status != 0 || !x.Aborted():
		r.noteStream(x, c)
	case x.AbortedByBlock():
		refuseBlocked(x)
	case isRedirectedPoll(x):
		redirectPoll(x)
	default: // a maintenance ended the request, and the client still waits
		m.AnswerAborted(x, c.ID)
	}
}

// affinityCookies returns the names of the cookies with which the route's clusters keep a client on one destination.
func (r *route) affinityCookies() (names []string) {
	clusters := r.planned.Split
	if r.planned.Cluster != nil {
		clusters = []*plan.ClusterRef{r.planned.Cluster}
	}
	for _, c := range clusters {
		if c.Policy.Affinity != nil {
			names = append(names, string(c.Policy.Affinity.Cookie))
		}
	}
	return names
}

// liveCluster returns the route's cluster in a table, and builds it if necessary. It returns nil if the route has none.
func (r *route) liveCluster(t *Table) *upstream.Cluster {
	if r.lazy != nil {
		return r.lazy.Get()
	}
	return r.cluster.in(t)
}

// ownCluster returns the cluster that exists only for this route, and builds it if necessary. It returns nil if the route uses a
// named cluster or has none. r may be nil.
func (r *route) ownCluster() *upstream.Cluster {
	switch {
	case r == nil:
		return nil
	case r.lazy != nil:
		return r.lazy.Get()
	}
	return r.cluster.ownCluster()
}

// clusterID returns the id of the route's cluster, or "".
func (r *route) clusterID() string {
	if r.lazy != nil {
		return r.lazy.Planned.ID
	}
	if r.cluster == nil {
		return ""
	}
	return r.cluster.id
}

// subsetStep returns the step that refuses requests for endpoints that the instances haven't announced, and callers that lack an
// endpoint's claims. It returns the zero Step if no cluster of the route can have subsets, which are groups of instances that serve
// only some of the requests.
func (c *compiler) subsetStep(r *route) exchange.Step {
	hasSubsets := func(ref *plan.ClusterRef) bool { return ref.HasSubsets }
	// A tenant's own cluster checks the requests that it gets, but a hit in the cache doesn't reach it.
	tenantsCached := r.cache != nil && c.tenancy != nil
	if tenantsCached || slices.ContainsFunc(r.planned.Forwards(), hasSubsets) {
		return exchange.Step{Name: "version and endpoint", Request: func(x *exchange.Exchange) bool { return r.target(x).Admit(x, r.planned) }}
	}
	return exchange.Step{}
}

// target returns the cluster that gets the request: the tenant's own, or the one that chooseCluster has chosen.
func (r *route) target(x *exchange.Exchange) *upstream.Cluster {
	if own, replaces := x.OwnCluster.(*upstream.Cluster); replaces {
		return own
	}
	c, _ := r.chosenCluster(x)
	return c
}

// newCluster builds a live cluster that takes over the state of before, which may be nil.
func (c *compiler) newCluster(planned *plan.Cluster, before *upstream.Cluster) *upstream.Cluster {
	live := c.gateway.upstreams.Build(c.plan, planned, before)
	c.changes.newClusters = append(c.changes.newClusters, live)
	return live
}

// anyPolicy returns the route's policy for forwarding. For a split, that is the policy for the first cluster that gets requests.
func (r *route) anyPolicy() *upstream.Policy {
	for i := 0; r.split != nil && i < len(r.split.parts); i++ {
		if p := &r.split.parts[i]; p.cluster != nil {
			return &p.forwardPolicy
		}
	}
	return &r.chain.Load().forwardPolicy
}

// lazyCluster returns r.lazy. r may be nil.
func (r *route) lazyCluster() *upstream.Lazy {
	if r == nil {
		return nil
	}
	return r.lazy
}

// bufferBody returns the step for bufferRequestBody, or the zero Step.
func (c *compiler) bufferBody(s *spec.Route) exchange.Step {
	if s.BufferRequestBody == 0 {
		return exchange.Step{}
	}
	m := c.gateway.maintenance
	step := c.gateway.bodies.Step(int64(s.BufferRequestBody), plan.FirstSet(30*time.Second, c.plan.Settings.Timeouts.ClientBody))
	return exchange.Step{Name: step.Name, Request: func(x *exchange.Exchange) bool {
		// A maintenance may have begun during the upload.
		return x.Request.Body == nil || (step.Request(x) && m.OfGateway.Request(x) && m.OfCluster.Request(x))
	}}
}
