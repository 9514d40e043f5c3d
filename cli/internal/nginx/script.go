package nginx

import (
	"cmp"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"grapevine/cli/importer"
	"grapevine/gateway/spec"
	"grapevine/internal/pathregex"
)

// script converts the directives return, if, rewrite and set of a block. nginx runs them in order, before it checks
// access. ended is true if they answer all requests. If one can't be converted, the later routes must be closed for it.
func (c *converter) script(s *site, at location) (ended bool, unconverted *directive) {
	all := at.own["return"]
	for i, d := range all {
		switch {
		case d.Name == "set" && d.args[0] != "$args" && d.args[0] != "$limit_rate":
			c.Omit(d.Node, "the gateway has no variables")
		case d.Name == "if" && c.conditional(s, at, d):
		case d.Name == "rewrite" && d.args[len(d.args)-1] == "break" && i == len(all)-1 && at.own["proxy_pass"] != nil: // see rewritePath
		case returnOf(d) != nil:
			c.respond(c.newRoute(s, at), returnOf(d))
			return true, nil
		default:
			return false, d
		}
	}
	return false, nil
}

func closeFor(r *importer.Route, unconverted *directive) {
	if unconverted != nil {
		r.Close(unconverted.Node, "this %s is not converted, and it may restrict access", unconverted.Name)
	}
}

// wholePaths contains expressions that match all paths, and the text that stands for the path in their replacements.
var wholePaths = map[string]string{
	"^": "$uri", ".*": "$uri", "^.*$": "$uri", "^/": "$uri", "(.*)": "$1", "^(.*)": "$1", "^(.*)$": "$1", "^/(.*)": "/$1", "^/(.*)$": "/$1",
}

// returnOf returns d if it is a return, or the return that is equivalent to a rewrite, or nil.
func returnOf(d *directive) *directive {
	if d.Name == "return" {
		return d
	}
	if d.Name != "rewrite" || len(d.args) < 3 || wholePaths[d.args[0]] == "" {
		return nil
	}
	status, to := map[string]string{"permanent": "301", "redirect": "302"}[d.args[2]], d.args[1]
	if base, ok := strings.CutSuffix(to, wholePaths[d.args[0]]); ok {
		to = base + "$request_uri"
	} else if base, ok := strings.CutSuffix(to, "?"); ok {
		to = base
	} else if !strings.HasSuffix(to, "$request_uri") {
		to += "$is_args$args"
	}
	if status == "" {
		return nil
	}
	return &directive{Node: d.Node, args: []string{status, to}}
}

var comparison = regexp.MustCompile(`^\( ?\$(host|scheme|request_method) (!?=) ([\w.-]+) ?\)$`)

// conditional converts an if that compares the host, the scheme or the method, and only responds.
func (c *converter) conditional(s *site, at location, d *directive) bool {
	m := comparison.FindStringSubmatch(strings.Join(d.args, " "))
	if m == nil || len(d.block) != 1 || returnOf(d.block[0]) == nil {
		return false
	}
	var r *route
	switch variable, equal, value := m[1], m[2] == "=", m[3]; {
	case variable == "scheme":
		if equal == (value == cmp.Or(s.scheme, "http")) {
			r = c.newRoute(s, at)
		}
	case !equal:
		return false
	case variable == "request_method":
		r = c.newRoute(s, at)
		r.Methods = []spec.Method{spec.Method(value)}
	case s.hosts == nil || slices.ContainsFunc(s.hosts, func(h spec.Host) bool { return importer.CoversHost(h, spec.Host(value)) }):
		r = c.newRoute(s, at)
		r.Hosts = []spec.Host{spec.Host(value)}
	}
	if r != nil {
		c.respond(r, returnOf(d.block[0]))
	}
	return true
}

// respond converts a return.
func (c *converter) respond(r *route, d *directive) {
	status, err := strconv.Atoi(d.args[0])
	text := strings.Join(d.args[1:], "")
	if err != nil {
		status, text = 302, d.args[0]
	}
	switch {
	case slices.Contains([]int{301, 302, 303, 307, 308}, status):
		r.redirect(d, status, text)
	case status == 444:
		r.Respond = &spec.Respond{Status: 403}
		c.Note(d.Node, "clients receive 403 instead of a closed connection")
	case hasVariable(text):
		r.Close(d.Node, "a response can't contain variables")
	case text == "" || status == 204:
		r.Respond = &spec.Respond{Status: status}
	default:
		r.Respond = &spec.Respond{Status: status, Body: text, ContentType: spec.MediaType(r.at.value("default_type", ""))}
	}
	c.responseHeaders(r)
}

var bracedVariable = regexp.MustCompile(`\$\{(\w+)\}`)

func (r *route) redirect(d *directive, status int, to string) {
	name := "$server_name"
	if names := r.site.own["server_name"]; names != nil && names[0].args != nil {
		name = strings.TrimPrefix(names[0].args[0], ".")
	}
	to = bracedVariable.ReplaceAllString(to, "$$$1")
	to = strings.NewReplacer("$scheme:", cmp.Or(r.site.scheme, "http")+":", "//$host", "//{host}", "//$http_host", "//{host}", "$server_name", name).Replace(to)
	to, keepsQuery := strings.CutSuffix(to, "$is_args$args")
	base, keepsPath := strings.CutSuffix(to, "$request_uri")
	switch {
	case keepsPath && (r.at.kind == exact || r.at.only != ""):
		to = base + escape(cmp.Or(r.at.only, r.at.text))
	case keepsPath && r.at.template() != "" && strings.HasSuffix(r.at.text, "/"):
		to, r.Path, r.PathRegex = base+escape(r.at.text)+"{rest}", r.at.template(), ""
	case !keepsQuery && !strings.ContainsAny(to, "?#"):
		to += "?" // drops the request's query
	}
	if hasVariable(to) {
		r.Close(d.Node, "the target has a variable that is not converted here; write a route with path and redirect")
		return
	}
	r.Redirect = &spec.Redirect{To: spec.Target(to), Status: status}
}

var group = regexp.MustCompile(`\$(\d)`)

// rewritePath converts a rewrite with the flag break, which replaces the whole path.
func (r *route) rewritePath(d *directive) {
	t, ok := pathregex.Translate("^.*?(?:"+d.args[0]+")", pathregex.Bytes)
	ok = ok && isValid(d.args[0])
	to := d.args[1]
	if !strings.HasPrefix(to, "/") && !strings.HasPrefix(to, "$") || strings.ContainsAny(group.ReplaceAllString(to, ""), "$?") || !ok {
		r.Close(d.Node, "only a rewrite to a path with groups such as $1 is converted")
		return
	}
	r.Rewrite = &spec.Rewrite{Regex: spec.Regex(t.Regex + ".*$"), To: group.ReplaceAllString(escape(to), "$${$1}")}
}
