package limit

import (
	"fmt"

	"grapevine/gateway/errcode"
	"grapevine/gateway/errcode/failure"
	"grapevine/gateway/exchange"
	"grapevine/gateway/spec"
)

type limits struct {
	requests  int64 // at the same time; 0: no limit
	longLived int64 // connections at the same time; 0: no limit
	body      int64 // bytes of a request's body; 0: no limit
	inside    *Gates
	shed      func()
	ofTenant  bool // the limits belong to a tenant, not to a route
}

// New returns the step that enforces a route's limits, or the zero Step if it has none. inside counts the route's
// requests and long-lived connections in flight. shed is called for each request that is refused because of too many
// requests or connections.
func New(s *spec.Limits, inside *Gates, shed func()) exchange.Step {
	return newStep(s, inside, shed, false)
}

// OfTenant is like New, for the limits of a tenant.
func OfTenant(s *spec.Limits, inside *Gates, shed func()) exchange.Step {
	return newStep(s, inside, shed, true)
}

func newStep(s *spec.Limits, inside *Gates, shed func(), ofTenant bool) exchange.Step {
	if s == nil || s.MaxConcurrent == 0 && s.MaxLongLived == 0 && s.MaxBodyBytes == 0 {
		return exchange.Step{}
	}
	l := &limits{
		requests: int64(s.MaxConcurrent), longLived: int64(s.MaxLongLived), body: int64(s.MaxBodyBytes),
		inside: inside, shed: shed, ofTenant: ofTenant,
	}
	return exchange.Step{Name: "limits", Request: l.admit}
}

// admit refuses a request that exceeds a limit. A body of unknown length is checked while it is read.
func (l *limits) admit(x *exchange.Exchange) bool {
	if l.body > 0 && x.Request.ContentLength > l.body {
		l.govern(x, "limits.maxBodyBytes")
		FailBody(x, l.body)
		return false
	}
	if l.longLived > 0 && !l.enter(x, &l.inside.LongLived, l.longLived, "long-lived connections open", IsLongLived(&x.Request)) {
		l.govern(x, "limits.maxLongLived")
		FailLongLived(x, fmt.Sprintf("%s has reached its limit of %d long-lived connections.", l.owner(x), l.longLived))
		return false
	}
	if l.requests > 0 && !l.enter(x, &l.inside.Requests, l.requests, "requests in flight", true) {
		l.govern(x, "limits.maxConcurrent")
		x.Fail(errcode.Overloaded.Problem(fmt.Sprintf("%s has reached its limit of %d concurrent requests.", l.owner(x), l.requests),
			failure.RetryAfter))
		return false
	}
	if l.body > 0 && x.Request.Body != nil && x.Request.ContentLength < 0 {
		x.Request.Body = Body(x.Request.Body, l.body)
	}
	return true
}

// enter counts a request at the gate until it has finished. It returns false if the limit is reached. If the limit
// doesn't apply to a request, the request always enters and is not counted.
func (l *limits) enter(x *exchange.Exchange, g *Gate, most int64, what string, concerned bool) bool {
	if x.DryRun != nil {
		x.DryRun.Note(fmt.Sprintf("%d of %d %s", g.Now(), most, what))
		return !concerned || g.Now() < most
	}
	if !concerned {
		return true
	}
	if !g.Enter(most) {
		l.shed()
		return false
	}
	if g == &l.inside.Requests {
		g.HoldRequest(x)
	} else {
		x.OnFinish(g)
	}
	return true
}

// govern tells a dry run which field rejects the request.
func (l *limits) govern(x *exchange.Exchange, field string) {
	switch {
	case x.DryRun == nil:
	case l.ofTenant:
		x.DryRun.GovernedBy(field + errcode.InTenant)
	default:
		x.DryRun.GovernedBy(field + errcode.InRoute)
	}
}

// owner names the route or tenant that the limits belong to.
func (l *limits) owner(x *exchange.Exchange) string {
	if l.ofTenant {
		return "Tenant " + x.Tenant
	}
	return "Route " + x.Route
}

// FailBody answers with 413 to a request whose body is larger than limit bytes.
func FailBody(x *exchange.Exchange, limit int64) {
	x.Fail(errcode.BodyTooLarge.Problem(fmt.Sprintf("The request's body is larger than the limit of %s.", spec.Size(limit))))
}
