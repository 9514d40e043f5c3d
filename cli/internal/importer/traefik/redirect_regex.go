package traefik

import (
	"regexp"
	"regexp/syntax"
	"slices"
	"strings"

	"grapevine/cli/internal/importer"
	"grapevine/cli/internal/importer/source"
	"grapevine/gateway/spec"
)

// redirectPart is what an expression does to the URLs of one scheme and host.
type redirectPart struct {
	scheme string
	host   spec.Host
	start  string // all paths that the expression matches begin with this text
	path   spec.Path
	target string // for path; "" if no template describes the redirect
}

// redirectRegex converts a redirect of the URLs that match an expression. If these are only some URLs of r, they get
// routes of their own before r if templates can describe them, so that later middlewares don't apply to them.
func (c *converter) redirectRegex(r *route, n *source.Node) {
	regex, replacement, permanent := n.Get("regex").Text(), n.Get("replacement").Text(), n.Get("permanent").Bool(false)
	if !spec.Regex(regex).WithinLimits() {
		r.Deny(n, "the expression exceeds the limits of a regular expression; write a route with path and redirect")
		return
	}
	re, err := regexp.Compile(regex)
	addRule := func() {
		r.Redirects = append(slices.Clip(r.Redirects), spec.RedirectRule{URLRegex: spec.Regex(regex), To: replacement, Status: redirectStatus(permanent)})
	}
	switch {
	case err != nil:
		r.Deny(n, "this is not a regular expression of Go")
		return
	case r.path.changes():
		r.Deny(n, "an earlier middleware changes the path, but redirects of a route see the client's")
		return
	case r.Hosts == nil || r.Redirects != nil || r.Credentials != nil:
		addRule()
		return
	}
	schemes := []string{"http", "https"}
	if r.scheme != "" {
		schemes = []string{r.scheme}
	}
	var parts []redirectPart
	for _, host := range r.Hosts {
		for _, scheme := range schemes {
			if p, ok := partOf(re, replacement, scheme, host); n.Spend(routeWork+len(regex)*len(host)) && ok &&
				(strings.HasPrefix(p.start, r.start) || strings.HasPrefix(r.start, p.start)) {
				parts = append(parts, p)
			}
		}
	}
	differs := func(p redirectPart) bool { return p.path != importer.AllPaths || p.target != parts[0].target }
	lacksTemplate := func(p redirectPart) bool {
		return p.target == "" || len(r.start) > len(p.start) || r.Path != importer.AllPaths && r.PathRegex != spec.Regex(regexp.QuoteMeta(r.start)+".*")
	}
	switch {
	case slices.ContainsFunc(parts, lacksTemplate):
		addRule()
		return
	case len(parts) == len(r.Hosts)*len(schemes) && !slices.ContainsFunc(parts, differs) && r.Path == importer.AllPaths:
		r.redirect(parts[0].target, permanent)
		return
	}
	for i, p := range parts {
		if i > 0 && parts[i-1].equalButScheme(p) {
			continue
		}
		part := c.partRoute(r, n, p, permanent)
		if len(schemes) == 2 && (i+1 == len(parts) || !parts[i+1].equalButScheme(p)) {
			part.scheme, part.redirectsScheme = p.scheme, true
		}
		c.matchScheme(part)
		c.routes = append(c.routes, part)
	}
}

func (p redirectPart) equalButScheme(other redirectPart) bool {
	p.scheme = other.scheme
	return p == other
}

// partRoute returns the route for a part of the requests of r. It has the protection and the headers that r has so far.
func (c *converter) partRoute(r *route, n *source.Node, p redirectPart, permanent bool) *route {
	part := &route{Route: c.NewRoute(r.ID+"-redirect", r.From), listener: r.listener, priority: r.priority, precedes: r.applied}
	part.Route.Route = r.conditions()
	part.Hosts, part.Headers, part.IPAllowList, part.ForwardAuth = []spec.Host{p.host}, slices.Clone(r.Headers), r.IPAllowList, r.ForwardAuth
	part.Path, part.CORS = p.path, r.CORS
	part.responseChanges = r.responseChanges
	c.changeResponses(part)
	if p.start != "/" {
		c.Note(n, "route %s also redirects %s, without the trailing slash", part.ID, strings.TrimSuffix(p.start, "/"))
	}
	part.redirect(p.target, permanent)
	if r.IsClosed() {
		part.Deny(n, "it needs the same protection as route %s", r.ID)
	}
	return part
}

var (
	endsWithAnyText = regexp.MustCompile(`(\.[*+]\)?\??)\$?$`)
	beginsWithURL   = regexp.MustCompile(`^(\(\?i\))?(\(|\(\?:)*(\^|http)`)
)

// partOf finds the target by applying the expression to sample URLs. ok is false if it matches no URL of the host.
func partOf(re *regexp.Regexp, replacement, scheme string, host spec.Host) (p redirectPart, ok bool) {
	const sample = "A-1/b.c?d=e"
	p = redirectPart{scheme: scheme, host: host, start: "/"}
	origin, exact := scheme+"://"+string(host), false
	if _, wildcard := host.Wildcard(); !wildcard && beginsWithURL.MatchString(re.String()) {
		if p.start, exact, ok = commonStart(re, origin); !ok {
			return p, false
		}
	}
	root := origin + p.start
	base, full := re.ReplaceAllString(root, replacement), re.ReplaceAllString(root+sample, replacement)
	below := strings.HasSuffix(p.start, "/") && endsWithAnyText.MatchString(re.String())
	switch {
	case base == root, strings.Contains(base, "*"), exact, !below: // a template for an exact URL would also match it with a query
		return p, true
	case full == base+sample && strings.HasSuffix(base, "/"):
		p.path, p.target = spec.Path(p.start+"{**rest}"), base+"{rest}"
		return p, true
	case full == base:
		p.path = spec.Path(p.start + "{**rest}")
	default:
		return p, true
	}
	if p.target = base; !strings.ContainsAny(base, "?#") {
		p.target += "?" // drops the request's query
	}
	return p, true
}

// commonStart returns the text with which the paths of all matching URLs of an origin begin. exact is true if no longer
// path matches, and ok is false if no path does. The expression must match from the beginning of the URL.
func commonStart(re *regexp.Regexp, origin string) (start string, exact, ok bool) {
	const longest = 256
	parsed, _ := syntax.Parse(re.String(), syntax.Perl) // re has been compiled
	prog, _ := syntax.Compile(parsed.Simplify())
	states, matched := advance(prog, []uint32{uint32(prog.Start)})
	for _, r := range origin + "/" {
		if matched {
			return "/", false, true
		}
		states, matched = advance(prog, after(prog, states, r))
	}
	for start = "/"; len(states) > 0 && !matched && len(start) < longest; {
		first := prog.Inst[states[0]]
		if first.Op == syntax.InstEmptyWidth {
			return start, len(states) == 1, true
		}
		differs := func(pc uint32) bool {
			return prog.Inst[pc].Op != syntax.InstRune1 || prog.Inst[pc].Rune[0] != first.Rune[0]
		}
		if slices.ContainsFunc(states, differs) || !isPathCharacter(first.Rune[0]) {
			break
		}
		start += string(first.Rune[0])
		states, matched = advance(prog, after(prog, states, first.Rune[0]))
	}
	return start, false, matched || len(states) > 0
}

func isPathCharacter(r rune) bool { return r != '%' && importer.EscapePath(string(r)) == string(r) }

// after returns the states that follow those which accept r.
func after(prog *syntax.Prog, states []uint32, r rune) (next []uint32) {
	for _, pc := range states {
		if inst := prog.Inst[pc]; inst.Op != syntax.InstEmptyWidth && inst.MatchRune(r) {
			next = append(next, inst.Out)
		}
	}
	return next
}

// advance follows the instructions that consume nothing. It returns the states that wait for a character or for the end
// of the text. Other assertions count as true, so it finds too many matches rather than too few.
func advance(prog *syntax.Prog, todo []uint32) (states []uint32, matched bool) {
	seen := map[uint32]bool{}
	for ; len(todo) > 0; todo = todo[1:] {
		switch inst := prog.Inst[todo[0]]; {
		case seen[todo[0]], inst.Op == syntax.InstFail:
		case inst.Op == syntax.InstMatch:
			matched = true
		case inst.Op == syntax.InstAlt, inst.Op == syntax.InstAltMatch:
			todo = append(todo, inst.Out, inst.Arg)
		case inst.Rune != nil, inst.Op == syntax.InstEmptyWidth && syntax.EmptyOp(inst.Arg) == syntax.EmptyEndText:
			states = append(states, todo[0])
		default:
			todo = append(todo, inst.Out)
		}
		seen[todo[0]] = true
	}
	return states, matched
}
