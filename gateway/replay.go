package gateway

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"

	"grapevine/gateway/analysis/replay"
	"grapevine/gateway/auth/credentials"
	"grapevine/gateway/errcode"
	"grapevine/gateway/exchange"
	"grapevine/gateway/plan"
	"grapevine/gateway/spec"
	"grapevine/kv"
)

// A replay previews a change with real traffic. The gateway keeps a sample of recent requests. Replay builds one table without the
// change and one with it, passes each request through both as a dry run, and reports the requests whose outcome differs.

// Replay reports what the operations would do to the requests in Options.Sample. It writes nothing, and sends no
// request. It doesn't validate the operations: see Check.
func (g *Gateway) Replay(ctx context.Context, ops []kv.Op) (replay.Report, error) {
	g.replaying.Lock()
	defer g.replaying.Unlock()
	if err := ctx.Err(); err != nil {
		return replay.Report{}, err
	}
	current := g.source.View()
	candidate := current
	commit, result, err := current.Resolve(kv.Txn{Then: ops})
	if err == nil && len(result.Changed) > 0 {
		candidate, err = current.Apply(commit)
	}
	if err != nil {
		return replay.Report{}, err
	}
	old, now := g.plans(current, candidate)
	// The tables belong to a gateway that never runs. So they start no health checks, and the live state of limits,
	// breakers and maintenances doesn't affect the result.
	offline := New(Options{Region: g.options.Region, FileRoots: g.options.FileRoots, OwnFiles: g.options.OwnFiles, SocketRoots: g.options.SocketRoots, Tunnels: g.options.Tunnels})
	defer offline.Close()
	offline.credentials.Use(credentials.NewConsumers(nil))
	offline.httpsPort.Store(g.httpsPort.Load())
	before, _ := offline.compile(nil, old)
	after, _ := offline.compile(before, now)
	before.edge, after.edge = nil, nil // these limits depend on the memory of the process
	for _, t := range slices.Concat(slices.Collect(maps.Values(before.listeners)), slices.Collect(maps.Values(after.listeners))) {
		t.edge = nil
	}
	offline.logins.Use(slices.Concat(before.logins(), after.logins()))
	return g.options.Sample.Compare(ctx,
		replay.Table{Plan: old, Try: before.replayRequest}, replay.Table{Plan: now, Try: after.replayRequest}, result.Changed)
}

// plans returns the plans for the views before and after a write.
func (g *Gateway) plans(current, candidate kv.View) (before, after *plan.Plan) {
	g.mu.Lock()
	defer g.mu.Unlock()
	before = g.live
	if !current.Is(before.View) {
		before = plan.New(g.live, g.static, current, g.environment())
	}
	return before, plan.New(before, g.static, candidate, g.environment())
}

// record offers a request to Options.Sample, which may keep it for replays. target is the target as the client has sent it. r is nil
// if the request has no route.
func (t *Table) record(x *exchange.Exchange, target []byte, r *route) {
	switch {
	case r != nil:
		t.gateway.options.Sample.Record(x, target, t.gateway.metrics.of(r).sampled, cmp.Or(string(r.planned.Spec.Path), string(r.planned.Spec.PathRegex)))
	case x.Response.Status != http.StatusBadRequest: // an invalid URL can have a secret in any place
		t.gateway.options.Sample.Record(x, target, nil, "")
	}
}

// replayRequest implements replay.Table.Try. It returns what the table would do with a sampled request, without sending it. valid is
// false if the request can't be explained.
func (t *Table) replayRequest(q *replay.Request) (result replay.Result, valid bool) {
	if q.Listener != "" && t.on(spec.ListenerName(q.Listener)) == nil {
		return replay.Result{Outcome: replay.Outcome{Target: "no listener", Code: errcode.NoRoute.Name}}, true
	}
	e, err := t.explain(Question{Method: q.Method, URL: q.URL + q.Query, Fields: q.Fields, Client: q.Client, Listener: q.Listener})
	if err != nil {
		return result, false
	}
	result.Outcome = replay.Outcome{Route: e.Route, Target: e.AnsweredBy, Status: e.Status, Code: e.Code}
	for _, c := range e.Candidates {
		if c.State != candidateLater {
			result.Tried = append(result.Tried, t.routes.Get(plan.RoutePrefix+c.ID).planned)
		}
	}
	r := t.routes.Get(plan.RoutePrefix + e.Route)
	if r == nil { // no route, or one of the gateway's own
		return result, true
	}
	if e.Status == http.StatusUnauthorized && e.Code != "" { // the sample has no credentials
		result.Status, result.Code, result.Credentials = 0, "", true
	}
	result.Credentials = result.Credentials || r.planned.Auth != nil
	result.Keys = []string{r.planned.Key}
	if e.Tenant != "" {
		result.Keys = append(result.Keys, plan.TenantPrefix+e.Tenant)
	}
	t.describeTarget(&result, r, q, e.Tenant)
	if e.Forward != nil {
		result.Path, _, _ = strings.Cut(e.Forward.Target, "?")
		if e.Forward.Version != "" && r.split == nil {
			result.Target += ", version " + e.Forward.Version
		}
	}
	if last := e.Steps[len(e.Steps)-1]; result.Status == 0 && last.Refuses { // the missing credentials hide this status
		result.Target += fmt.Sprintf(", unless the step %q refuses it", last.Name)
	}
	return result, true
}

// describeTarget sets result.Target, and adds the keys of the clusters that can get the request.
func (t *Table) describeTarget(result *replay.Result, r *route, q *replay.Request, tenant string) {
	clusters, weights := t.possibleClusters(r, &exchange.Request{Fields: q.Fields}, tenant)
	if len(clusters) == 0 {
		result.Target, _, _ = strings.Cut(targetOf(r.planned), "?")
		return
	}
	var parts []string
	for i, c := range clusters {
		c = cmp.Or(t.tenantCluster(tenant, c.ID), c)
		part := describeCluster(c)
		if len(clusters) > 1 {
			part += fmt.Sprintf(" weight %d", weights[i])
		}
		parts, result.Keys = append(parts, part), append(result.Keys, plan.ClusterPrefix+c.ID)
	}
	result.Target = strings.Join(parts, ", ")
}

// possibleClusters returns the clusters that can get a request. If there are several, it also returns their weights.
func (t *Table) possibleClusters(r *route, req *exchange.Request, tenant string) (clusters []*plan.Cluster, weights []int) {
	if r.clusterID() != "" {
		return t.plan.ClustersOf(r.planned), nil
	}
	if r.split == nil {
		return nil, nil
	}
	shared := r.split.appendShared(nil, t.tenants.ClustersOf(tenant))
	for i := range r.split.parts {
		switch p, weight := &r.split.parts[i], r.planned.Spec.Split[i].Weight; {
		case p.cluster == nil || slices.Contains(shared, i): // a part without a cluster gets no requests, and a shared one none of this tenant's
		case p.matches(req):
			return []*plan.Cluster{p.cluster.in(t).Planned}, nil
		case weight > 0:
			clusters, weights = append(clusters, p.cluster.in(t).Planned), append(weights, weight)
		}
	}
	if clusters == nil && shared != nil {
		own := r.split.chooseOwn(t, 0, req, shared)
		return slices.DeleteFunc(t.plan.ClustersOf(r.planned), func(c *plan.Cluster) bool { return c.ID != own.id }), nil
	}
	return clusters, weights
}

// tenantCluster returns the tenant's replacement for a cluster, or nil.
func (t *Table) tenantCluster(tenant, cluster string) *plan.Cluster {
	v := t.plan.Results.Get(plan.TenantPrefix + tenant)
	if v == nil || v.Tenant.Invalid {
		return nil
	}
	return t.plan.Results.Get(plan.ClusterPrefix + string(v.Tenant.Spec.Clusters[spec.ClusterID(cluster)])).GetCluster()
}

// describeCluster returns the name of a cluster, if it has one, and its first addresses.
func describeCluster(c *plan.Cluster) string {
	if c.Discovery != nil {
		return fmt.Sprintf("cluster %s (%s)", c.ID, c.Discovery.Spec)
	}
	const most = 4
	var addresses []string
	for _, d := range c.Destinations[:min(len(c.Destinations), most)] {
		addresses = append(addresses, string(d.Address))
	}
	if more := len(c.Destinations) - most; more > 0 {
		addresses = append(addresses, fmt.Sprintf("and %d more", more))
	}
	if !c.Named || c.IsFormed() {
		return strings.Join(addresses, " ")
	}
	return fmt.Sprintf("cluster %s (%s)", c.ID, strings.Join(addresses, " "))
}
