package gateway

import (
	"reflect"
	"sync/atomic"

	"grapevine/gateway/exchange"
	"grapevine/gateway/plan"
	"grapevine/gateway/spec"
	"grapevine/gateway/upstream"
)

// chain has the steps of a route, and its policy for forwarding. It is needed only after a request has matched the route, and is
// immutable.
type chain struct {
	steps         exchange.Steps
	last          int             // number of steps at the end that are from compiler.lastSteps
	forwardPolicy upstream.Policy // zero unless the route forwards to one cluster

	verifyAt int                           // number of steps before the check of requirements
	verified atomic.Pointer[verifiedRoute] // nil until a request needs it, see Table.stepsFor
}

// newChain builds the chain of a route.
func (c *compiler) newChain(r *route) *chain {
	c.gateway.metrics.of(r) // creates the route's metrics, on which the steps rely
	p := c.steps(r)
	if planned := r.planned; !planned.Invalid && planned.Cluster != nil {
		p.forwardPolicy = upstream.NewPolicy(c.plan.Settings, planned, planned.Cluster.Policy)
	}
	return p
}

// refusal returns the chain of a route that rejects all requests. The first steps do the rejecting. The last ones are a result of
// compiler.lastSteps.
func refusal(last exchange.Steps, first ...exchange.Step) *chain {
	steps := exchange.JoinSteps(first, last) // without the zero Steps of first
	return &chain{steps: steps, last: len(last), verifyAt: len(steps) - len(last)}
}

// lastSteps returns the steps at the end of the chain that came from compiler.lastSteps.
func (p *chain) lastSteps() exchange.Steps { return p.steps[len(p.steps)-p.last:] }

// chainOf returns the chain of one of the table's routes. The chain of a plain route is built on first use, because a
// node never uses most routes of a large table. All tables that share a route would build the same.
func (t *Table) chainOf(r *route) *chain {
	if r.chain.Load() == nil {
		r.chain.CompareAndSwap(nil, t.lazyCompiler.newChain(r))
	}
	return r.chain.Load()
}

// isPlain reports whether a route only selects and forwards requests. Its steps have no state and take microseconds
// to build. A route with any field that isn't listed here is not plain.
func isPlain(r *plan.Route) bool {
	if r.Invalid || r.Cluster == nil || r.Tokens != nil || len(r.Steps) > 0 {
		return false
	}
	rest := *r.Spec
	rest.Meta, rest.RouteID, rest.Enabled, rest.Order, rest.Type = spec.Meta{}, "", nil, 0, ""
	rest.Path, rest.Hosts, rest.Methods, rest.Headers, rest.Query, rest.CaseInsensitive = "", nil, nil, nil, nil, false
	rest.ExactPath, rest.Listeners, rest.ServeProbePaths = false, nil, false
	rest.Backends, rest.Cluster, rest.PathRemovePrefix, rest.PathPrefix = nil, "", "", ""
	rest.Timeout, rest.IdleTimeout, rest.Retry, rest.AllowAnonymous = 0, 0, nil, false
	rest.InheritAccess = false
	return reflect.ValueOf(&rest).Elem().IsZero()
}
