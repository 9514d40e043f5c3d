package cors

import (
	"fmt"
	"net/http"
	"slices"

	"grapevine/gateway/errcode"
	"grapevine/gateway/exchange"
)

const (
	requestMethod  = "Access-Control-Request-Method"
	requestHeaders = "Access-Control-Request-Headers"
)

// safelistedMethods are those that browsers use even if the response to a preflight doesn't list them.
var safelistedMethods = []string{"GET", "HEAD", "POST"}

// IsPreflight reports whether r is a CORS preflight. With this request, a browser asks whether a page may send
// another request.
func IsPreflight(r *exchange.Request) bool {
	return r.Method == http.MethodOptions && r.Fields.Has(requestMethod) && r.Fields.Has("Origin")
}

// Announced returns the method of the request that a preflight announces, and the list of the headers that the page
// sets in this request. The list is never nil.
func Announced(preflight *exchange.Request) (method string, headers []byte) {
	if headers = preflight.Fields.Get(requestHeaders); headers == nil {
		headers = []byte{}
	}
	return string(preflight.Fields.Get(requestMethod)), headers
}

// Request returns the step that responds to preflights. The step also refuses WebSockets from pages that may not read
// responses, because browsers send no preflight for WebSockets and allow them for all pages.
func (p *Policy) Request() exchange.Step {
	if p == nil {
		return exchange.Step{}
	}
	return exchange.Step{Name: "cors", Request: p.request}
}

func (p *Policy) request(x *exchange.Exchange) bool {
	if x.Origin = x.Request.Fields.Get("Origin"); x.Origin == nil {
		x.Origin = []byte{} // not nil, so that originOf ignores an Origin header that the route adds later
		return true
	}
	if x.DryRun != nil {
		x.DryRun.Note(p.explain(x))
	}
	if p.Answer(x) {
		return false
	}
	if x.Request.Upgrade != "" && !p.origins.contain(x.Origin) && !sameHost(x.Origin, &x.Request) {
		refuse(x)
		return false
	}
	return true
}

// Answer responds to a preflight and returns true. The step that Response returns adds the CORS fields later. Answer
// returns false if the request is not a preflight, or p is nil.
func (p *Policy) Answer(x *exchange.Exchange) bool {
	if p == nil || !IsPreflight(&x.Request) {
		return false
	}
	if !p.origins.contain(originOf(x)) {
		refuse(x)
		return true
	}
	x.DropResponse()
	x.Response.Status = http.StatusNoContent
	return true
}

func refuse(x *exchange.Exchange) {
	x.Fail(errcode.OriginNotAllowed.Problem(fmt.Sprintf("Pages of %s may not use this URL: cors.origins does not contain their origin.", originOf(x))))
}

// explain describes, for a dry run, whether the page can send the request and read the response.
func (p *Policy) explain(x *exchange.Exchange) string {
	if !p.origins.contain(x.Origin) {
		return fmt.Sprintf("pages of %s can't read the response, because cors.origins does not contain their origin", x.Origin)
	}
	method := x.Request.Method
	if IsPreflight(&x.Request) {
		method, _ = Announced(&x.Request)
	}
	if p.methods != nil && !slices.Contains(p.methods, method) && !slices.Contains(safelistedMethods, method) {
		return fmt.Sprintf("pages of %s can't use %s, because cors.methods does not contain it", x.Origin, method)
	}
	return fmt.Sprintf("pages of %s can read the response", x.Origin)
}
