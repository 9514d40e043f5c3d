package nginx

import (
	"slices"
	"strings"

	"grapevine/cli/importer"
	"grapevine/gateway/spec"
)

var (
	// builtIn contains the values of proxy_set_header that describe what the gateway does by itself.
	builtIn = map[string][]string{
		"host": {"$host", "$http_host", "$host:$server_port"}, "x-forwarded-host": {"$host", "$http_host", "$server_name", "$host:$server_port"},
		"x-forwarded-for": {"$proxy_add_x_forwarded_for", "$remote_addr"}, "x-forwarded-proto": {"$scheme"},
		"x-real-ip": {"$remote_addr"}, "x-forwarded-port": {"$server_port"},
	}
	// informative contains headers that don't tell a backend who the client is, so that it is safe to leave them out.
	informative = set("x-request-id x-request-start x-scheme x-forwarded-scheme x-forwarded-protocol x-forwarded-server")
)

// requestHeaders converts proxy_set_header. proxyHost is the Host that nginx sends by default.
func (c *converter) requestHeaders(r *route, pass *directive, proxyHost string) {
	all := r.at.all("proxy_set_header")
	if !slices.ContainsFunc(all, func(d *directive) bool { return strings.EqualFold(d.args[0], "Host") }) {
		r.ChangeRequest(pass.Node, importer.HeaderChange{Name: "Host", Value: proxyHost})
	}
	seen := map[string]bool{}
	for _, d := range all {
		name, value := strings.ToLower(d.args[0]), strings.ReplaceAll(d.args[1], "$proxy_host", proxyHost)
		switch {
		case name == "upgrade", name == "connection", slices.Contains(builtIn[name], value), value == "$http_"+strings.ReplaceAll(name, "-", "_"):
		case !hasVariable(value):
			r.ChangeRequest(d.Node, importer.HeaderChange{Name: name, Value: value, Append: seen[name] && value != ""})
		case informative[name]:
			r.ChangeRequest(d.Node, importer.HeaderChange{Name: name})
			c.Omit(d.Node, "a header can't contain variables, so the route removes "+d.args[0])
		default:
			r.Close(d.Node, "a header can't contain variables, so the backend would receive the client's own %s", d.args[0])
		}
		seen[name] = true
	}
}

func (c *converter) responseHeaders(r *route) {
	if r.Cluster != "" {
		for _, d := range r.at.all("proxy_hide_header") {
			r.ChangeResponse(d.Node, importer.HeaderChange{Name: d.args[0]})
		}
	}
	for _, d := range r.at.all("add_header") {
		switch name, value := d.args[0], d.args[1]; {
		case value == "":
		case hasVariable(value):
			c.Omit(d.Node, "a header can't contain variables")
		case r.Respond != nil && strings.EqualFold(name, "Content-Type"):
			r.Respond.ContentType = spec.MediaType(value)
		case r.Static != nil && r.Static.CacheControl == "" && strings.EqualFold(name, "Cache-Control"):
			r.Static.CacheControl = spec.HeaderValue(value)
		default:
			r.ChangeResponse(d.Node, importer.HeaderChange{Name: name, Value: value, Append: true})
		}
	}
	if r.at.value("gzip", "off") == "on" && (r.Cluster != "" || r.Static != nil) {
		r.Compression = &spec.Compression{Enabled: new(true)}
	}
}
