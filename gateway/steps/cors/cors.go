// Package cors implements CORS (https://fetch.spec.whatwg.org/#http-cors-protocol). With CORS, a web page can read
// responses from another origin if the gateway allows it. Before some requests of a page, the browser sends a
// separate request to ask for permission, the preflight.
package cors

import (
	"slices"
	"strconv"
	"strings"
	"time"

	"grapevine/gateway/exchange"
	"grapevine/gateway/spec"
	"grapevine/internal/base/xslices"
)

// Policy defines which web pages may read responses. It is immutable. The steps of a nil Policy do nothing.
type Policy struct {
	origins origins
	echo    bool     // responses name the origin, although all are allowed
	methods []string // nil if all methods are allowed
	// The values of the header fields in responses. allowMethods is nil if all methods are allowed. allowHeaders is
	// nil if all headers are allowed. credentials is nil if credentials are not allowed.
	allowMethods, allowHeaders, credentials, expose, maxAge []byte
	// ownExpose is expose without the headers of the gateway, or nil.
	ownExpose []byte
}

const defaultMaxAge = 10 * time.Minute

// exposed lists response headers that scripts from allowed origins can always read. With these headers, a script can
// handle errors of the gateway, for example wait before it sends the request again.
var exposed = []string{"X-Correlation-ID", "Retry-After", "RateLimit", "RateLimit-Policy"}

var anyOrigin = []byte("*")

// New returns the policy for s, or nil if s is nil or disabled.
func New(s *spec.CORS) *Policy {
	if !s.IsEnabled() {
		return nil
	}
	p := &Policy{origins: newOrigins(s.Origins), echo: s.EchoOrigin, methods: xslices.Strings(s.Methods), ownExpose: list(xslices.Strings(s.ExposeHeaders))}
	if len(p.methods) == 0 {
		p.methods = safelistedMethods
	}
	if slices.Contains(p.methods, "*") {
		p.methods = nil
	}
	p.allowMethods = list(p.methods)
	if !slices.Contains(s.Headers, "*") {
		p.allowHeaders = list(xslices.Strings(s.Headers))
	}
	if s.Credentials {
		p.credentials = []byte("true")
	}
	p.expose = list(append(xslices.Strings(s.ExposeHeaders), exposed...))
	maxAge := defaultMaxAge
	if s.MaxAge > 0 {
		maxAge = time.Duration(s.MaxAge)
	}
	p.maxAge = strconv.AppendInt(nil, int64(maxAge/time.Second), 10)
	return p
}

// list returns the value of a header field that lists the items. It returns nil if there are no items.
func list(items []string) []byte {
	if len(items) == 0 {
		return nil
	}
	return []byte(strings.Join(items, ", "))
}

// Response returns the step that sets the CORS fields of all responses. The step also removes the CORS fields that the
// backend has set.
func (p *Policy) Response() exchange.Step {
	if p == nil {
		return exchange.Step{}
	}
	return exchange.Step{Name: "cors headers", Response: p.respond}
}

func (p *Policy) respond(x *exchange.Exchange) {
	fields := &x.Response.Fields
	fields.DelFunc(isCORS)
	origin := anyOrigin
	if !p.origins.all || p.echo {
		fields.AddVary("Origin") // also for origins that are not allowed, because caches store these responses, too
		origin = originOf(x)
		if len(origin) == 0 || !p.origins.contain(origin) {
			return
		}
	}
	fields.Add("Access-Control-Allow-Origin", origin)
	if p.credentials != nil {
		fields.Add("Access-Control-Allow-Credentials", p.credentials)
	}
	if IsPreflight(&x.Request) {
		p.permit(x)
	} else {
		fields.Add("Access-Control-Expose-Headers", p.expose)
	}
}

// permit adds the fields that only responses to preflights have. For requests with credentials, browsers don't treat
// * in these fields as a wildcard. If all methods or headers are allowed, permit therefore repeats the method or the
// headers that the preflight asks for.
func (p *Policy) permit(x *exchange.Exchange) {
	fields := &x.Response.Fields
	methods, headers := p.allowMethods, p.allowHeaders
	if methods == nil {
		methods = x.Request.Fields.Get(requestMethod)
		fields.AddVary(requestMethod)
	}
	if headers == nil {
		headers = x.Request.Fields.Get(requestHeaders)
		fields.AddVary(requestHeaders)
	}
	fields.Add("Access-Control-Allow-Methods", methods)
	if len(headers) > 0 {
		fields.Add("Access-Control-Allow-Headers", headers)
	}
	if p.ownExpose != nil { // browsers ignore it here, but Gateway API requires it
		fields.Add("Access-Control-Expose-Headers", p.ownExpose)
	}
	fields.Add("Access-Control-Max-Age", p.maxAge)
}

func isCORS(name []byte) bool {
	const prefix = "Access-Control-"
	return len(name) > len(prefix) && exchange.EqualName(name[:len(prefix)], prefix)
}

// originOf returns the value of the client's Origin header, even if a route has changed or removed the header.
func originOf(x *exchange.Exchange) []byte {
	if x.Origin != nil {
		return x.Origin
	}
	return x.Request.Fields.Get("Origin") // no route has handled the request, so the field is unchanged
}
