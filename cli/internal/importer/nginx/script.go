package nginx

import (
	"os"
	"path"
	"slices"
	"strings"

	"grapevine/agent/migrate/nginxconf"
	"grapevine/gateway/spec"
)

// run converts the directives return, if, rewrite, set and break of a block. nginx runs them in order, before it checks
// access. next continues the requests that they don't answer.
func (c *converter) run(f flow, script []*directive, next func(flow)) {
	for i, d := range script {
		if !d.Spend(directiveWork / 4) {
			return
		}
		goesOn := true
		switch rest := script[i+1:]; d.Name {
		case "set":
			f = f.assign(d, true)
		case "break":
			next(f.stopped())
			return
		case "return":
			c.respond(f, d)
			return
		case "rewrite":
			f, goesOn = c.rewrite(f, d, rest, next)
		case "if":
			f, goesOn = c.branch(f, d, rest, next)
		}
		if !goesOn {
			return
		}
		if usesRegex := d.Name == "rewrite" || d.Name == "if" && strings.Contains(strings.Join(d.args, " "), "~"); usesRegex && !strings.Contains(f.at.groups, "<") {
			f.at.groups = "" // nginx forgets $1 when it tries another expression, but keeps named groups
		}
	}
	next(f)
}

// maxBranches limits how often conditions can double the routes of a location.
const maxBranches = 3

// branch converts an if. It returns the flow for the requests that go on with the rest of the script, if there are any.
func (c *converter) branch(f flow, d *directive, rest []*directive, next func(flow)) (_ flow, goesOn bool) {
	body := c.newScope(d, f.at.scope)
	script := body.own["return"]
	test := f.testOf(d)
	if test.when != nil {
		c.noteForwarding(f, d, f.expand(conditionOf(d)[0]))
	}
	onlySets := !slices.ContainsFunc(d.block, func(inner *directive) bool { return inner.Name != "set" && !nginxconf.IsHarmless(inner.Name) })
	onlyDecorates := !slices.ContainsFunc(d.block, func(inner *directive) bool { return !decorating[inner.Name] && !nginxconf.IsHarmless(inner.Name) })
	ends := slices.ContainsFunc(script, func(inner *directive) bool { return inner.Name == "return" })
	taken := func(f flow) {
		if f.at.Name != "server" {
			body.parent = f.at.locationScope()
			f.at.scope = body
		}
		if body.unknown != nil {
			f = f.closed(body.unknown[0], "this directive is not converted, and it may restrict access")
		}
		if ends {
			c.run(f, script, next)
		} else if d.Spend(len(rest) * 8) {
			c.run(f, slices.Concat(script, rest), next)
		}
	}
	switch words := conditionOf(d); {
	case testsFile(d) && words[0][0] == '!' && words[1] == "$request_filename" && len(rest) == 0 && forwardsMissing(f, body):
		first := f
		f.first, f.files = &first, &files{from: d, directories: words[0] == "!-e"}
		taken(f)
		return f, false
	case testsFile(d) && words[0][0] != '!' && !exists(f.expand(words[1])) && (!ends || !nginxconf.HasVariable(f.expand(words[1]))):
		if len(d.block) != 1 || d.block[0].Name != "break" || f.at.pass() != nil || !slices.ContainsFunc(rest, testsFile) {
			c.Omit(d.Node, "routes can't test for other files than the requested one; for a maintenance page, see agent maintenance")
		}
		return f, true
	case test.isKnown && test.when == nil && test.negated:
		return f, true
	case test.isKnown && test.when == nil:
		taken(f)
		return f, false
	case onlySets, onlyDecorates && (!test.isKnown || f.branches == maxBranches):
		if !onlySets {
			c.Omit(d.Node, "its condition is not converted, so responses lack its headers")
		}
		for _, inner := range script {
			f = f.assign(inner, false)
		}
		return f, true
	case !test.isKnown || f.branches == maxBranches && !ends:
		return f.closedFor(d), true
	}
	if !ends {
		f.branches++
	}
	part, some := f.and(*test.when)
	switch {
	case !test.negated && some:
		taken(part)
	case test.negated:
		if some { // routes have no negation, so the others come first
			c.run(part, rest, next)
		}
		taken(f)
	}
	return f, !test.negated
}

func testsFile(d *directive) bool {
	if d.Name != "if" {
		return false
	}
	words := conditionOf(d)
	return len(words) == 2 && slices.Contains([]string{"-f", "-e", "!-f", "!-e"}, words[0])
}

func exists(file string) bool {
	_, err := os.Stat(file)
	return err == nil
}

// forwardsMissing reports whether an if in a location for files passes its requests on, like the end of try_files.
func forwardsMissing(f flow, body *scope) bool {
	script := body.own["return"]
	moves := script != nil && script[0].Name == "rewrite" && script[0].args[len(script[0].args)-1] == "last"
	return f.at.Name == "location" && f.at.pass() == nil && f.at.own["try_files"] == nil && f.at.all("root") != nil && f.first == nil && f.rewrite == nil &&
		(moves || body.own["proxy_pass"] != nil)
}

var decorating = set("add_header expires more_set_headers more_clear_headers gzip set")

// locationScope returns the block of the location, also within an if.
func (l location) locationScope() *scope {
	if l.Name == "if" {
		return l.parent
	}
	return l.scope
}

// respond converts a return.
func (c *converter) respond(f flow, d *directive) {
	status, text := nginxconf.ParseReturn(d.args)
	text = f.expand(text)
	switch {
	case nginxconf.IsRedirect(status):
		c.redirect(f, d, nginxconf.Redirection{Status: status, To: text, Groups: f.at.groups})
	case status == 444:
		c.Note(d.Node, "clients receive 403 instead of a closed connection")
		f.add(respondWith(403))
	case nginxconf.HasVariable(text):
		f.closed(d, "a response can't contain variables").add(respondWith(status))
	case text == "" && status >= 400:
		c.fail(f, status)
	case text == "" || status == 204:
		f.add(respondWith(status))
	default:
		f.add(func(r *route) { r.Respond = &spec.Respond{Status: status, Body: text, ContentType: r.typeOfText()} })
	}
}

// textTypes has the entries of mime.types for the names that a return usually stands for.
var textTypes = map[string]spec.MediaType{
	".txt": "text/plain", ".json": "application/json", ".html": "text/html", ".htm": "text/html", ".xml": "text/xml", ".js": "application/javascript", ".css": "text/css",
}

// typeOfText returns the Content-Type of a return, for which nginx looks at the path's extension first.
func (f flow) typeOfText() spec.MediaType {
	if p := f.current(); p.kind == exact && f.at.own["types"] == nil && textTypes[path.Ext(p.text)] != "" {
		return textTypes[path.Ext(p.text)]
	}
	return spec.MediaType(f.at.value("default_type", ""))
}
