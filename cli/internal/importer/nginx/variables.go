package nginx

import (
	"maps"
	"regexp"
	"slices"
	"strings"

	"grapevine/agent/migrate/nginxconf"
	"grapevine/cli/internal/importer"
	"grapevine/gateway/spec"
)

// expand replaces the variables whose values are the same for all requests of the flow, and writes the others as ${name}.
func (f flow) expand(text string) string {
	return nginxconf.ReplaceVariables(text, func(name string) string {
		value, known := f.variables[name]
		if !known {
			value, known = f.site.constant(name)
		}
		if name == "document_root" {
			value = f.at.value("root", "$")
			known = !nginxconf.HasVariable(value)
		}
		if !known || !f.at.Spend(len(value)) {
			return "${" + name + "}"
		}
		return value
	})
}

// constant returns the value of a variable of nginx, if it is the same for all requests of the site.
func (s *site) constant(name string) (value string, known bool) {
	first := s.listeners[0]
	sameScheme := !slices.ContainsFunc(s.listeners, func(l *listener) bool { return l.scheme != first.scheme })
	switch name {
	case "scheme":
		return first.scheme, sameScheme
	case "https":
		return map[string]string{"https": "on"}[first.scheme], sameScheme
	case "server_port":
		return first.port, !slices.ContainsFunc(s.listeners, func(l *listener) bool { return l.port != first.port })
	case "server_name":
		if names := s.own["server_name"]; names != nil && names[0].args != nil {
			return strings.ToLower(strings.TrimPrefix(names[0].args[0], ".")), true
		}
		return "", true
	}
	return "", false
}

// changing matches the variables whose values a later directive can change.
var changing = regexp.MustCompile(`\$\{(\d|uri|document_uri|args|query_string|is_args)\}`)

// assign returns the flow after the directive set. If certain is false, only some of its requests run the directive.
func (f flow) assign(d *directive, certain bool) flow {
	name, value := d.variable(), f.expand(d.args[1])
	if name == "args" {
		return f.closedFor(d)
	}
	d.Spend(len(f.variables) * directiveWork / 4)
	f.variables = maps.Clone(f.variables)
	delete(f.variables, name)
	if certain && !changing.MatchString(value) {
		importer.Put(&f.variables, name, value)
	} else if predefined.MatchString(name) { // without an entry, it would have its original value
		importer.Put(&f.variables, name, "${changed_"+name+"}")
	}
	return f
}

// predefined matches the variables that have a value without set, and that set can replace.
var predefined = regexp.MustCompile(`^(http_|cookie_|arg_|upstream_http_|proxy_(host|port)$)`)

// variable returns the name of the variable of a set.
func (d *directive) variable() string { return strings.ToLower(strings.TrimPrefix(d.args[0], "$")) }

// noteSet reports the effects of a set that expand doesn't reproduce.
func (c *converter) noteSet(d *directive) {
	switch name := d.variable(); {
	case name == "limit_rate" && d.args[1] != "0":
		c.Omit(d.Node, nginxconf.Advice(name, nil))
	case predefined.MatchString(name):
		c.Note(d.Node, "the keys of limits, hashes and the cache, and the headers that the gateway sets itself, may still have the original $%s", name)
	}
}

// constantOf returns the result of a map whose entries all have the same one, or that only chooses the scheme.
func (c *converter) constantOf(d *directive) (value string, ok bool) {
	var values []string
	for _, entry := range d.block {
		if entry.Name == "include" {
			return "", false
		}
		values, ok = append(values, entry.args...), ok || entry.Name == "default"
	}
	values = importer.Unique(values)
	if d.args[0] == "$http_x_forwarded_proto" && slices.Contains(values, "$scheme") && includes([]string{"$scheme", d.args[0], "https", "http"}, values) {
		c.Note(d.Node, "the gateway takes the scheme from X-Forwarded-Proto only if trustedProxies lists the sender")
		return "${scheme}", true
	}
	if ok && d.args[0] == "$status" && len(values) == 2 && slices.Contains(values, "") { // it leaves a header out of some responses
		c.Note(d.Node, "responses with all statuses have its value that is not empty")
		values = slices.DeleteFunc(values, func(value string) bool { return value == "" })
	}
	if !ok || len(values) != 1 || nginxconf.HasVariable(values[0]) {
		return "", false
	}
	return values[0], true
}

// requestText is nginxconf.RequestText for a flow, whose path may no longer be the client's.
func (f flow) requestText(expanded string, more map[string]string) (_ spec.RequestText, missing string) {
	if f.rewrite != nil {
		more = maps.Clone(more)
		importer.Put(&more, "uri", "")
		more["document_uri"] = ""
	}
	return nginxconf.RequestText(expanded, more)
}
