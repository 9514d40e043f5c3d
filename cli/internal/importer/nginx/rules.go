package nginx

import (
	"maps"
	"regexp"
	"slices"
	"strings"

	"grapevine/agent/migrate/proxydefaults"
	"grapevine/cli/internal/importer"
	"grapevine/gateway/auth/accessrule"
	"grapevine/gateway/spec"
)

// rule is a flow that has arrived at its response. The first rule of a site that matches a request counts.
type rule struct {
	flow
	// build completes a route for the rule, or for one of its paths.
	build func(*route)
	tier  int // see site.assignTiers
	// exceptionTo is the rule for /a/, if this one is a copy for /a. See site.separateSlashes.
	exceptionTo *rule
}

// route is the route for a rule.
type route struct {
	*importer.Route
	flow
}

// routeWork is about the memory of a route, in bytes.
const routeWork = 2 << 10

func (f flow) add(build func(*route)) {
	if f.at.Spend(routeWork + len(f.site.hosts)*directiveWork) {
		f.site.rules = append(f.site.rules, &rule{flow: f, build: build})
	}
}

// addRoutes adds the routes of all sites, each with the lowest order that keeps the precedence of nginx.
func (c *converter) addRoutes(sites []*site) {
	last := map[int]int{} // the highest tier of each level
	for _, s := range sites {
		s.dropUnreachable()
		s.separateSlashes()
		last[s.level] = max(last[s.level], s.assignTiers())
	}
	// With the same order, the gateway prefers the more specific host. So a level can begin where the previous one ends.
	offsets, sum := map[int]int{}, 0
	for _, level := range slices.Backward(slices.Sorted(maps.Keys(last))) {
		offsets[level], sum = sum, sum+last[level]
	}
	var routes []*importer.Route
	ranks := map[*importer.Route]int{}
	for _, s := range sites {
		built := map[*rule]*route{}
		for _, each := range s.rules {
			if !s.Spend(0) {
				return
			}
			r := c.newRoute(each)
			routes, ranks[r.Route], built[each] = append(routes, r.Route), offsets[s.level]+each.tier, r
		}
		markExceptions(built)
		c.serveProbePaths(s, built)
	}
	c.AddRoutes(routes, func(a, b *importer.Route) int { return ranks[a] - ranks[b] })
}

// markExceptions says that an open route for /a is meant to be open, if the route for /a/ refuses its requests.
func markExceptions(built map[*rule]*route) {
	for each, r := range built {
		around := built[each.exceptionTo]
		isOpen := r.Respond == nil && r.Redirect == nil && r.Clients == nil && !r.IsProtected()
		if around != nil && accessrule.Closes(&around.Route.Route) && isOpen {
			r.AllowAnonymous = true
		}
	}
}

// earlier finds the rules of a site that may match the same paths as another one, without comparing exact paths in pairs.
type earlier struct {
	all, wide []*rule
	exact     map[string][]*rule
}

func (e *earlier) add(r *rule) {
	e.all = append(e.all, r)
	if r.paths.kind == exact {
		importer.Put(&e.exact, r.paths.text, append(e.exact[r.paths.text], r))
	} else {
		e.wide = append(e.wide, r)
	}
}

// around returns a superset of the rules that overlap r.
func (e *earlier) around(r *rule) (rules []*rule) {
	rules = e.all
	if r.paths.kind == exact {
		rules = append(slices.Clip(e.wide), e.exact[r.paths.text]...)
	}
	if !r.at.Spend(len(rules)) {
		return nil
	}
	return rules
}

// dropUnreachable removes the rules whose requests an earlier rule takes.
func (s *site) dropUnreachable() {
	var kept earlier
	for _, r := range s.rules {
		if !slices.ContainsFunc(kept.around(r), func(e *rule) bool { return e.paths.covers(r.at.directive, r.paths) && e.when.covers(r.when) }) {
			kept.add(r)
		}
	}
	s.rules = kept.all
}

// matching returns the rules for a path, up to the first one without conditions.
func (s *site) matching(path string) (positions []int) {
	if !s.Spend(len(s.rules)) {
		return nil
	}
	for i, r := range s.rules {
		if r.paths.matches(s.directive, path) {
			positions = append(positions, i)
			if r.when.covers(conditions{}) {
				break
			}
		}
	}
	return positions
}

// separateSlashes makes up for a difference: the template for /a/ also matches /a. The later rules for /a get a copy
// before it.
func (s *site) separateSlashes() {
	var all []*rule
	done := map[string]bool{"": true}
	for i, r := range s.rules {
		if short := strings.TrimSuffix(r.paths.text, "/"); r.paths.kind == prefix && r.paths.template() != "" && !done[short] {
			done[short] = true
			for _, j := range s.matching(short) {
				if j > i {
					copied := *s.rules[j]
					copied.paths = paths{kind: exact, text: short}
					copied.exceptionTo = r
					all = append(all, &copied)
				}
			}
		}
		all = append(all, r)
	}
	s.rules = all
	s.dropUnreachable()
}

// assignTiers gives a rule a higher tier than the earlier ones that the gateway would not prefer by itself. It returns the
// highest tier.
func (s *site) assignTiers() (highest int) {
	var before earlier
	for _, r := range s.rules {
		if r.when.hosts != nil && !slices.Contains(s.hosts, r.when.hosts[0]) { // the host may belong to another site
			r.tier = 1
		}
		matched := r.paths
		if matched.kind == prefix && matched.text != "/" && matched.template() != "" {
			matched = paths{kind: segments, text: strings.TrimSuffix(matched.text, "/")}
		}
		for _, e := range before.around(r) {
			switch {
			case e.tier < r.tier || !e.paths.overlaps(r.at.directive, matched):
			case e.isPreferredTo(r):
				r.tier = e.tier
			default:
				r.tier = e.tier + 1
			}
		}
		before.add(r)
		highest = max(highest, r.tier)
	}
	return highest
}

// isPreferredTo reports whether the gateway tries the route of r first if both have the same order.
func (r *rule) isPreferredTo(other *rule) bool {
	a, b := r.paths, other.paths
	switch {
	case other.when.hosts != nil, a.template() == "":
		return false
	case b.template() == "":
		return true
	}
	return b.kind != exact && (a.kind == exact || len(strings.TrimSuffix(a.text, "/")) > len(strings.TrimSuffix(b.text, "/")))
}

var loopbackRanges = []spec.CIDR{"127.0.0.0/8", "::1/128"}

var wordInPattern = regexp.MustCompile(`[A-Za-z][\w-]+`)

func (c *converter) newRoute(of *rule) *route {
	s, name := of.site, of.paths.text
	if of.paths.kind == expression && strings.Trim(name, "/") == "" {
		name = "/" + strings.Join(wordInPattern.FindAllString(of.at.written, 2), "-")
	}
	if of.paths.kind == exact && (name == "/" || of.at.addsSlash || of.at.kind != exact && of.rewrite == nil && !strings.Contains(name, ".")) {
		name += "-exact"
	}
	if len(of.when.headers) == 1 {
		name += "-" + of.when.headers[0].Name
	}
	if len(of.when.methods) == 1 {
		name += "-" + string(of.when.methods[0])
	}
	r := &route{c.NewRoute(s.name+strings.ReplaceAll(name, "/-", "-"), of.at.Node), of.flow}
	r.Hosts, r.Listeners, r.Redirects = s.hosts, s.served, of.redirects
	of.paths.restrict(&r.Route.Route)
	of.when.restrict(&r.Route.Route)
	if l := s.listeners[0]; l.needsLoopback() {
		r.IPAllowList = loopbackRanges
		c.Note(l.Node, "nginx listens only on loopback, so the routes accept only such clients in ipAllowList")
	}
	for _, p := range of.problems {
		r.Deny(p.from.Node, "%s", p.text)
	}
	of.build(r)
	if of.files != nil && !r.forwards() && !r.IsClosed() {
		r.Deny(of.files.from.Node, "only a route that forwards requests can respond with the files that exist")
	}
	c.responseHeaders(r)
	return r
}

// serveProbePaths lets a site's backends, and its locations for these paths, receive the paths of the gateway's probes.
// For routes without hosts, that takes the paths from the listeners, so it is done only where the site needs them.
func (c *converter) serveProbePaths(s *site, built map[*rule]*route) {
	isTaken := false
	takes := func(path spec.Prefix) (taken bool) {
		for _, i := range append(s.matching(string(path)), s.matching(string(path)+"/")...) {
			r := built[s.rules[i]]
			isOwn := strings.Trim(r.paths.text, "/") != ""
			if r.Hosts != nil && (r.Redirect != nil || r.Redirects != nil) { // a monitor follows it to the backend
				r.ServeProbePaths = true
			}
			if r.forwards() || isOwn {
				r.ServeProbePaths = r.Hosts != nil
				yields := proxydefaults.YieldsProbe(path, r.paths.text) || !s.listeners[0].name.IsDefault()
				taken = taken || (yields && (isOwn || !s.hasNames))
			}
		}
		isTaken = isTaken || taken
		return taken
	}
	probes := proxydefaults.ProbesWithout(takes)
	if s.hosts != nil || !isTaken {
		return
	}
	for _, l := range s.listeners {
		l.settings.Probes = probes
	}
}

func (r *route) forwards() bool { return r.Cluster != "" || r.Backends != nil }
