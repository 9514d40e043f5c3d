package traefik

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"grapevine/agent/migrate/proxydefaults"
	"grapevine/cli/internal/importer/source"
	"grapevine/gateway/spec"
)

// securityHeaders lists the options that set a response header. If value is set, the option is a boolean. Later options
// have precedence.
var securityHeaders = []struct{ option, header, value string }{
	{"frameDeny", "X-Frame-Options", "DENY"},
	{"customFrameOptionsValue", "X-Frame-Options", ""},
	{"contentTypeNosniff", "X-Content-Type-Options", "nosniff"},
	{"browserXssFilter", "X-XSS-Protection", "1; mode=block"},
	{"customBrowserXSSValue", "X-XSS-Protection", ""},
	{"contentSecurityPolicy", "Content-Security-Policy", ""},
	{"contentSecurityPolicyReportOnly", "Content-Security-Policy-Report-Only", ""},
	{"publicKey", "Public-Key-Pins", ""},
	{"referrerPolicy", "Referrer-Policy", ""},
	{"featurePolicy", "Feature-Policy", ""},
	{"permissionsPolicy", "Permissions-Policy", ""},
}

// responseChange is a change of a response header, with the option that causes it.
type responseChange struct {
	from          *source.Node
	header, value string
}

var asksForWebSocket = regexp.MustCompile(`(?i)^(connection: (keep-alive, *)?upgrade|upgrade: websocket)$`)

func (c *converter) headers(r *route, n *source.Node) {
	for _, header := range n.Get("customRequestHeaders").All() {
		if asksForWebSocket.MatchString(header.Name + ": " + header.Text()) {
			c.Note(header, "info: the gateway sends this header by itself, but only if the client opens a WebSocket")
			continue
		}
		r.ChangeRequest(header, proxydefaults.HeaderChange{Name: header.Name, Value: header.Text()})
		unchanged := strings.EqualFold(header.Name, "X-Forwarded-Proto") && header.Text() == r.scheme
		r.requestChanged = r.requestChanged || !unchanged
	}
	// A response passes the middlewares in reverse order.
	r.responseChanges = slices.Concat(r.responseHeaders(n), r.responseChanges)
	c.cors(r, n)
	c.Omit(n.Get("hostsProxyHeaders"), "routes use the Host header")
	c.Omit(n.Get("sslProxyHeaders"), "X-Forwarded-Proto is read from the trustedProxies of gateway/config/headers")
	if permanent, temporary := n.Get("sslRedirect").Bool(false), n.Get("sslTemporaryRedirect").Bool(false); permanent || temporary {
		c.redirectScheme(r, n, "https", "", !temporary)
	}
	allowed := source.Texts[spec.Host](n.Get("allowedHosts"))
	if allowed != nil && (r.Hosts == nil || slices.ContainsFunc(r.Hosts, func(h spec.Host) bool { return !slices.Contains(allowed, h) })) {
		r.Deny(n.Get("allowedHosts"), "its rule matches other hosts too; list the allowed ones in hosts")
	}
}

// changeResponses applies the collected changes of response headers.
func (c *converter) changeResponses(r *route) {
	for _, change := range r.responseChanges {
		if r.CORS != nil && strings.HasPrefix(strings.ToLower(change.header), "access-control-") {
			c.Note(change.from, "the cors of route %s overrules this header", r.ID)
		}
		r.ChangeResponse(change.from, proxydefaults.HeaderChange{Name: change.header, Value: change.value})
	}
}

func (r *route) responseHeaders(n *source.Node) (changes []responseChange) {
	for _, h := range securityHeaders {
		if option := n.Get(h.option); option.Text() != "" && (h.value == "" || option.Bool(false)) {
			changes = append(changes, responseChange{option, h.header, cmp.Or(h.value, option.Text())})
		}
	}
	seconds := n.Get("stsSeconds")
	hsts := fmt.Sprint("max-age=", seconds.Int(0))
	if n.Get("stsIncludeSubdomains").Bool(false) {
		hsts += "; includeSubDomains"
	}
	if n.Get("stsPreload").Bool(false) {
		hsts += "; preload"
	}
	if applies := n.Get("forceSTSHeader").Bool(false) || r.scheme != "http"; !n.Get("isDevelopment").Bool(false) && applies && seconds.Int(0) > 0 {
		changes = append(changes, responseChange{seconds, "Strict-Transport-Security", hsts})
	}
	for _, header := range n.Get("customResponseHeaders").All() {
		changes = append(changes, responseChange{header, header.Name, header.Text()})
	}
	return changes
}

func (c *converter) cors(r *route, n *source.Node) {
	n.Get("addVaryHeader") // the gateway adds Vary whenever it is needed
	c.Omit(n.Get("accessControlAllowOriginListRegex"), "add origins such as https://*.example.com to cors.origins")
	c.NoteRemovedHeaders(n.Get("accessControlAllowHeaders"))
	cors := &spec.CORS{
		Origins:       source.Texts[spec.Origin](cmp.Or(n.Get("accessControlAllowOriginList"), n.Get("accessControlAllowOrigin"))),
		Methods:       source.Texts[spec.Method](n.Get("accessControlAllowMethods")),
		Headers:       source.Texts[spec.HeaderName](n.Get("accessControlAllowHeaders")),
		ExposeHeaders: source.Texts[spec.HeaderName](n.Get("accessControlExposeHeaders")),
		Credentials:   n.Get("accessControlAllowCredentials").Bool(false),
		MaxAge:        min(duration(n.Get("accessControlMaxAge"), 0), maxPreflightAge),
	}
	if cors.Origins == nil || r.CORS != nil {
		if cors.Origins != nil || cors.Methods != nil || cors.Headers != nil || cors.ExposeHeaders != nil || cors.Credentials {
			c.Note(n, "accessControl* is only converted for a router's first middleware with accessControlAllowOriginList")
		}
		return
	}
	if cors.Credentials && slices.Contains(cors.Origins, "*") {
		cors.Credentials = false
		c.Omit(n.Get("accessControlAllowCredentials"), "browsers refuse credentials with the origin *")
	}
	if cors.Headers == nil {
		cors.Headers = []spec.HeaderName{"Accept"} // without a list, the gateway would allow all headers
	}
	cors.MaxAge = max(cors.MaxAge, spec.Duration(time.Second)) // without one, browsers would keep a preflight for 10 minutes
	r.CORS = cors
}

// maxPreflightAge is the largest value of cors.maxAge. No browser caches a preflight for longer.
const maxPreflightAge = spec.Duration(24 * time.Hour)
