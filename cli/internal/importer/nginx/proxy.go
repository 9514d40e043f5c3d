package nginx

import (
	"cmp"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"grapevine/agent/migrate/nginxconf"
	"grapevine/agent/migrate/proxydefaults"
	"grapevine/cli/internal/importer"
	"grapevine/gateway/spec"
)

// pass is a parsed proxy_pass or grpc_pass directive, which names the backend of a location. For example, "proxy_pass
// http://app:8080/v1/" has the module "proxy", the scheme "http", the host "app:8080" and the uri "/v1/".
type pass struct {
	*directive
	// module is "proxy" or "grpc". The names of the related directives begin with it, as in proxy_read_timeout.
	module string
	// scheme is "http" or "https", also for gRPC. host is an address, the name of an upstream block, or unix:/path.
	scheme, host string
	// uri is the part of the URL after the host, with known variables expanded. It is empty if the URL ends with the host.
	uri string
	// isComputed is set if the URL is written with variables. nginx then sends a non-empty uri in place of the whole request
	// target, instead of replacing only the location's prefix.
	isComputed bool

	connectTimeout *directive // proxy_connect_timeout or grpc_connect_timeout; nil if it is not set
}

// passSyntax matches the URL of a pass. Its groups are the "s" of a TLS scheme, a Unix socket, a host, and the rest of the URL.
var passSyntax = regexp.MustCompile(`^(?:http|grpc)(s?)://(?:(unix:[^:$]+):?|([^/$]+))([/$].*)?$`)

// passOf parses d, the proxy_pass or grpc_pass that forwards the requests of the flow. ok is false if the URL has an unsupported
// form, or if its host depends on the request, as in http://$host.
func (f flow) passOf(d *directive) (p pass, ok bool) {
	p = pass{directive: d, module: strings.TrimSuffix(d.Name, "_pass"), isComputed: nginxconf.HasVariable(d.args[0])}
	p.connectTimeout = f.at.one(p.module + "_connect_timeout")
	text := f.expand(d.args[0])
	if p.module == "grpc" && !strings.Contains(text, "://") {
		text = "grpc://" + text
	}
	m := passSyntax.FindStringSubmatch(text)
	if m == nil {
		return p, false
	}
	p.scheme, p.host, p.uri = "http"+m[1], m[2]+m[3], m[4]
	return p, !strings.HasPrefix(p.uri, "$") || beginsWithPath.MatchString(p.uri) && !strings.HasSuffix(p.host, ":")
}

// beginsWithPath matches the variables that are taken for the beginning of the path when they directly follow the host, as in
// http://app$request_uri. Any other variable in that position could be a part of the host.
var beginsWithPath = regexp.MustCompile(`^\$\{(request_uri|uri|\d)\}`)

// authority returns the value of nginx's $proxy_host, which is the Host header that nginx sends by default.
func (p pass) authority() string {
	if strings.HasPrefix(p.host, "unix:") {
		return spec.SocketHost
	}
	return strings.TrimSuffix(p.host, ":"+nginxconf.DefaultPorts[p.scheme])
}

// proxy converts the proxy_pass or grpc_pass of a location, and the directives that modify it, into the fields of r: backends,
// path, headers, retries, timeouts and body limits. If the pass can't be converted, the route denies its requests.
func (c *converter) proxy(r *route) {
	p, ok := r.passOf(r.at.pass())
	if !ok {
		r.Deny(p.Node, "only an http or https URL whose host doesn't depend on the request is converted; set backends")
		return
	}
	if r.at.value("proxy_pass_request_headers", "on") == "off" {
		r.Deny(r.at.one("proxy_pass_request_headers").Node, "the backend would receive the client's headers")
	}
	if r.at.value("proxy_pass_request_body", "on") == "off" {
		c.Note(r.at.one("proxy_pass_request_body").Node, "for requests of clients, the backend receives the body")
	}
	b := c.backend(r.flow, p)
	r.Cluster, r.Backends = b.cluster, b.addresses
	c.forwardedPath(r, p)
	c.requestHeaders(r, p)
	c.replaceLocation(r, p)
	c.retry(r, p, b.size)
	c.sendFiles(r)
	if timeout := r.at.one(p.module + "_read_timeout"); timeout != nil {
		r.Timeout = spec.Duration(quantity(timeout, timeUnits, 0))
		r.IdleTimeout = r.Timeout
	}
	defaults := proxydefaults.Nginx
	defaults.KeepsSlashes = p.module == "proxy" && r.keepsTarget(p)
	defaults.Apply(&r.Route.Route)
	if r.maxBody > 0 {
		importer.Ensure(&r.Limits).MaxBodyBytes = spec.Size(r.maxBody)
	}
	if p.module == "proxy" {
		c.bufferBody(r)
	}
}

// maxBuffered is the largest value that the route field bufferRequestBody accepts, in bytes.
const maxBuffered = 256 << 20

// bufferBody sets bufferRequestBody where nginx buffers request bodies, so that the backend still receives a chunked body with a
// Content-Length. nginx buffers unless proxy_request_buffering is off. With proxy_http_version 1.0, the default, it buffers a
// chunked body even then, because HTTP/1.0 has no chunked encoding.
func (c *converter) bufferBody(r *route) {
	if r.at.value("proxy_request_buffering", "on") == "off" && r.at.value("proxy_http_version", "1.0") != "1.0" {
		return
	}
	limit := r.at.one("client_max_body_size")
	size := cmp.Or(quantity(limit, sizeUnits, 1<<20), r.maxBody)
	size = min(size, cmp.Or(r.maxBody, size))
	if size == 0 || size > maxBuffered {
		c.Note(limit.Node, "the gateway can't collect more than 256 MiB, so a chunked body is forwarded without Content-Length; "+
			"if the backend needs a length, set bufferRequestBody of the route")
		return
	}
	r.BufferRequestBody = spec.Size(size)
}

// keepsTarget reports whether nginx forwards the request target exactly as the client sent it. It does so for
// http://app$request_uri, and for http://app without a rewrite. The route must then keep repeated slashes, which matter in the
// object keys of S3, for example.
func (f flow) keepsTarget(p pass) bool {
	return (p.uri == "${request_uri}" && p.isComputed) || (p.uri == "" && f.rewrite == nil)
}

// forwardedPath makes r send the backend the same path as nginx does. That path depends on the URL of the pass, and on a rewrite
// that has changed the path earlier. For example, in "location /api/", a request for /api/x is forwarded as follows:
//
//	proxy_pass http://app;         /api/x
//	proxy_pass http://app/v1/;     /v1/x
//	proxy_pass http://app/v1$uri;  /v1/api/x
//
// If a route can't express the change, it denies its requests.
func (c *converter) forwardedPath(r *route, p pass) {
	earlier := r.rewrite
	locationPath := r.at.written
	uri, err := url.PathUnescape(p.uri)
	switch {
	case r.keepsTarget(p): // the path stays as it is
	case p.isComputed && p.uri != "": // the URL's path replaces the whole path, as a rewrite does
		if earlier != nil && (!strings.HasPrefix(p.uri, "${uri}") || nginxconf.Numbered.MatchString(p.uri)) {
			r.Deny(p.Node, "a path with variables is not converted together with a rewrite")
			return
		}
		asRewrite := c.rewritten(r.flow, p.directive, cmp.Or(r.at.groups, ".*"), cmp.Or(uri, p.uri), true)
		switch {
		case len(asRewrite.problems) > len(r.problems):
			r.Deny(p.Node, "only a path with groups such as $1 is converted, without a query or other variables")
		case earlier != nil:
			r.replacePath(earlier.regex, strings.Replace(asRewrite.rewrite.to, "${0}", earlier.to, 1))
		default:
			r.replacePath(asRewrite.rewrite.regex, asRewrite.rewrite.to)
		}
	case earlier != nil && (p.uri == "" || earlier.stays): // nginx then ignores the path of the URL
		r.replacePath(earlier.regex, earlier.to)
	case err != nil || strings.Contains(uri, "?") || r.at.groups != "" || strings.HasPrefix(locationPath, "@"):
		r.Deny(p.Node, "the path of this URL is not converted; see rewrite and transforms.query of the route")
	case earlier != nil:
		r.replacePath(earlier.regex, uri+strings.TrimPrefix(earlier.to, locationPath))
	default:
		if !strings.HasSuffix(locationPath, "/") && strings.HasSuffix(uri, "/") && r.paths.kind != exact {
			c.Note(p.Node, "for %s/x, the backend receives %sx, while nginx sends %[2]s/x", locationPath, uri)
		}
		r.replacePrefix(locationPath, uri)
	}
}

// replaceLocation converts proxy_redirect, which rewrites the Location header of responses, into the route's replaceLocation.
// Without the directive, nginx applies "proxy_redirect default", which undoes the pass. For example, with "location /api/" and
// "proxy_pass http://app/v1/", a redirect to http://app/v1/x becomes a redirect to /api/x.
func (c *converter) replaceLocation(r *route, p pass) {
	all := r.at.all("proxy_redirect")
	if all == nil {
		all = []*directive{{Node: p.Node, args: []string{"default"}}}
	}
	for _, d := range all {
		var from, to string
		switch {
		case p.module != "proxy", d.args[0] == "off", d.args[0] == "default" && p.isComputed:
			continue
		case d.args[0] == "default" && p.uri == "":
			from, to = p.args[0]+"/", "/"
		case d.args[0] == "default":
			from, to = p.args[0], escape(r.at.written)
		case len(d.args) == 2 && !strings.HasPrefix(d.args[0], "~"):
			from, to = d.args[0], d.args[1]
		}
		if strings.Contains(from, "://unix:") { // no backend redirects to the path of its socket
			continue
		}
		variables := map[string]string{"proxy_host": p.authority()}
		fromText, missing := r.requestText(r.expand(from), variables)
		toText, alsoMissing := r.requestText(r.expand(to), variables)
		if fromText == "" || toText == "" || missing+alsoMissing != "" {
			c.Omit(d.Node, "replaceLocation of the route replaces only the beginning of a URL")
			continue
		}
		r.ReplaceLocation = append(r.ReplaceLocation, spec.Replacement{From: fromText, To: toText})
	}
}

// retry converts proxy_next_upstream and proxy_next_upstream_tries, or their grpc_ forms, into the route's retry policy.
// destinations is the number of servers in the upstream. nginx tries each server once, so three servers allow two retries. The
// policy gets at most 10 retries.
func (c *converter) retry(r *route, p pass, destinations int) {
	reasons := []string{"error"}
	attempts := min(destinations-1, 10)
	d := r.at.one(p.module + "_next_upstream")
	if d != nil {
		reasons = d.args
	}
	tries := int(quantity(r.at.one(p.module+"_next_upstream_tries"), sizeUnits, 0))
	if tries == 1 || slices.Contains(reasons, "off") {
		r.Retry = new(spec.Retry) // an empty policy keeps the route from inheriting the default retry policy
		return
	}
	if tries > 0 {
		attempts = min(attempts, tries-1)
	}
	if attempts <= 0 {
		return
	}
	r.Retry = &spec.Retry{Attempts: attempts, On: []spec.RetryOn{"connect"}}
	for _, reason := range reasons {
		switch status, isStatus := strings.CutPrefix(reason, "http_"); {
		case reason == "error", reason == "invalid_header":
			r.Retry.On = importer.Unique(append(r.Retry.On, "reset"))
		case isStatus:
			r.Retry.On = importer.Unique(append(r.Retry.On, spec.RetryOn(status)))
		case reason == "timeout":
			c.Note(d.Node, "after a timeout of the response, the gateway responds with 504, and tries no other server; "+
				"for that, add timeout to retry.on, move the route's timeout to retry.perTryTimeout, and give timeout room for all attempts")
		case reason == "non_idempotent":
			c.Note(d.Node, "the gateway never executes POST or PATCH twice")
		}
	}
}

// timeUnits and sizeUnits give the value of each of nginx's units, in nanoseconds and in bytes. quantityPart matches one number
// with its unit.
var (
	timeUnits = map[string]int64{
		"ms": 1e6, "": 1e9, "s": 1e9, "m": 60e9, "h": 3600e9, "d": 86400e9, "w": 7 * 86400e9, "M": 30 * 86400e9, "y": 365 * 86400e9,
	}
	sizeUnits    = map[string]int64{"": 1, "k": 1 << 10, "K": 1 << 10, "m": 1 << 20, "M": 1 << 20, "g": 1 << 30, "G": 1 << 30}
	quantityPart = regexp.MustCompile(`^(\d{1,15})([a-zA-Z]*) ?`)
)

// quantity parses the first argument of d as a duration such as 1m30s, with timeUnits, or as a size such as 10k, with sizeUnits. It
// returns absent if d is nil. For an invalid argument, it reports an error at d, and also returns absent. The result is capped at
// 1<<60, so that it can't overflow.
func quantity(d *directive, units map[string]int64, absent int64) (sum int64) {
	if d == nil {
		return absent
	}
	for text := d.args[0]; text != ""; {
		m := quantityPart.FindStringSubmatch(text)
		if m == nil || units[m[2]] == 0 {
			d.Fail("%q is not a number with a unit, such as 10m", d.args[0])
			return absent
		}
		n, _ := strconv.ParseInt(m[1], 10, 64)
		unit := units[m[2]]
		sum += min(n, (1<<60-sum)/unit) * unit
		text = text[len(m[0]):]
	}
	return sum
}

// with returns a directive that has the position of d in the file, and argument as its only argument. It lets quantity parse
// another value than the first argument of d, and still report errors at d.
func (d *directive) with(argument string) *directive {
	return &directive{Node: d.Node, args: []string{argument}}
}
