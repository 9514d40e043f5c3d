package gateway

import (
	"fmt"
	"time"

	"grapevine/gateway/errcode"
	"grapevine/gateway/exchange"
	"grapevine/gateway/routing"
)

// A schedule is a condition that each request compares with the clock. The table is the same before and after it.

// schedule returns nil if the route is always active. An invalid route is, because its schedule may be incomplete.
func (r *route) schedule() *routing.Schedule {
	if r.planned.Invalid || len(r.rules) == 0 {
		return nil
	}
	return r.rules[0].Schedule()
}

// newInactiveRoute returns the route that responds in the place of an inactive one, as if there were no route.
func (t *Table) newInactiveRoute(inactive *route) *route {
	r := &route{id: inactive.id, planned: inactive.planned, routeState: &routeState{pages: t.pages, cors: t.cors}}
	r.metrics.Store(t.gateway.metrics.of(t.routes.Get(inactive.planned.Key)))
	fail := func(x *exchange.Exchange) bool { return inactive.failInactive(x, t.now) }
	r.chain.Store(refusal(t.unrouted, t.cors.Request(), exchange.Step{Name: "schedule", Request: fail}))
	return r
}

func (r *route) failInactive(x *exchange.Exchange, now func() time.Time) bool {
	if x.DryRun != nil {
		why := r.rules[len(r.rules)-1].Schedule().WhyInactive(now()) // of an invalid route, only the last rule has conditions
		x.DryRun.GovernedBy("activeFrom and activeUntil in gateway/routes/" + r.id)
		errcode.NoRoute.Predict(x, fmt.Sprintf("Route %s is inactive: %s. It restricts access, so no more open route receives its requests.", r.id, why))
	}
	x.Fail(errcode.NoRoute.Problem(noRoute))
	return false
}
