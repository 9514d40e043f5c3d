package nginx

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"grapevine/agent/migrate/nginxconf"
	"grapevine/gateway/spec"
)

// flow is a set of requests on their way through a server, with what has happened to them so far.
type flow struct {
	site  *site
	paths paths // as clients send them
	when  conditions
	at    location

	variables map[string]string   // those that set has given a known value
	redirects []spec.RedirectRule // which the requests have not matched, and which no rule of their own describes
	rewrite   *rewrite            // nil if the path is unchanged
	// first is the flow in the location that has tried files, and has then passed the requests on. files is nil if
	// it has tried none that can exist.
	first *flow
	files *files

	maxBody         int64 // 0: no limit
	problems        []problem
	jumps, branches int
}

// problem is a reason to close a route.
type problem struct {
	from *directive
	text string
}

func (f flow) closed(from *directive, format string, args ...any) flow {
	if len(f.problems) < 4 { // more would only repeat that the route is closed
		f.problems = append(slices.Clip(f.problems), problem{from, fmt.Sprintf(format, args...)})
	}
	return f
}

func (f flow) closedFor(d *directive) flow {
	return f.closed(d, "this %s is not converted, and it may restrict access", d.Name)
}

// in returns the flow in a block, or in a location.
func (f flow) in(s *scope) flow {
	f.at.scope = s
	for ; s != nil; s = s.parent {
		if s.unknown != nil {
			f = f.closed(s.unknown[0], "this directive is not converted, and it may restrict access")
		}
	}
	return f
}

// current returns the paths that nginx compares with locations and rewrites.
func (f flow) current() paths {
	if f.rewrite != nil {
		return f.rewrite.result
	}
	return f.paths
}

func (c *converter) convertSite(s *site) {
	f := flow{site: s, paths: allPaths, at: s.locations[len(s.locations)-1], variables: c.constants}.in(s.scope)
	if s.stolen != nil {
		f = f.closed(s.stolen, "the default server would receive the requests for this name; list its hosts in routes of their own")
	}
	if s.isOn("ssl_verify_client") && slices.ContainsFunc(s.listeners, func(l *listener) bool { return l.scheme == "https" }) {
		f = f.closed(s.one("ssl_verify_client"), "client certificates are not converted: set clientCertificates for the listener or for its host")
	}
	c.run(f, s.own["return"], c.locate)
}

// maxJumps is the number of times that nginx chooses a location for a request.
const maxJumps = 10

// locate continues a flow in the locations for its paths.
func (c *converter) locate(f flow) {
	if f.rewrite != nil {
		c.enter(c.target(f))
		return
	}
	for _, l := range f.site.locations {
		if !l.Spend(1) || !l.overlaps(l.directive, f.paths) {
			continue
		}
		part := f
		both, empty, ok := f.paths.intersect(l.directive, l.paths)
		if !ok {
			part, both = f.closed(l.directive, "this location can't be combined with the expression of a rewrite"), f.paths
		}
		if !empty {
			part.paths = both
			c.enter(part, l)
		}
		if l.covers(l.directive, f.paths) {
			return
		}
	}
}

// target returns the location for a rewritten path. If the path's groups decide, it is the one for most paths.
func (c *converter) target(f flow) (_ flow, l location) {
	result := f.rewrite.result
	var others []location
	for _, l = range f.site.locations {
		if !l.Spend(1) || l.covers(l.directive, result) {
			break
		}
		if !l.overlaps(l.directive, result) {
			continue
		}
		if _, empty, _ := result.intersect(l.directive, l.paths); !empty {
			others = append(others, l)
		}
	}
	for _, other := range others {
		if other.restrictsMoreThan(l.scope) {
			f = f.closed(f.rewrite.directive, "it can also lead to the location in line %d, which has other rules", other.Line)
		} else if other.scope != f.at.scope && !other.addsSlash {
			c.Note(f.rewrite.Node, "all its results are served like the location %s, also those that match the one in line %d", l.written, other.Line)
		}
	}
	return f, l
}

// restrictsMoreThan reports whether l may reject requests that other accepts.
func (l location) restrictsMoreThan(other *scope) bool {
	return l.problem != "" || l.unknown != nil || l.own["limit_except"] != nil || l.restricts() && l.differsIn(other, accessDirectives...) ||
		slices.ContainsFunc(l.script(), func(d *directive) bool { return d.Name == "if" && !testsFile(d) || d.Name == "return" })
}

// enter continues a flow in a location.
func (c *converter) enter(f flow, l location) {
	isInternal := f.rewrite != nil || f.first != nil
	f.at, f.jumps = l, f.jumps+1
	f = f.in(l.scope)
	// nginx checks the length of a body whenever it chooses a location by the path.
	if size := quantity(l.one("client_max_body_size"), sizeUnits, 1<<20); size > 0 && !strings.HasPrefix(l.written, "@") {
		f.maxBody = min(size, cmp.Or(f.maxBody, size))
	}
	if l.problem != "" {
		f = f.closed(l.directive, "%s", l.problem)
	}
	switch {
	case f.jumps > maxJumps:
		f.add(respondWith(500))
	case l.all("internal") != nil && !isInternal:
		c.fail(f, 404)
	case l.addsSlash:
		c.redirect(f, l.directive, nginxconf.Redirection{Status: 301, To: escape(l.text) + "/", KeepsQuery: true})
	default:
		c.runLocation(f)
	}
}

// runLocation continues a flow with the script of its location. nginx chooses the block of limit_except before that,
// so the methods that it doesn't list skip the script.
func (c *converter) runLocation(f flow) {
	limit := single(f.at.own["limit_except"])
	if limit == nil {
		c.run(f, f.at.script(), c.serve)
		return
	}
	var listed conditions
	for _, method := range limit.args {
		listed.methods = append(listed.methods, spec.Method(strings.ToUpper(method)))
		if strings.EqualFold(method, "GET") {
			listed.methods = append(listed.methods, "HEAD")
		}
	}
	if part, some := f.and(listed); some {
		c.run(part, f.at.script(), c.serve)
	}
	c.content(f.in(c.newScope(limit, f.at.scope)))
}

// serve continues a flow after the script of its location.
func (c *converter) serve(f flow) {
	if f.rewrite != nil && f.rewrite.relocates {
		c.locate(f.relocated())
		return
	}
	c.content(f)
}

// content adds the rules that forward the requests of a flow, or respond with files.
func (c *converter) content(f flow) {
	switch tried := single(f.at.own["try_files"]); {
	case f.files != nil && f.at.pass() == nil:
		c.Note(f.files.from.Node, "requests for missing files receive 404, because the location %s doesn't forward them", f.at.written)
		first := *f.first
		first.paths, first.when, first.problems = f.paths, f.when, f.problems
		c.static(first, *f.files)
	case tried != nil:
		c.tryFiles(f, tried)
	case f.at.pass() != nil:
		c.forward(f)
	default:
		c.static(f, files{directories: true})
	}
}
