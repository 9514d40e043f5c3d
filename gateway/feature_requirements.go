package gateway

import (
	"cmp"
	"slices"
	"strings"

	"github.com/prometheus/client_golang/prometheus"

	"grapevine/gateway/auth/requirement"
	"grapevine/gateway/errcode"
	"grapevine/gateway/exchange"
	"grapevine/gateway/plan"
	"grapevine/gateway/steps/action"
	"grapevine/gateway/steps/https"
	"grapevine/gateway/telemetry/metric"
)

// This file enforces requirements. A requirement is an access rule that is configured apart from the routes, and selects requests by
// where they go, such as a cluster and a path. So it holds whichever route forwards the request. A "delivery" (requirement.Delivery)
// describes where a request goes: the clusters, and the target as the backend gets it. Mirrored copies and calls to an authentication
// service are deliveries too.

func (g *Gateway) requirementsFeature() feature {
	g.unmet = metric.Counter("grapevine_requirement_unmet_total",
		"Requests and mirrored copies that have not met a requirement, by its id and its mode: enforce has rejected them, and observe would have.", "route", "requirement", "mode")
	return feature{
		begin: func(c *compiler) {
			c.requirements = c.previous.requirements.Next(c.previous.plan, c.plan, https.IssuedBy)
		},
		routeMetrics: []*prometheus.CounterVec{g.unmet},
	}
}

// stepsFor returns the steps for a request of a route. The steps include the check of requirements only if the table has
// requirements. That check reads the requirements from x.Table, so a route doesn't depend on them.
func (t *Table) stepsFor(r *route) exchange.Steps {
	p := t.chainOf(r)
	if t.requirements == nil || r.planned.Invalid {
		return p.steps
	}
	if p.verified.Load() == nil {
		v := &verifiedRoute{route: r, proves: requirement.NewRoute(t.plan, r.planned)}
		v.steps = slices.Insert(slices.Clone(p.steps), p.verifyAt, exchange.Step{Name: "requirements", Request: v.check})
		p.verified.Store(v)
	}
	return p.verified.Load().steps
}

// verifiedRoute is a route with what it needs to check requirements. proves describes what the route's steps establish about a caller.
// steps are the route's steps with the check inserted. memo caches which clusters' requirements apply.
type verifiedRoute struct {
	*route
	proves *requirement.Route
	steps  exchange.Steps
	memo   requirement.Memo
}

// requirementsFor returns the requirements of the request's table, or nil.
func requirementsFor(x *exchange.Exchange) *requirement.Set {
	if t, ok := x.Table.(*Table); ok {
		return t.requirements
	}
	return nil
}

// verified returns the route's verifiedRoute, or nil if the request's table has no requirements.
func (r *route) verified(x *exchange.Exchange) *verifiedRoute {
	if requirementsFor(x) == nil {
		return nil
	}
	return r.chain.Load().verified.Load()
}

// check is the step that rejects a request which doesn't meet a requirement.
func (v *verifiedRoute) check(x *exchange.Exchange) bool {
	d := requirement.Delivery{Clusters: v.protectedAs(x), Target: x.Request.Target}
	// A standby's prefix must not lift a requirement that names the paths of the elected instances.
	if standby := v.prefixStandby(tableOf(x).plan); standby != nil {
		elected := requirement.Delivery{Clusters: d.Clusters, Target: standby.ElectedTarget(d.Target)}
		if requirementsFor(x).Check(x, v.proves, elected, func(*requirement.Rule) {}) != nil {
			d = elected
		}
	}
	return admitUnless(x, v.failure(x, d))
}

// prefixStandby returns the standby for which the route prepares its requests, if that standby removes another path prefix than the
// elected instances. Otherwise it returns nil.
func (v *verifiedRoute) prefixStandby(p *plan.Plan) *plan.Standby {
	if p.Counts.WithStandby == 0 {
		return nil
	}
	return p.Resolve(v.planned.Cluster).PrefixStandby(v.planned)
}

// failure checks a delivery, and returns why it must be rejected, or nil. It counts each unmet requirement in the metrics.
func (v *verifiedRoute) failure(x *exchange.Exchange, d requirement.Delivery) *requirement.Failure {
	t := tableOf(x)
	return t.requirements.Check(x, v.proves, d, func(r *requirement.Rule) {
		t.gateway.metrics.of(v.route).count(t.gateway.unmet, r.ID, cmp.Or(r.Mode, "enforce"))
	})
}

// protectedAs returns the ids of the clusters whose requirements apply to a request. Normally these are the ids for the cluster that was
// chosen for the request. If a tenant's cluster has replaced the route's cluster, the requirements of both clusters apply. Before a
// cluster is chosen, those of all the route's clusters apply.
func (r *route) protectedAs(x *exchange.Exchange) (ids []string) {
	set := requirementsFor(x)
	if set == nil {
		return nil
	}
	if x.Cluster != "" && x.OwnCluster == nil {
		return r.verified(x).memo.ProtectedAs(set, r.target(x).Planned)
	}
	p := tableOf(x).plan
	deliveries := p.TenantDeliveries(r.planned, x.Clusters)
	if x.Cluster == "" && x.Clusters != nil {
		deliveries = append(deliveries, p.Deliveries(r.planned, plan.Direct)...)
	}
	for _, d := range deliveries {
		if x.Cluster == "" || x.Cluster == d.ID {
			ids = slices.Concat(ids, set.ProtectedAs(d.Replaces), set.ProtectedAs(d.Cluster))
		}
	}
	return ids
}

// admitUnless returns true if f is nil. Otherwise it rejects the request and returns false. In a dry run it only records the failure and
// returns true, so that the explanation shows the later steps.
func admitUnless(x *exchange.Exchange, f *requirement.Failure) bool {
	switch {
	case f == nil:
		return true
	case x.DryRun != nil:
		x.DryRun.GovernedBy(f.Key)
		errcode.RequirementUnmet.Predict(x, "The request does not meet "+f.Error()+".")
		return true
	}
	x.Fail(errcode.RequirementUnmet.Problem("The request does not meet a requirement for this resource."))
	x.Cause = f
	return false
}

// firstFilesStep returns the step for the setting staticFirst, which serves a file, if there is one, instead of forwarding the request.
// The files stand in for the backend, so a request for a file must meet the backend's requirements.
func (r *route) firstFilesStep() exchange.Step {
	if r.firstFiles == nil {
		return exchange.Step{}
	}
	step, forwarded := r.firstFiles.FirstStep(), action.NewTarget(r.planned.Spec)
	return exchange.Step{Name: step.Name, Request: func(x *exchange.Exchange) bool {
		next := step.Request(x)
		v := r.verified(x)
		if next || v == nil {
			return next
		}
		path, _, _ := strings.Cut(string(x.Request.Target), "?")
		if target, err := forwarded.Apply([]byte(path), nil); err != nil {
			action.Refuse(x, err)
		} else {
			admitUnless(x, v.failure(x, requirement.Delivery{Clusters: r.protectedAs(x), Target: target}))
		}
		return false
	}}
}

// mayCopyTo reports whether the mirrored copy of a request meets the requirements of both the cluster chosen for the copy and the
// cluster that the route's mirror names.
func (r *route) mayCopyTo(x *exchange.Exchange, chosen *plan.Cluster) bool {
	v := r.verified(x)
	if v == nil {
		return true
	}
	t := tableOf(x)
	named := t.plan.Results.Get(plan.ClusterPrefix + string(r.planned.Spec.Mirror.Cluster)).GetCluster()
	ids := slices.Concat(t.requirements.ProtectedAs(chosen), t.requirements.ProtectedAs(named))
	return v.failure(x, requirement.Delivery{Clusters: ids, Target: x.Request.Target, Aside: true}) == nil
}

// confined wraps ask, the step that calls the route's authentication service, for the case that a requirement protects that service and
// the client doesn't meet it. If the route needs only the status of the service's response, the service is still asked, but its headers
// and body are not used. If the route needs more, the request is rejected.
func (r *route) confined(ask func(*exchange.Exchange) bool) func(*exchange.Exchange) bool {
	return func(x *exchange.Exchange) bool {
		v, set := r.verified(x), requirementsFor(x)
		if v == nil || set.NamesServiceOf(v.proves) {
			return ask(x)
		}
		d := requirement.Delivery{Clusters: set.ProtectedAs(r.auth.cluster.in(tableOf(x)).Planned), Target: v.proves.AuthTarget, Aside: true}
		if !v.proves.NeedsOnlyStatus() {
			return admitUnless(x, v.failure(x, d)) && ask(x)
		}
		f := set.Check(x, v.proves, d, func(*requirement.Rule) {})
		accepted := ask(x)
		switch {
		case f == nil:
		case x.Reason != errcode.ForwardAuthRefused.Name:
			x.Granted = nil
		case x.Response.Status < 400: // a redirect is useless without its headers
			admitUnless(x, f)
		default:
			x.Fail(exchange.Problem{Status: x.Response.Status, Code: x.Reason, Detail: "The service that checks requests has rejected this one."})
			x.Cause = f
		}
		return accepted
	}
}

// mayMove implements upstream.Options.MayMove. It reports whether a waiting request may go to the cluster to instead of the cluster
// from. The request was checked only for from, so to must have no further requirements.
func (g *Gateway) mayMove(from, to *plan.Cluster) bool {
	set := g.Table().requirements
	return !slices.ContainsFunc(set.ProtectedAs(to), func(id string) bool { return !slices.Contains(set.ProtectedAs(from), id) })
}

// mayDeliver implements upstream.Options.MayDeliver. It reports whether a request of the route r meets the live table's requirements
// for the cluster to and the given target.
func (g *Gateway) mayDeliver(x *exchange.Exchange, r *plan.Route, to *plan.Cluster, target []byte) bool {
	t := g.Table()
	d := requirement.Delivery{Clusters: t.requirements.ProtectedAs(to), Target: target}
	return t.requirements.Check(x, requirement.NewRoute(t.plan, r), d, func(*requirement.Rule) {}) == nil
}

// protectsDocument reports whether an enforced requirement selects the request for a service's OpenAPI document. That matters because
// the merged document is the same for all clients.
func (t *Table) protectsDocument(c *plan.Cluster, host []byte, path string) (protects bool) {
	d := requirement.Delivery{Clusters: t.requirements.ProtectedAs(c), Target: []byte(path), Aside: true}
	t.requirements.Select(&exchange.Exchange{OriginalHost: host}, d, func(r *requirement.Rule) { protects = protects || r.Enforced() })
	return protects
}

// RequirementStatus describes a requirement.
type RequirementStatus struct {
	ID   string `json:"id" doc:"its id; a file and the store can each have one with the same id"`
	Mode string `json:"mode" doc:"enforce, observe or invalid"`
}

// Requirements lists the requirements from the store and from the static files, by id.
func (t *Table) Requirements() (all []RequirementStatus) {
	for _, r := range t.plan.Requirements() {
		row := RequirementStatus{plan.IDOf(r.Key), cmp.Or(r.Mode, "enforce")}
		if r.Invalid {
			row.Mode = stateInvalid
		}
		all = append(all, row)
	}
	return all
}
