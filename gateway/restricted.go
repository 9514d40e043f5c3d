package gateway

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"
	"sync"

	"grapevine/gateway/errcode"
	"grapevine/gateway/exchange"
	"grapevine/gateway/plan"
	"grapevine/gateway/plan/selection"
	"grapevine/gateway/routing"
	"grapevine/gateway/spec"
	"grapevine/gateway/steps/cors"
)

// This file builds the routes for requests that are not simply served by the route that they match. A route must not lift the
// restrictions of a configured route that protects its path. That configured route is called its "guard". For example, an
// operator's route /shop/{**rest} needs a token, and a service announces /shop/cart. Requests for /shop/cart then go to the service,
// but still need the token.
//
// Package selection makes these decisions. This file turns each decision into a "derived" route: a copy of the matched route with the
// guard's restrictions, or a route that refuses the request.

// derivedRoutes caches the derived routes of a table.
type derivedRoutes struct {
	// compiler builds a route when a request first needs it, because most pairs of routes never share a request. So it
	// runs on many goroutines, and must not change the state of a feature.
	compiler *compiler
	built    sync.Map // from selection.DecisionKey to *route
}

// newSelection returns the selection.Table that decides which route serves a request. The tries of t must be complete.
func (t *Table) newSelection(previous *Table) selection.Table {
	return selection.Table{
		Plan: t.plan, Served: t.trie, Replaced: t.replacedTrie, OpenAPI: t.openAPI,
		Protections: previous.selection.Protections.Next(previous.plan, t.plan),
		Metered:     t.planSteps.any(), HealthOf: t.healthOf, Cache: new(selection.Cache),
	}
}

// healthOf returns the cluster of a rule's route, which knows the health of its destinations, or nil if there is none.
func (t *Table) healthOf(rule *routing.Rule) selection.Health {
	if cluster := routeOf(rule).cluster.in(t); cluster != nil {
		return cluster
	}
	return nil
}

// Planned implements selection.Entry. It returns the route's configuration.
func (r *route) Planned() *plan.Route { return r.planned }

// Replaced implements selection.Entry. It returns the route of a file in whose place this announced route is served, or nil.
func (r *route) Replaced() *plan.Route {
	if r.replaced == nil {
		return nil
	}
	return r.replaced.planned
}

// Memo implements selection.Entry.
func (r *route) Memo() *selection.Memo { return &r.memo }

// routeFor returns the route that serves a request, given its match in the table.
func (t *Table) routeFor(q *routing.Request, m routing.Match) (*route, error) {
	if t.derived == nil || (!t.hasRules && !t.selection.EvadesLimits(q.Path)) {
		return routeOf(m.Rule), m.Err
	}
	result := t.selection.Decide(q, m)
	if result.IsPlain() {
		return routeOf(result.Rule), result.Err
	}
	return t.derived.route(result.Decision), nil
}

// route returns the derived route for a decision, and builds it on first use.
func (all *derivedRoutes) route(d selection.Decision) *route {
	built, ok := all.built.Load(d.Key())
	if !ok {
		built, _ = all.built.LoadOrStore(d.Key(), all.compiler.newDerivedRoute(d))
	}
	return built.(*route)
}

// compiledRoute returns the table's compiled route for a route of its plan. It returns nil if planned is nil.
func (t *Table) compiledRoute(planned *plan.Route) *route {
	switch planned {
	case nil:
		return nil
	case t.plan.Settings.OpenAPIRoute:
		return t.openAPIRoute
	}
	r := t.routes.Get(planned.Key) // nil if it is disabled
	if r != nil && planned == r.Replaced() {
		return r.replaced
	}
	if r != nil && r.planned != planned {
		if at := slices.IndexFunc(r.rules, func(rule *routing.Rule) bool { return routeOf(rule).planned == planned }); at >= 0 {
			return routeOf(r.rules[at]) // a side route
		}
	}
	return r
}

// typicalServingRoute returns the route that serves a typical request of r, so that lists can show which restrictions r inherits.
// That request is a GET for the first host and the shortest path of r. It returns r if r inherits no restrictions, or has no path
// template.
func (t *Table) typicalServingRoute(r *route) *route {
	if (!r.planned.InheritsAccess() && t.guardsOf(r) == nil) || len(r.rules) == 0 || r.rules[0].Regex != nil {
		return r
	}
	var path bytes.Buffer
	for _, s := range r.rules[0].Path.Segments {
		if s.Kind != spec.CatchAll {
			path.WriteString("/" + s.Text)
		}
	}
	if path.Len() == 0 {
		path.WriteByte('/')
	}
	q := &routing.Request{Method: "GET", Path: path.Bytes()}
	if hosts := r.rules[0].Hosts; len(hosts) > 0 {
		q.Host = []byte(hosts[0]) // a wildcard matches its own text
	}
	if listeners := r.planned.Spec.Listeners; len(listeners) > 0 {
		q.Listener = listeners[0]
	}
	guarded, _ := t.routeFor(q, routing.Match{Rule: r.rules[0]})
	return guarded
}

// newDerivedRoute builds the route that serves, or refuses, the requests with a decision.
func (c *compiler) newDerivedRoute(d selection.Decision) *route {
	r := c.compiledRoute(d.Route)
	if d.Closed == selection.Inactive {
		return c.newInactiveRoute(r)
	}
	own := c.chainOf(r)
	guarded := &route{
		id: r.id, planned: c.selection.Effective(d), rules: r.rules, policy: r.policy,
		cluster: r.cluster, lazy: r.lazy, split: r.split, replaced: r.replaced, routeState: new(*r.routeState),
	}
	guarded.decision, guarded.guard, guarded.metered = &d, d.Guard, c.compiledRoute(d.Quota)
	guarded.metrics.Store(c.gateway.metrics.of(r))
	switch d.Closed {
	case selection.Reserved:
		guarded.chain.Store(refusal(own.lastSteps(), exchange.Step{Name: "route of other listeners", Request: guarded.failElsewhere}))
		return guarded
	case selection.Replaced:
		guarded.chain.Store(refusal(own.lastSteps(), exchange.Step{Name: "replaced route", Request: guarded.failReplaced}))
		return guarded
	case selection.Protected:
		guarded.chain.Store(refusal(own.lastSteps(), exchange.Step{Name: "protected path", Request: failProtected(d.Guard.ID)}))
		return guarded
	}
	if d.Withholds {
		guarded.withheld = withholdHeadersStep(c.selection.Withheld(d))
	}
	if guarded.planned.Invalid {
		guarded.dropContent()
	} else if d.Guard != nil {
		c.useGuards(guarded, d)
	}
	if own := guarded.planned.CORS(); own != nil {
		guarded.cors = cors.New(own)
	}
	guarded.resource = c.newResource(guarded)
	p := c.steps(guarded)
	p.forwardPolicy = own.forwardPolicy.For(guarded.planned)
	guarded.chain.Store(p)
	return guarded
}

// dropContent removes everything that could answer a request, such as clusters and files, from a derived route that is invalid.
func (r *route) dropContent() {
	r.cluster = nil
	r.lazy = nil
	r.split = nil
	r.routeState = &routeState{cors: r.cors, pages: r.pages, guard: r.guard, decision: r.decision}
}

// useGuards gives the derived route r the forward authentication and the credential checks of the decision's guards, and adapts its
// routing policy and its cache to them.
func (c *compiler) useGuards(r *route, d selection.Decision) {
	r.policy = routing.NewPolicy(r.planned.Spec)
	var ids []string
	if d.Overruled&plan.Who != 0 {
		r.auth = nil
	} else if d.Route.Spec.Credentials != nil {
		ids = append(ids, r.id)
	}
	for guard, overruled := range d.GuardsWithKinds() {
		if overruled&plan.Who != 0 {
			continue
		}
		r.auth = cmp.Or(c.compiledRoute(guard).auth, r.auth)
		if guard.Spec.Credentials != nil {
			ids = slices.Insert(ids, 0, guard.ID)
		}
	}
	r.credentials = new(c.gateway.credentials.SharedStep(ids, r.planned.Spec.Credentials))
	r.cache = c.guardedCache(r)
}

// failReplaced responds with 404. The request belongs to a restricted route of a file, which instances have replaced by a route with
// another path.
func (r *route) failReplaced(x *exchange.Exchange) bool {
	if x.DryRun != nil {
		errcode.NoRoute.Predict(x, fmt.Sprintf("The request belongs to the restricted route %s of a file. Instances announce that route with another path.", r.guard.ID))
	}
	x.Fail(errcode.NoRoute.Problem(noRoute))
	return false
}

// failElsewhere responds with 404. The request's path belongs to a route that exists only on other listeners.
func (r *route) failElsewhere(x *exchange.Exchange) bool {
	if x.DryRun != nil {
		errcode.NoRoute.Predict(x, fmt.Sprintf("The request belongs to route %s, which is on other listeners. An announced route can't take its paths.", r.guard.ID))
	}
	x.Fail(errcode.NoRoute.Problem(noRoute))
	return false
}

// guardNote returns the step that names the guard in explanations and records, or the zero Step if r has none.
func (r *route) guardNote() exchange.Step {
	if r.guard == nil {
		return exchange.Step{}
	}
	return exchange.Step{Name: "inherited restrictions", Request: func(x *exchange.Exchange) bool {
		x.RestrictedBy = r.guard.ID
		if x.DryRun != nil {
			x.DryRun.Note(fmt.Sprintf("those of the %s route %s, which protects this path", r.guard.Layer, r.guard.ID))
		}
		return true
	}}
}

// newReplacedRoute compiles a file's route in whose place an announced route is served. It builds only what the route needs to act as
// a guard: its rules and its forward authentication. It returns nil if planned is nil. before is the previous table's route with the
// same id, or nil.
func (c *compiler) newReplacedRoute(planned *plan.Route, before *route) *route {
	if planned == nil {
		return nil
	}
	r := &route{id: planned.ID, planned: planned, routeState: new(routeState)}
	r.rules = planned.Rules(r)
	for _, rule := range r.rules {
		c.replacedTrieEdit.Insert(rule)
	}
	c.useAuthService(r, before)
	return r
}

// configured returns the file's route that r replaces, or else r. r may be nil.
func (r *route) configured() *route {
	if r == nil {
		return nil
	}
	return cmp.Or(r.replaced, r)
}
