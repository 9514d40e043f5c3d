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

// isExempt reports whether a rate limit ignores a request. That is so only below /.well-known. There, the limit in
// gateway/config/edge ignores all requests. A route's limit ignores only a GET or HEAD without credentials, which can't be used
// to guess a password.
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

// hasRouteCredential is set for a request that may carry a credential which its route accepts.
var hasRouteCredential exchange.Slot[bool]

// WithCredentialsOf wraps the step of a rate limit, so that isExempt also recognizes the credentials of this route: its API keys,
// and the usual inputs of its forwardAuth service. The limit runs before these are checked, so their presence alone counts.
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
