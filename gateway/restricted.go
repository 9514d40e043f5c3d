package gateway

import (
	"bytes"
	"cmp"
	"fmt"
	"sync"

	"grapevine/gateway/cors"
	"grapevine/gateway/exchange"
	"grapevine/gateway/internal/errcode"
	"grapevine/gateway/plan"
	"grapevine/gateway/routing"
	"grapevine/gateway/spec"
)

// guards keeps announcements from opening restricted routes. A request's guard is the restricted route that would get
// it without announcements. The request is served by a copy of the chosen route that has the guard's restrictions. See
// docs/design/security.md#access-rules.
type guards struct {
	// compiler builds a copy when a request first needs it, because most pairs of routes never share a request. So it
	// runs on many goroutines, and only for announced routes, which have no rate limit, mirror or files.
	compiler *compiler
	copies   sync.Map // from guardedRoute to *route
	compared sync.Map // from guardedRoute to the result of moreOpen

	findHosts sync.Once
	hosts     map[hostAt]*route // see ownerOfHost
}

type guardedRoute struct {
	route, guard *route
	metered      *route // see meteredRoute; it or guard may be nil
	standbys     uint64 // see standbysFor
	elsewhere    bool   // the guard is on other listeners than the request
}

// newGuards returns nil if no route restricts access or has a schedule, none is generated, there is no quota or plan, and
// all services simply serve.
func (c *compiler) newGuards() *guards {
	counts, own := c.plan.Counts, c.plan.Settings.OpenAPIRoute
	restricts := counts.Restricted > 0 || (own != nil && own.Restricted)
	if !restricts && counts.Scheduled+counts.Generated+counts.Inactive+counts.WithStandby == 0 && !c.planSteps.any() {
		return nil
	}
	return &guards{compiler: c.late}
}

// route returns the route that serves a request, given its match in the table. g may be nil.
func (g *guards) route(q *routing.Request, m routing.Match) (*route, error) {
	if g.claim(q, m) != nil {
		return g.withoutGenerated(q)
	}
	return g.unclaimed(q, m)
}

// unclaimed is route for a match that generated routes have not influenced, or may.
func (g *guards) unclaimed(q *routing.Request, m routing.Match) (*route, error) {
	if g == nil || m.Err != nil {
		return routeOf(m.Rule), m.Err
	}
	r, err := g.guarded(q, m)
	if err != nil {
		return r, err
	}
	if kept := g.keptByService(q, m.Rule, r); kept != nil {
		return g.unclaimed(q, routing.Match{Rule: kept})
	}
	return g.unlessClosed(q, m.Rule, r), nil
}

// guarded returns the matched route, with the restrictions of its guard if it has one.
func (g *guards) guarded(q *routing.Request, m routing.Match) (*route, error) {
	r := routeOf(m.Rule)
	if r == nil {
		return nil, nil
	}
	t := g.compiler.Table
	if !m.Rule.Announced && (t.plan.Counts.RestrictedReplaced == 0 || r.planned == t.plan.Settings.OpenAPIRoute) {
		return r, nil
	}
	if m.Rule.Announced && t.plan.Counts.WithListeners > 0 {
		if guard := routeOf(t.trie.Reserved(q)); guard != nil {
			return g.copyOf(guardedRoute{route: r, guard: guard, elsewhere: true}), nil
		}
	}
	found := t.trie.Guard(q, m.Rule, t.replaced)
	if m.Rule.Announced && t.openAPI != nil {
		if own := t.preferOpenAPI(q, found); own.Rule != nil && own.Rule.Restricted {
			found = own
		}
	}
	guard := routeOf(found.Rule)
	if guard == nil && r.replaced != nil && r.replaced.planned.Restricted { // they hold for the service under any path
		guard = r.replaced
	}
	if found.Err != nil {
		return r, found.Err
	}
	pair := guardedRoute{route: r, guard: guard}
	if m.Rule.Announced && t.planSteps.any() {
		pair.metered = g.meteredRoute(q, m.Rule, guard)
	}
	if m.Rule.Announced && r.planned.Cluster.Standbys() != nil {
		pair.standbys = r.standbysFor(q)
	}
	if pair.guard == nil && pair.metered == nil && pair.standbys == 0 {
		return r, nil
	}
	return g.copyOf(pair), nil
}

// meteredRoute returns the route whose quotas and unlimitedClients apply to a request for an announced rule, or nil. If no
// route has a quota, unlimitedClients still matter for plans. guard may be nil.
func (g *guards) meteredRoute(q *routing.Request, taken *routing.Rule, guard *route) *route {
	t := g.compiler.Table
	candidates := [...]*route{guard, routeOf(t.trie.Hidden(q, taken, t.replaced)), routeOf(taken).replaced}
	for _, r := range candidates {
		if r != nil && t.plan.HasQuota(r.planned) {
			return r
		}
	}
	for _, r := range candidates {
		if r != nil && !r.planned.Blocked && len(r.planned.Spec.UnlimitedClients) > 0 {
			return r
		}
	}
	return nil
}

func (g *guards) copyOf(pair guardedRoute) *route {
	built, ok := g.copies.Load(pair)
	if !ok {
		built, _ = g.copies.LoadOrStore(pair, g.compiler.newGuardedRoute(pair))
	}
	return built.(*route)
}

// typical returns the route that serves a request for the first host and the shortest path of an announced route. It
// returns any other route unchanged.
func (g *guards) typical(r *route) *route {
	if r.planned.Layer != plan.LayerAnnounced {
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
	guarded, _ := g.route(q, routing.Match{Rule: r.rules[0]})
	return guarded
}

func (c *compiler) newGuardedRoute(pair guardedRoute) *route {
	r, guard := pair.route, pair.guard
	own := c.programOf(r)
	guarded := &route{
		id: r.id, planned: r.planned, rules: r.rules, policy: r.policy,
		cluster: r.cluster, lazy: r.lazy, split: r.split, replaced: r.replaced, routeState: new(*r.routeState),
	}
	guarded.guard, guarded.metered = guard, pair.metered
	guarded.metrics.Store(c.gateway.metrics.of(r))
	if pair.elsewhere {
		guarded.program.Store(refusal(own.lastSteps(), exchange.Step{Name: "route of other listeners", Request: guarded.failElsewhere}))
		return guarded
	}
	if r.planned.Layer != plan.LayerAnnounced {
		// The announced route that replaces the guard has other paths. The guard's requests must not fall through to r.
		guarded.program.Store(refusal(own.lastSteps(), exchange.Step{Name: "replaced route", Request: guarded.failReplaced}))
		return guarded
	}
	guarded.planned = c.withStandbys(guarded.planned, pair.standbys)
	if guard != nil {
		guarded.planned = guarded.planned.WithRestrictionsOf(guard.planned)
	}
	if pair.metered != nil {
		guarded.planned = guarded.planned.WithQuotasOf(pair.metered.planned)
	}
	if guarded.planned.Blocked {
		guarded.cluster = nil
	} else if guard != nil {
		guarded.auth, guarded.policy = guard.auth, routing.NewPolicy(guarded.planned.Spec)
	}
	if own := guarded.planned.CORS(); own != nil {
		guarded.cors = cors.New(own)
	}
	guarded.resource = c.newResource(guarded)
	p := c.steps(guarded)
	p.forwardPolicy = own.forwardPolicy.For(guarded.planned)
	guarded.program.Store(p)
	return guarded
}

func (r *route) failReplaced(x *exchange.Exchange) bool {
	if x.DryRun != nil {
		errcode.NoRoute.Predict(x, fmt.Sprintf("The request belongs to the restricted route %s of a file. Instances announce that route with another path.", r.guard.id))
	}
	x.Fail(errcode.NoRoute.Problem(noRoute))
	return false
}

func (r *route) failElsewhere(x *exchange.Exchange) bool {
	if x.DryRun != nil {
		errcode.NoRoute.Predict(x, fmt.Sprintf("The request belongs to route %s, which is on other listeners. An announced route can't take its paths.", r.guard.id))
	}
	x.Fail(errcode.NoRoute.Problem(noRoute))
	return false
}

// guardNote returns the step that names the guard in explanations, or the zero Step if r has none.
func (r *route) guardNote() exchange.Step {
	if r.guard == nil {
		return exchange.Step{}
	}
	return exchange.Step{Name: "inherited restrictions", Request: func(x *exchange.Exchange) bool {
		if x.DryRun != nil {
			x.DryRun.Note(fmt.Sprintf("those of the %s route %s, which would get the request without announcements", r.guard.planned.Layer, r.guard.id))
		}
		return true
	}}
}

// newReplacedRoute builds what guards need of a file's route that an announced route replaces. planned may be nil.
// before is the previous route with the id, or nil.
func (c *compiler) newReplacedRoute(planned *plan.Route, before *route) *route {
	if planned == nil {
		return nil
	}
	r := &route{id: planned.ID, planned: planned, routeState: new(routeState)}
	r.rules = planned.Rules(r)
	for _, rule := range r.rules {
		c.replacing.Insert(rule)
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
