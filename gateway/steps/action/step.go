package action

import (
	"bytes"
	"errors"

	"grapevine/gateway/errcode"
	"grapevine/gateway/exchange"
	"grapevine/gateway/spec"
)

// NewAnswer returns the step of a route that responds itself, with a redirect or fixed content, or the zero Step
// for a route that forwards.
func NewAnswer(r *spec.Route) exchange.Step {
	var answer exchange.Handler
	switch {
	case r.Redirect != nil:
		answer = NewRedirect(r)
	case r.Respond != nil:
		answer = NewRespond(r.Respond)
	default:
		return exchange.Step{}
	}
	fixed := r.Labels[closedLabel] == ""
	return exchange.Step{Name: "answer", Request: func(x *exchange.Exchange) bool {
		x.Fixed = fixed
		answer.Serve(x)
		return false
	}}
}

// closedLabel is kuberoutes.Closed. The error of such a route is no operator's choice.
const closedLabel = "closed"

// request holds a route's changes to its requests.
type request struct {
	target        *Target
	fields        *Headers
	forwardPrefix bool
}

// NewRequest returns the step that changes the path, query and header fields of requests, or the zero Step if
// the route changes none.
func NewRequest(r *spec.Route) exchange.Step {
	c := &request{target: NewTarget(r)}
	if r.Changes != nil {
		c.fields, c.forwardPrefix = NewHeaders(r.Changes.Request), r.Changes.ForwardPrefix
	}
	if c.target.changesNothing() && c.fields == nil {
		return exchange.Step{}
	}
	return exchange.Step{Name: "transforms", Request: c.apply}
}

func (c *request) apply(x *exchange.Exchange) bool {
	target, err := c.target.Apply(splitTarget(x.Request.Target))
	if err != nil {
		Refuse(x, err)
		return false
	}
	if c.forwardPrefix {
		AppendPrefix(x, c.target.removed(x.Request.Target, target))
	}
	x.Request.Target = target
	c.fields.applyToRequest(&x.Request)
	return true
}

// AppendPrefix adds a removed part of the path to X-Forwarded-Prefix, which a trusted proxy or an earlier step may have
// set.
func AppendPrefix(x *exchange.Exchange, removed []byte) {
	const name = "X-Forwarded-Prefix"
	if len(removed) > 0 {
		above := bytes.TrimSuffix(x.Request.Fields.Get(name), []byte("/"))
		x.Request.Fields.Set(name, x.Keep(append(append(x.Scratch(), above...), removed...)))
	}
}

// NewResponse returns the step that changes the fields of responses, or the zero Step if the route changes none.
func NewResponse(r *spec.Route) exchange.Step {
	if r.Changes == nil || r.Changes.Response == nil {
		return exchange.Step{}
	}
	fields := NewHeaders(r.Changes.Response)
	forOthers := fields.without(r.Changes.Response.OnlySuccess)
	forErrors := forOthers.withoutCaching()
	return exchange.Step{Name: "response headers", Response: func(x *exchange.Exchange) {
		switch {
		case x.Reason != "" && x.Response.Status >= 400:
			forErrors.Apply(&x.Response.Fields)
		case spec.IsSuccess(x.Response.Status):
			fields.Apply(&x.Response.Fields)
		default:
			forOthers.Apply(&x.Response.Fields)
		}
	}}
}

// Refuse responds to a request whose path or query must not be forwarded. err is the reason.
func Refuse(x *exchange.Exchange, err error) {
	code := errcode.BadPath
	if _, ambiguous := errors.AsType[*exchange.QueryError](err); ambiguous {
		code = errcode.AmbiguousQuery
	}
	x.Fail(code.Problem(err.Error()))
}
