package rate

import (
	"bytes"
	"slices"

	"grapevine/gateway/exchange"
	"grapevine/gateway/spec"
)

// isWellKnown reports whether a request is below the prefix of RFC 8615. Other servers depend on its resources, such as key
// sets and ACME challenges.
func isWellKnown(x *exchange.Exchange) bool { return under(x.Request.Target, "/.well-known") }

// isExempt reports whether a policy's limit ignores a request. Below /.well-known, the limit of the edge ignores all requests, and
// the limit of a route only anonymous reads, which can't test a password.
func isExempt(x *exchange.Exchange) bool {
	if !isWellKnown(x) {
		return false
	}
	if x.Route == "" { // the edge comes before the choice of a route
		return true
	}
	r := &x.Request
	reads := r.Method == "GET" || r.Method == "HEAD"
	hasCredential := r.Fields.Has("Authorization") || x.QueryToken != nil || hasRouteCredential.Get(x)
	return reads && !hasCredential && !isIdentified(x)
}

var hasRouteCredential exchange.Slot[bool]

// WithCredentialsOf returns a policy's step that also recognizes the API keys of a route, and the usual credentials for its
// authentication service. A request with one of them is not anonymous, even before it has been checked.
func WithCredentialsOf(route *spec.Route, step exchange.Step) exchange.Step {
	var headers []string
	inQuery := false
	if c := route.Credentials; c != nil && c.APIKey != nil {
		headers = append(headers, c.APIKey.HeaderName())
		inQuery = c.APIKey.Query != ""
	}
	if auth := route.ForwardAuth; auth != nil {
		headers = append(headers, "Cookie", "X-API-Key")
		for _, name := range auth.RequestHeaders {
			headers = append(headers, string(name))
		}
		inQuery = true
	}
	if headers == nil {
		return step
	}
	admit := step.Request
	step.Request = func(x *exchange.Exchange) bool {
		if isWellKnown(x) {
			mayBeInQuery := inQuery && bytes.IndexByte(x.Request.Target, '?') >= 0
			hasRouteCredential.Set(x, mayBeInQuery || slices.ContainsFunc(headers, x.Request.Fields.Has))
		}
		return admit(x)
	}
	return step
}
