package gateway

import (
	"fmt"
	"time"

	"grapevine/gateway/exchange"
	"grapevine/gateway/internal/errcode"
	"grapevine/gateway/routing"
)

// A schedule is a condition that each request compares with the clock. The table is the same before and after it.

// schedule returns nil if the route is always active. A blocked route is, because its schedule may be incomplete.
func (r *route) schedule() *routing.Schedule {
	if r.planned.Blocked || len(r.rules) == 0 {
		return nil
	}
	return r.rules[0].Schedule()
}

// unlessClosed returns r, which serves the matched rule taken. If the request has passed an inactive route that is
// stricter, it returns a route that responds with 404. r and taken may be nil.
func (g *guards) unlessClosed(q *routing.Request, taken *routing.Rule, r *route) *route {
	if r != nil && r.guard != nil && r.guard.schedule() != nil && !r.guard.schedule().Active(q.Now()) {
		return g.closed(r.guard)
	}
	if q.At.IsZero() { // the request has met no schedule
		return r
	}
	t := g.compiler.Table
	builtIn := r != nil && r.planned == t.plan.Settings.OpenAPIRoute // it only yields to routes that name its paths
	stricter := t.trie.Inactive(q, taken, t.replaced, func(rule *routing.Rule) bool {
		return (!builtIn || rule.Regex != nil || rule.Path.Literals() > 0) && g.moreOpen(r, routeOf(rule))
	})
	if stricter == nil {
		return r
	}
	return g.closed(routeOf(stricter))
}

// moreOpen reports whether r, which may be nil, admits callers that an inactive route would reject.
func (g *guards) moreOpen(r, inactive *route) bool {
	pair := guardedRoute{route: r, guard: inactive}
	result, ok := g.compared.Load(pair)
	if !ok {
		if r == nil {
			result = g.compiler.plan.MoreOpen(nil, inactive.planned)
		} else {
			result = g.compiler.plan.MoreOpen(r.planned, inactive.planned)
		}
		g.compared.Store(pair, result)
	}
	return result.(bool)
}

// closed returns the route that responds in the place of an inactive one, as if there were no route.
func (g *guards) closed(inactive *route) *route {
	key := guardedRoute{guard: inactive}
	if built, ok := g.copies.Load(key); ok {
		return built.(*route)
	}
	t := g.compiler.Table
	r := &route{id: inactive.id, planned: inactive.planned, routeState: &routeState{pages: t.pages, cors: t.cors}}
	r.metrics.Store(t.gateway.metrics.of(t.routes.Get(inactive.planned.Key)))
	fail := func(x *exchange.Exchange) bool { return inactive.failInactive(x, t.now) }
	r.program.Store(refusal(t.unrouted, t.cors.Request(), exchange.Step{Name: "schedule", Request: fail}))
	built, _ := g.copies.LoadOrStore(key, r)
	return built.(*route)
}

func (r *route) failInactive(x *exchange.Exchange, now func() time.Time) bool {
	if x.DryRun != nil {
		why := r.rules[len(r.rules)-1].Schedule().WhyInactive(now()) // of a blocked route, only the last rule has conditions
		x.DryRun.GovernedBy("activeFrom and activeUntil in gateway/routes/" + r.id)
		errcode.NoRoute.Predict(x, fmt.Sprintf("Route %s is inactive: %s. It restricts access, so no more open route receives its requests.", r.id, why))
	}
	x.Fail(errcode.NoRoute.Problem(noRoute))
	return false
}
