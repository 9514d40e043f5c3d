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

// pass is a parsed proxy_pass or grpc_pass.
type pass struct {
	*directive
	module       string // proxy or grpc, with which the names of its settings begin
	scheme, host string // host may be the name of an upstream, or unix:/path
	uri          string // expanded; "" if it has none
	isComputed   bool   // it has variables, so that uri replaces the whole target

	connectTimeout *directive // may be nil
}

var passSyntax = regexp.MustCompile(`^(?:http|grpc)(s?)://(?:(unix:[^:$]+):?|([^/$]+))([/$].*)?$`)

// passOf parses the directive that forwards the requests of a flow. ok is false if its host depends on the request.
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

var beginsWithPath = regexp.MustCompile(`^\$\{(request_uri|uri|\d)\}`)

// authority returns $proxy_host, the Host that nginx sends by default.
func (p pass) authority() string {
	if strings.HasPrefix(p.host, "unix:") {
		return spec.SocketHost
	}
	return strings.TrimSuffix(p.host, ":"+nginxconf.DefaultPorts[p.scheme])
}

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

// maxBuffered is the maximum of bufferRequestBody.
const maxBuffered = 256 << 20

// bufferBody gives chunked bodies a length where nginx does. HTTP/1.0 has no chunks, so it always needs one.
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

// keepsTarget reports whether nginx forwards the target as it is. Repeated slashes matter in the keys of S3, for example.
func (f flow) keepsTarget(p pass) bool {
	return (p.uri == "${request_uri}" && p.isComputed) || (p.uri == "" && f.rewrite == nil)
}

// forwardedPath converts the path of a proxy_pass, and an earlier rewrite.
func (c *converter) forwardedPath(r *route, p pass) {
	w, replaced := r.rewrite, r.at.written
	uri, err := url.PathUnescape(p.uri)
	switch {
	case r.keepsTarget(p):
	case p.isComputed && p.uri != "":
		if w != nil && (!strings.HasPrefix(p.uri, "${uri}") || nginxconf.Numbered.MatchString(p.uri)) {
			r.Deny(p.Node, "a path with variables is not converted together with a rewrite")
			return
		}
		own := c.rewritten(r.flow, p.directive, cmp.Or(r.at.groups, ".*"), cmp.Or(uri, p.uri), true)
		switch {
		case len(own.problems) > len(r.problems):
			r.Deny(p.Node, "only a path with groups such as $1 is converted, without a query or other variables")
		case w != nil:
			r.replacePath(w.regex, strings.Replace(own.rewrite.to, "${0}", w.to, 1))
		default:
			r.replacePath(own.rewrite.regex, own.rewrite.to)
		}
	case w != nil && (p.uri == "" || w.stays): // nginx then ignores the path of the URL
		r.replacePath(w.regex, w.to)
	case err != nil || strings.Contains(uri, "?") || r.at.groups != "" || strings.HasPrefix(replaced, "@"):
		r.Deny(p.Node, "the path of this URL is not converted; see rewrite and transforms.query of the route")
	case w != nil:
		r.replacePath(w.regex, uri+strings.TrimPrefix(w.to, replaced))
	default:
		if !strings.HasSuffix(replaced, "/") && strings.HasSuffix(uri, "/") && r.paths.kind != exact {
			c.Note(p.Node, "for %s/x, the backend receives %sx, while nginx sends %[2]s/x", replaced, uri)
		}
		r.replacePrefix(replaced, uri)
	}
}

// replaceLocation converts proxy_redirect, which is on by default.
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
		if strings.Contains(from, "://unix:") { // no backend knows this name for itself
			continue
		}
		more := map[string]string{"proxy_host": p.authority()}
		old, missing := r.requestText(r.expand(from), more)
		now, alsoMissing := r.requestText(r.expand(to), more)
		if old == "" || now == "" || missing+alsoMissing != "" {
			c.Omit(d.Node, "replaceLocation of the route replaces only the beginning of a URL")
			continue
		}
		r.ReplaceLocation = append(r.ReplaceLocation, spec.Replacement{From: old, To: now})
	}
}

// retry converts proxy_next_upstream for a cluster with size destinations.
func (c *converter) retry(r *route, p pass, size int) {
	reasons, attempts := []string{"error"}, min(size-1, 10)
	d := r.at.one(p.module + "_next_upstream")
	if d != nil {
		reasons = d.args
	}
	tries := int(quantity(r.at.one(p.module+"_next_upstream_tries"), sizeUnits, 0))
	if tries == 1 || slices.Contains(reasons, "off") {
		r.Retry = new(spec.Retry) // it declines that of the defaults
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

var (
	timeUnits = map[string]int64{
		"ms": 1e6, "": 1e9, "s": 1e9, "m": 60e9, "h": 3600e9, "d": 86400e9, "w": 7 * 86400e9, "M": 30 * 86400e9, "y": 365 * 86400e9,
	}
	sizeUnits    = map[string]int64{"": 1, "k": 1 << 10, "K": 1 << 10, "m": 1 << 20, "M": 1 << 20, "g": 1 << 30, "G": 1 << 30}
	quantityPart = regexp.MustCompile(`^(\d{1,15})([a-zA-Z]*) ?`)
)

// quantity parses a time or a size, such as 1m30s or 10k.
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
		sum, text = sum+min(n, (1<<60-sum)/units[m[2]])*units[m[2]], text[len(m[0]):]
	}
	return sum
}

// with returns a directive at the same place with one argument, for quantity.
func (d *directive) with(argument string) *directive {
	return &directive{Node: d.Node, args: []string{argument}}
}
