package nginx

import (
	"net/textproto"
	"strings"

	"grapevine/agent/migrate/nginxconf"
	"grapevine/cli/internal/importer"
	"grapevine/gateway/spec"
)

// askService converts auth_request, whose location must only forward the subrequest.
func (c *converter) askService(r *route, rules *scope) {
	if !rules.isOn("auth_request") {
		return
	}
	d := rules.one("auth_request")
	target := r.expand(d.args[0])
	path, _, _ := strings.Cut(target, "?")
	sub := r.flow
	sub.at, sub.rewrite = r.site.find(path), nil
	for _, each := range r.site.own["return"] { // a subrequest runs the server's script again
		if each.Name == "set" {
			sub = sub.assign(each, true)
		}
	}
	for _, each := range sub.at.script() {
		if each.Name != "set" || each.variable() == "args" {
			r.Deny(each.Node, "the location of an auth_request may only forward it; set forwardAuth")
			return
		}
		sub = sub.assign(each, true)
	}
	if nginxconf.HasVariable(target) || sub.at.pass() == nil || sub.at.unknown != nil || sub.at.problem != "" || sub.at.addsSlash || sub.at.own["try_files"] != nil {
		r.Deny(d.Node, "the location of an auth_request may only forward it; set forwardAuth")
		return
	}
	for name, value := range r.variables {
		if sub.variables[name] != value {
			c.Note(d.Node, "in nginx, its subrequest sets $%s for the request too; the route uses the earlier value", name)
		}
	}
	p, ok := sub.passOf(sub.at.pass())
	switch {
	case !ok || nginxconf.HasVariable(p.uri):
		r.Deny(p.Node, "the URL of the service can't contain variables; set forwardAuth")
		return
	case p.isComputed && p.uri != "":
		target = p.uri
	case p.uri != "":
		target = p.uri + strings.TrimPrefix(target, sub.at.written)
	}
	path, _, _ = strings.Cut(target, "?")
	needsURL := path != "/" && strings.HasSuffix(path, "/")
	if needsURL && p.connectTimeout != nil { // the slash matters more than the timeout, which needs a cluster
		c.Note(p.connectTimeout.Node, "not converted for the service of auth_request; see forwardAuth.timeout")
		p.connectTimeout = nil
	}
	auth := &spec.ForwardAuth{ClientHeaders: []spec.HeaderName{}}
	if b := c.backend(sub, p); b.cluster != "" {
		auth.Cluster, auth.Path = b.cluster, spec.Prefix(target)
		auth.FromRequest = map[spec.HeaderName]spec.RequestText{"Host": spec.RequestText(p.authority())}
		if needsURL {
			c.Note(p.Node, "the service is asked at its path without the trailing slash")
		}
	} else {
		auth.URL = spec.ServiceURL(string(b.addresses[0]) + target)
	}
	if sub.at.value("proxy_pass_request_headers", "on") == "off" {
		auth.RequestHeaders = []spec.HeaderName{}
	}
	r.ForwardAuth = auth
	c.serviceHeaders(r, sub, p)
}

// serviceHeaders converts proxy_set_header in the location of an auth_request.
func (c *converter) serviceHeaders(r *route, sub flow, p pass) {
	for _, d := range sub.at.all("proxy_set_header") {
		value := sub.expandFor(p, d.args[1])
		text, missing := sub.requestText(value, nil)
		switch name := textproto.CanonicalMIMEHeaderKey(d.args[0]); {
		case name != "Host" && sub.isBuiltIn(d):
		case missing != "" && informative[strings.ToLower(name)]:
			c.Omit(d.Node, "a header can't contain "+missing)
		case missing != "" || strings.Contains(string(text), "{path}"): // the latter is the path of the subrequest
			r.Deny(d.Node, "the service can't receive this header; see forwardAuth.fromRequest")
		default:
			importer.Put(&r.ForwardAuth.FromRequest, spec.HeaderName(name), text)
		}
	}
}

// grantedHeaders returns a placeholder for each variable to which auth_request_set gives a header of the service's response.
func (r *route) grantedHeaders() (byVariable map[string]string) {
	if r.ForwardAuth == nil {
		return nil
	}
	for _, d := range r.at.all("auth_request_set") {
		if name, ok := strings.CutPrefix(nginxconf.OnlyVariable(d.args[1]), "upstream_"); ok && nginxconf.HeaderOf(name) != "" {
			importer.Put(&byVariable, d.variable(), "{header:"+nginxconf.HeaderOf(name)+"}")
		}
	}
	return byVariable
}

// useGranted makes the route take over the headers of the service to which an expanded text refers.
func (r *route) useGranted(expanded string) {
	granted := r.grantedHeaders()
	for _, written := range nginxconf.Variable.FindAllString(expanded, -1) {
		if placeholder := granted[strings.Trim(written, "${}")]; placeholder != "" {
			header := spec.HeaderName(strings.TrimSuffix(strings.TrimPrefix(placeholder, "{header:"), "}"))
			r.ForwardAuth.ResponseHeaders = importer.Unique(append(r.ForwardAuth.ResponseHeaders, header))
		}
	}
}

var signInPlaceholders = strings.NewReplacer("${scheme}://${http_host}${request_uri}", "{url}", "${scheme}://${host}${request_uri}", "{url}",
	"${request_uri}", "{uri}", "${http_host}", "{host}", "${host}", "{host}")

// signIn converts the target of an error_page for 401 that redirects to a login. It returns false for any other.
func (r *route) signIn(target string) bool {
	if l, isNamed := r.site.named[target]; isNamed {
		script := l.own["return"]
		if len(script) != 1 || script[0].Name != "return" || !strings.HasPrefix(script[0].args[0], "30") || len(script[0].args) != 2 {
			return false
		}
		target = script[0].args[1]
	} else if strings.HasPrefix(target, "/") {
		return false
	}
	scheme, known := r.site.constant("scheme")
	target = r.expand(signInPlaceholders.Replace(nginxconf.ReplaceVariables(target, func(name string) string { return "${" + name + "}" })))
	if strings.HasPrefix(target, "/") && known {
		target = scheme + "://{host}" + target
	}
	if nginxconf.HasVariable(target) || !nginxconf.IsAbsolute(target) {
		return false
	}
	r.ForwardAuth.SignIn = target
	return true
}
