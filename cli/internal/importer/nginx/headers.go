package nginx

import (
	"cmp"
	"fmt"
	"net"
	"slices"
	"strings"

	"grapevine/agent/migrate/nginxconf"
	"grapevine/agent/migrate/proxydefaults"
	"grapevine/cli/internal/importer"
	"grapevine/gateway/spec"
)

var (
	// builtIn contains the values of proxy_set_header that describe what the gateway does by itself.
	builtIn = map[string][]string{
		"host": {"$http_host"}, "x-forwarded-host": {"$http_host"}, "x-forwarded-for": {"$proxy_add_x_forwarded_for"},
		"x-forwarded-proto": {"$scheme"}, "x-real-ip": {"$remote_addr"}, "range": {"$slice_range"},
	}
	// onDefaultPorts contains those for requests whose Host has no port.
	onDefaultPorts = map[string]string{"host": "$host", "x-forwarded-host": "$host", "x-forwarded-port": "$server_port"}
	// informative contains headers that don't tell a backend who the client is, so that it is safe to leave them out.
	informative = set("x-request-id x-request-start x-queue-start x-scheme x-forwarded-scheme x-forwarded-protocol x-forwarded-server x-forwarded-ssl early-data")
	forwarding  = set("x-forwarded-for x-forwarded-proto x-forwarded-host x-forwarded-port x-real-ip forwarded")
)

// isBuiltIn reports whether the gateway sends the header of a proxy_set_header by itself.
func (f flow) isBuiltIn(d *directive) bool {
	name, value := strings.ToLower(d.args[0]), d.args[1]
	return nginxconf.IsOfConnection(name) || slices.Contains(builtIn[name], value) || name == "x-forwarded-proto" && f.expand(value) == "${scheme}" || value == onDefaultPorts[name] && value != "" && f.site.hasDefaultPorts() ||
		name == "x-forwarded-for" && value == "$remote_addr" && f.site.listeners[0].trusted == nil
}

// requestHeaders converts proxy_set_header.
func (c *converter) requestHeaders(r *route, p pass) {
	all := r.at.all(p.module + "_set_header")
	if !slices.ContainsFunc(all, func(d *directive) bool { return strings.EqualFold(d.args[0], "Host") }) {
		r.ChangeRequest(p.Node, proxydefaults.HeaderChange{Name: "Host", Value: p.authority()})
	}
	granted, seen := r.grantedHeaders(), map[string]bool{}
	for _, d := range all {
		name, value := strings.ToLower(d.args[0]), r.expandFor(p, d.args[1])
		text, missing := r.requestText(value, nginxconf.WithUser(granted, r.Credentials))
		passes := strings.EqualFold(string(text), "{header:"+name+"}")
		c.noteForwarding(r.flow, d, value)
		switch {
		case r.isBuiltIn(d):
			c.noteForwardedFor(r.flow, d)
		case passes:
			r.useGranted(value)
		case !nginxconf.HasVariable(value):
			r.ChangeRequest(d.Node, proxydefaults.HeaderChange{Name: name, Value: strings.TrimSpace(value), Append: seen[name] && value != ""})
		case missing == "" && !(r.at.isOn("proxy_cache") && strings.Contains(value, "${request_id}")):
			r.useGranted(value)
			r.ChangeRequest(d.Node, proxydefaults.HeaderChange{Name: name, Value: string(text), FromRequest: true})
		case forwarding[name] && name != "forwarded":
			c.Omit(d.Node, "a header can't contain "+missing+", so the backend receives the gateway's own "+d.args[0])
		case informative[name] || name == "forwarded":
			r.ChangeRequest(d.Node, proxydefaults.HeaderChange{Name: name})
			c.Omit(d.Node, "a header can't contain "+cmp.Or(missing, "$request_id with a cache")+", so the route removes "+d.args[0])
		default:
			r.Deny(d.Node, "a header can't contain %s, so the backend would receive the client's own %s", missing, d.args[0])
		}
		if seen[name] && nginxconf.HasVariable(value) {
			c.Note(d.Node, "the backend receives only one value of %s", d.args[0])
		}
		seen[name] = true
	}
}

// expandFor is like expand, with the variables that describe the backend.
func (f flow) expandFor(p pass, text string) string {
	_, port, _ := net.SplitHostPort(p.host)
	return strings.NewReplacer("${proxy_host}", p.authority(), "${proxy_port}", cmp.Or(port, nginxconf.DefaultPorts[p.scheme])).Replace(f.expand(text))
}

// noteForwarding adds a notice if a text has a header that the gateway doesn't accept from clients.
func (c *converter) noteForwarding(f flow, d *directive, expanded string) {
	for _, header := range nginxconf.HeadersIn(expanded) {
		switch {
		case proxydefaults.IsIdentity(header):
			c.Note(d.Node, proxydefaults.IdentityRemoved, header)
		case forwarding[strings.ToLower(header)] && f.site.listeners[0].trusted == nil:
			c.Note(d.Node, "the gateway replaces the client's %s; if a proxy is in front, list it in trustedProxies of gateway/config/headers", header)
		}
	}
}

// noteForwardedFor names the first directive that passes on a client's own X-Forwarded-For. Nearly every location has one.
func (c *converter) noteForwardedFor(f flow, d *directive) {
	if d.args[1] == "$proxy_add_x_forwarded_for" && f.site.listeners[0].trusted == nil && !c.notedForwardedFor {
		c.notedForwardedFor = true
		c.Note(d.Node, "info: here and in all such lines, backends receive the client's address without the X-Forwarded-For that it sent, "+
			"which can be forged; to keep the header of a load balancer, list it in trustedProxies of gateway/config/headers")
	}
}

// responseHeaders converts the directives that change the headers of responses.
func (c *converter) responseHeaders(r *route) {
	if r.forwards() {
		module := strings.TrimSuffix(r.at.pass().Name, "_pass")
		if !slices.ContainsFunc(r.at.all(module+"_pass_header"), func(d *directive) bool { return strings.EqualFold(d.args[0], "Server") }) {
			r.hideHeader("Server")
		}
		for _, d := range r.at.all(module + "_hide_header") {
			if !nginxconf.IsOfConnection(d.args[0]) {
				r.ChangeResponse(d.Node, proxydefaults.HeaderChange{Name: d.args[0]})
			}
		}
	}
	if r.ForwardAuth != nil && !r.forwards() { // clients receive the refusals of the service
		r.hideHeader("Server")
	}
	c.moreHeaders(r, r.at.scope)
	isError := r.Respond != nil && r.Respond.Status >= 400 // only headers with always are added to it
	caching := c.cacheControl(r.flow)
	switch {
	case isError || caching == "":
	case r.Static != nil && r.setCacheControl(caching):
		if r.Redirects != nil {
			c.Note(r.at.Node, "only its files have Cache-Control: %s, not the redirects of rewrite", caching)
		}
	default:
		r.ChangeResponse(r.at.Node, proxydefaults.HeaderChange{Name: "Cache-Control", Value: caching, Append: !r.at.isOn("expires"), OnlySuccess: !r.cachesAlways()})
		if r.at.isOn("expires") && r.forwards() {
			r.hideHeader("Expires")
		}
		if r.forwards() && r.cachesAlways() && r.at.isOn("expires") {
			c.Note(r.at.Node, "the backend's errors also get Cache-Control: %s", caching)
		}
	}
	for _, d := range r.at.all("add_header") {
		if (isError && !d.isOnlySuccess()) || (!isError && !r.isCacheControl(d)) {
			c.addHeader(r, d, d.args[0], d.args[1], true)
		}
	}
	c.compress(r)
}

// cachesAlways reports whether errors get a Cache-Control too.
func (f flow) cachesAlways() bool {
	return slices.ContainsFunc(f.at.all("add_header"), func(d *directive) bool { return f.isCacheControl(d) && !d.isOnlySuccess() })
}

// isOnlySuccess reports whether a directive leaves the headers of errors unchanged.
func (d *directive) isOnlySuccess() bool {
	return proxydefaults.Nginx.AddsOnlyToSuccesses && d.Name == "add_header" && len(d.args) < 3
}

// setCacheControl sets the Cache-Control of a route's files, if the field accepts the value.
func (r *route) setCacheControl(value string) bool {
	ok := isValidStatic(spec.Static{CacheControl: spec.HeaderValue(value)})
	if ok {
		cmp.Or(r.Static, r.StaticFirst).CacheControl = spec.HeaderValue(value)
	}
	return ok
}

func isValidStatic(s spec.Static) bool {
	s.File = "/any"
	_, err := spec.Decode("gateway/routes/any", spec.Encode(&spec.Route{Path: "/", Static: &s}), spec.FormJSON)
	return err == nil
}

func (f flow) isCacheControl(d *directive) bool {
	return strings.EqualFold(d.args[0], "Cache-Control") && !nginxconf.HasVariable(f.expand(d.args[1]))
}

// cacheControl returns the Cache-Control that results from expires and add_header.
func (c *converter) cacheControl(f flow) string {
	var parts []string
	if d := f.at.one("expires"); d != nil {
		switch value := f.expand(d.args[0]); {
		case value == "off":
		case value == "max":
			parts = append(parts, "max-age=315360000")
		case value == "epoch", strings.HasPrefix(value, "-"):
			parts = append(parts, "no-cache")
		case len(d.args) > 1 || strings.ContainsAny(value, "$@"):
			c.Omit(d.Node, "Cache-Control can only have a fixed time")
		default:
			parts = append(parts, fmt.Sprint("max-age=", quantity(d.with(strings.TrimPrefix(value, "+")), timeUnits, 0)/1e9))
		}
	}
	for _, d := range f.at.all("add_header") {
		if f.isCacheControl(d) && d.args[1] != "" {
			parts = append(parts, strings.TrimSpace(f.expand(d.args[1])))
		}
	}
	return strings.Join(parts, ", ")
}

func (c *converter) addHeader(r *route, d *directive, name, value string, appends bool) {
	value = strings.TrimSpace(r.expand(value))
	text, missing := r.requestText(value, nginxconf.WithUser(nil, r.Credentials))
	switch lower := strings.ToLower(name); {
	case value == "" && appends, nginxconf.IsOfConnection(lower):
	case lower == "set-cookie" && r.ForwardAuth != nil && r.grantedHeaders()[nginxconf.OnlyVariable(value)] == "{header:Set-Cookie}":
		r.ForwardAuth.ClientHeaders = nil
	case missing == "$upstream_cache_status":
		c.Omit(d.Node, "responses have the header Cache-Status instead")
	case missing != "":
		c.Omit(d.Node, "a header can't contain "+missing)
	case nginxconf.HasVariable(value):
		r.ChangeResponse(d.Node, proxydefaults.HeaderChange{Name: name, Value: string(text), FromRequest: true, OnlySuccess: d.isOnlySuccess()})
	case r.Respond != nil && lower == "content-type":
		if err := r.Respond.ContentType.UnmarshalText([]byte(value)); err != nil {
			c.Omit(d.Node, "the value "+err.Error())
		}
	case lower == "set-cookie" && r.Changes != nil && r.Changes.Response != nil && r.Changes.Response.Append["Set-Cookie"] != "":
		c.Omit(d.Node, "a route can add only one cookie")
	default:
		r.ChangeResponse(d.Node, proxydefaults.HeaderChange{Name: name, Value: value, Append: appends && lower != "content-type", OnlySuccess: d.isOnlySuccess()})
	}
}

// moreHeaders converts more_set_headers and more_clear_headers. The directives of the outer blocks apply first.
func (c *converter) moreHeaders(r *route, s *scope) {
	if s == nil {
		return
	}
	c.moreHeaders(r, s.parent)
	for _, d := range s.own["more_set_headers"] {
		if !d.Spend(len(d.args)*directiveWork) || slices.ContainsFunc(d.args, func(arg string) bool { return strings.HasPrefix(arg, "-") }) {
			c.Omit(d.Node, "a change of headers can't depend on the status or the type")
			continue
		}
		for _, arg := range d.args {
			name, value, _ := strings.Cut(arg, ":")
			if strings.HasSuffix(name, "*") {
				c.Omit(d.Node, "list the headers in transforms.response.remove of the route")
			} else if d.Name == "more_clear_headers" {
				c.addHeader(r, d, name, "", false)
			} else {
				c.addHeader(r, d, name, value, false)
			}
		}
	}
}

// compress converts gzip. The defaults come from nginx.
func (c *converter) compress(r *route) {
	if !r.at.isOn("gzip") || !r.forwards() && r.Static == nil && (r.Respond == nil || r.Respond.Body == "") {
		return
	}
	z := &spec.Compression{Algorithms: []string{"gzip"}, Types: []spec.MediaType{"text/html"}}
	z.MinSize = spec.Size(max(quantity(r.at.one("gzip_min_length"), sizeUnits, 20), 1))
	for _, d := range r.at.all("gzip_types") {
		d.Spend(len(d.args) * directiveWork / 8)
		for _, name := range d.args {
			z.Types = append(z.Types, spec.MediaType(name))
		}
	}
	if slices.Contains(z.Types, "application/javascript") { // the gateway's type for such files
		z.Types = append(z.Types, "text/javascript")
	}
	z.Types = importer.Unique(z.Types)
	if slices.Contains(z.Types, "*") {
		z.Types = nil
	}
	r.Compression = z
}

// hideHeader removes a header of responses that nginx doesn't pass on.
func (r *route) hideHeader(name string) {
	r.ChangeResponse(r.at.Node, proxydefaults.HeaderChange{Name: name})
}
