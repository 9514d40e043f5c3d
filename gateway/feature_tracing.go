package gateway

import (
	"grapevine/gateway/exchange"
	"grapevine/gateway/internal/headers"
	"grapevine/gateway/internal/spans"
	"grapevine/gateway/plan"
	"grapevine/gateway/spec"
)

// Tracing returns the section gateway/config/tracing, or nil if tracing is off.
func (t *Table) Tracing() *spec.Tracing { return t.plan.Settings.Tracing }

// pathOfRoute returns the path of a route as lists show it, or "" if there is no such route.
func (t *Table) pathOfRoute(id string) string {
	if r := t.routes.Get(plan.RoutePrefix + id); r != nil {
		return pathOf(r.planned.Spec)
	}
	return ""
}

// correlate sets the correlation id of a request, and begins its trace.
func (t *Table) correlate(x *exchange.Exchange) {
	if client, own := headers.Correlate(x, t.tracer != nil); t.tracer != nil {
		t.tracer.Start(x, client, own)
	}
}

func (t *Table) newTracer() *spans.Tracer {
	return spans.NewTracer(t.plan.Settings.Tracing, spans.Options{Export: t.gateway.options.Spans, Trusts: t.trust.Forwarding.Includes, PathOf: t.pathOfRoute})
}
