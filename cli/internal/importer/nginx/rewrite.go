package nginx

import (
	"cmp"
	"regexp/syntax"
	"slices"
	"strings"

	"grapevine/agent/migrate/nginxconf"
	"grapevine/cli/internal/importer"
	"grapevine/gateway/routing/pathregex"
	"grapevine/gateway/spec"
)

// rewrite is a change of the path. A route has only one.
type rewrite struct {
	*directive
	regex  string // for the whole path
	to     string // with ${1} for a group, and without escapes
	result paths  // a superset of the new paths
	// relocates is set if nginx has yet to choose a location for the new path, and stays if it never does.
	relocates, stays bool
}

// stopped returns the flow after break, which keeps it in its location.
func (f flow) stopped() flow {
	if f.rewrite != nil && f.rewrite.relocates && f.at.Name != "server" {
		f.rewrite = new(*f.rewrite)
		f.rewrite.relocates, f.rewrite.stays = false, true
	}
	return f
}

func (f flow) relocated() flow {
	f.rewrite = new(*f.rewrite)
	f.rewrite.relocates = false
	return f
}

// rewrite converts a rewrite. It returns the flow for the requests that don't match, if there are any.
func (c *converter) rewrite(f flow, d *directive, rest []*directive, next func(flow)) (_ flow, goesOn bool) {
	regex, why := nginxconf.Translate(d, d.args[0], false)
	matched, flag := pathsOf(regex), strings.Join(d.args[2:], "")
	status := nginxconf.RewriteStatus(d.args[1], flag)
	if !slices.Contains([]string{"", "last", "break", "permanent", "redirect"}, flag) {
		d.Fail("%q is not one of last, break, redirect and permanent: is a ; missing?", flag)
	}
	if !matched.overlaps(d, f.current()) {
		return f, true
	}
	both, empty, ok := f.current().intersect(d, matched)
	to, dropsQuery := strings.CutSuffix(f.expand(d.args[1]), "?")
	part := f
	if ok && f.rewrite == nil {
		part.paths = both
	}
	redirection := nginxconf.Redirection{Status: status, To: to, Groups: regex, KeepsQuery: !dropsQuery}
	switch {
	case empty:
		return f, true
	case why != "":
		return closeUnlessOthers(part.closed(d, "%s", why), f, ok)
	case f.rewrite != nil:
		return f.closed(d, "a route can change the path only once, and the rewrite in line %d has done so", f.rewrite.Line), true
	case status != 0 && ok:
		c.redirect(part, d, redirection)
	case status != 0:
		return c.redirectSome(f, d, redirection), true
	case !ok && !(flag == "break" && len(rest) == 0 && forwardsAsSent(f)):
		return f.closed(d, "this expression can't be combined with that of the location"), true
	default:
		part = c.rewritten(part, d, regex, to, dropsQuery)
		switch flag {
		case "break":
			next(part.stopped())
		case "last":
			next(part)
		default:
			c.run(part, rest, next)
		}
	}
	return f, ok && !matched.covers(d, f.paths)
}

// closeUnlessOthers adds the rule for a closed part of a flow. If it can't be told apart, the whole flow is closed.
func closeUnlessOthers(part, all flow, isApart bool) (_ flow, goesOn bool) {
	if !isApart || part.paths.covers(part.at.directive, all.paths) || all.rewrite != nil {
		return part, true
	}
	part.add(respondWith(503))
	return all, true
}

// forwardsAsSent reports whether a location only forwards requests, without a change of their paths.
func forwardsAsSent(f flow) bool {
	pass := f.at.pass()
	return pass != nil && f.at.own["try_files"] == nil && !nginxconf.HasVariable(pass.args[0]) && strings.Count(pass.args[0], "/") <= len("//")
}

// rewritten returns the flow after its path was replaced. to is expanded.
func (c *converter) rewritten(f flow, d *directive, regex, to string, dropsQuery bool) flow {
	for _, suffix := range []string{"${is_args}${args}", "?${args}", "?${query_string}"} {
		if rest, ok := strings.CutSuffix(to, suffix); ok {
			to, dropsQuery = rest, false
		}
	}
	to = strings.NewReplacer("${uri}", "${0}", "${document_uri}", "${0}").Replace(to)
	start, _, hasGroups := strings.Cut(to, "$")
	f.rewrite = &rewrite{directive: d, regex: regex, to: to, result: paths{kind: exact, text: to}, relocates: true}
	if hasGroups {
		f.rewrite.result = paths{kind: prefix, text: cmp.Or(start, "/")}
	}
	switch {
	case strings.Contains(to, "?") || !nginxconf.HasOnlyGroups(to, regex) || !strings.HasPrefix(f.rewrite.result.text, "/"):
		f.rewrite.result, f.rewrite.to = allPaths, "${0}"
		return f.closed(d, "only a path with groups such as $1 is converted, without a query or other variables")
	case dropsQuery && !f.at.passesOnlyFiles():
		c.Note(d.Node, "the backend also receives the request's query; see transforms.query of the route")
	}
	return f
}

func (l location) passesOnlyFiles() bool { return l.Name != "server" && l.pass() == nil }

// prefixes returns the two beginnings if a replacement only replaces the beginning of the paths that match an expression.
func prefixes(regex, to string) (from, with string, ok bool) {
	re, _ := syntax.Parse(regex, syntax.Perl) // it has been checked
	if re.Op != syntax.OpConcat || len(re.Sub) != 2 || re.Sub[0].Op != syntax.OpLiteral || re.Sub[0].Flags&syntax.FoldCase != 0 || re.Sub[1].Op != syntax.OpCapture {
		return "", "", false
	}
	from = string(re.Sub[0].Rune)
	with, rest, _ := strings.Cut(to, "$")
	return from, with, (rest == "{1}" || rest == "{"+re.Sub[1].Name+"}") && strings.HasPrefix(from, "/") && !strings.Contains(from, "%")
}

// escapeAroundGroups escapes a replacement, but not its references to groups.
func escapeAroundGroups(to string) string {
	return strings.NewReplacer("$%7B", "${", "%7D", "}").Replace(escape(to))
}

// replacePrefix makes a route replace the beginning of its paths.
func (r *route) replacePrefix(from, with string) {
	whole := strings.HasSuffix(from, "/") && strings.HasSuffix(with, "/")
	switch {
	case from == with:
	case whole && r.Path != "" && r.StaticFirst == nil && new(spec.Prefix).UnmarshalText([]byte(escape(with))) == nil:
		r.PathRemovePrefix, r.PathPrefix = spec.Path(strings.TrimSuffix(escape(from), "/")), spec.Prefix(strings.TrimSuffix(escape(with), "/"))
	default:
		r.Rewrite = &spec.Rewrite{Regex: spec.Regex("^" + pathregex.QuotePath(escape(from))), To: importer.Literal(escape(with))}
	}
}

// replacePath makes a route replace the paths that match an expression.
func (r *route) replacePath(regex, to string) {
	if from, with, ok := prefixes(regex, to); ok && strings.HasPrefix(with, "/") && pathsOf(regex).covers(r.at.directive, r.paths) {
		r.replacePrefix(from, with)
	} else if to != "${0}" {
		r.Rewrite = &spec.Rewrite{Regex: spec.Regex("^" + regex + "$"), To: escapeAroundGroups(to)}
	}
}
