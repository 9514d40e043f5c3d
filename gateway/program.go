package gateway

import (
	"reflect"

	"grapevine/gateway/exchange"
	"grapevine/gateway/internal/upstream"
	"grapevine/gateway/plan"
	"grapevine/gateway/spec"
)

// program is the part of a route that is only needed after a request has matched it. It is immutable.
type program struct {
	steps         exchange.Steps
	last          int             // number of steps at the end that are from compiler.lastSteps
	forwardPolicy upstream.Policy // zero unless the route forwards to one cluster
}

func (c *compiler) newProgram(r *route) *program {
	c.gateway.metrics.of(r) // the steps rely on them
	p := c.steps(r)
	if planned := r.planned; !planned.Blocked && planned.Cluster != nil {
		p.forwardPolicy = upstream.NewPolicy(c.plan.Settings, planned, planned.Cluster)
	}
	return p
}

// refusal returns the program of a route that rejects all requests with the steps first. last are from
// compiler.lastSteps.
func refusal(last exchange.Steps, first ...exchange.Step) *program {
	return &program{steps: exchange.JoinSteps(first, last), last: len(last)}
}

func (p *program) lastSteps() exchange.Steps { return p.steps[len(p.steps)-p.last:] }

// programOf returns the program of one of the table's routes. That of a plain route is built on first use, because a
// node never uses most routes of a large table. All tables that share a route would build the same.
func (t *Table) programOf(r *route) *program {
	if r.program.Load() == nil {
		r.program.CompareAndSwap(nil, t.late.newProgram(r))
	}
	return r.program.Load()
}

// isPlain reports whether a route only selects and forwards requests. Its steps have no state and take microseconds
// to build. A route with any field that isn't listed here is not plain.
func isPlain(r *plan.Route) bool {
	if r.Blocked || r.Cluster == nil || r.Tokens != nil || len(r.Steps) > 0 {
		return false
	}
	rest := *r.Spec
	rest.Meta, rest.RouteID, rest.Enabled, rest.Order, rest.Type = spec.Meta{}, "", nil, 0, ""
	rest.Path, rest.Hosts, rest.Methods, rest.Headers, rest.Query, rest.CaseInsensitive = "", nil, nil, nil, nil, false
	rest.ExactPath, rest.Listeners = false, nil
	rest.Backends, rest.Cluster, rest.PathRemovePrefix, rest.PathPrefix = nil, "", "", ""
	rest.Timeout, rest.IdleTimeout, rest.Retry, rest.AllowAnonymous = 0, 0, nil, false
	return reflect.ValueOf(&rest).Elem().IsZero()
}
