package traefik

import (
	"cmp"
	"regexp"
	"slices"
	"strings"

	"grapevine/cli/internal/importer"
	"grapevine/cli/internal/importer/source"
	"grapevine/gateway/routing/pathregex"
	"grapevine/gateway/spec"
)

// route is the result for one alternative of a router's rule, and one of its listeners.
type route struct {
	*importer.Route
	listener
	syntax    string // of the rule: v2, v3, or "" if the rule's form decides
	priority  int
	start     string      // all paths of the route begin with this text
	oneLabel  []spec.Host // wildcards of Host, which match only one label in Traefik
	needsUTF8 bool        // a path expression counts runes, so it is wrong for paths with invalid UTF-8
	isGuard   bool        // the route refuses paths that another route would misread
	precedes  int         // if the route takes a part of another route's requests: the position of the middleware that does so

	path            pathChange
	redirectsScheme bool
	requestChanged  bool
	responseChanges []responseChange
	hasTimeout      bool // a cluster of the route has a timeout
	applied         int  // number of middlewares
}

func (c *converter) convertRouters() {
	listeners := map[*source.Node][]listener{}
	for n := range source.WithinLimits(c.routers.all) {
		listeners[n] = c.listeners(n)
	}
	for n := range source.WithinLimits(c.routers.all) {
		if listeners[n] == nil {
			c.Omit(n, "its entry points have no listener; to do: import the static file with their addresses, or select them with --entry-point")
		} else {
			c.router(n, listeners[n])
		}
	}
	if len(c.routes) > 0 && c.entryPoints.all == nil {
		c.Note(c.routes[0].From, "to do: if entry points add middlewares or TLS to routers, import Traefik's static file too")
	}
	for _, r := range c.routes {
		c.checkWildcards(r)
		c.guardInvalidUTF8(r)
	}
	c.redirectEntryPoints()
	c.applyDefaults()
	var routes []*importer.Route
	ranks := map[*importer.Route][]int{}
	for _, r := range c.routes {
		routes, ranks[r.Route] = append(routes, r.Route), r.rank()
	}
	c.AddRoutes(routes, func(a, b *importer.Route) int { return slices.Compare(ranks[b], ranks[a]) })
}

// rank is higher for routes that come first. Traefik doesn't define the order of routers with equal priorities, so
// protected routes come first among them.
func (r *route) rank() []int {
	switch {
	case r.precedes > 0:
		return []int{r.priority, 3, -r.precedes}
	case r.isGuard:
		return []int{r.priority, 2}
	case r.IsProtected():
		return []int{r.priority, 1}
	}
	return []int{r.priority, 0}
}

// routeWork is about the memory of a route, in bytes. A short rule can need hundreds of routes.
const routeWork = 1 << 10

func (c *converter) router(n *source.Node, listeners []listener) {
	rule := n.Get("rule")
	if host := c.defaultHosts[n]; rule == nil && host != "" && c.gaps[n].At == nil {
		rule = n.Set(n, "rule", "Host(`"+host+"`)")
		c.Note(n, "to do: has no rule, so it gets Traefik's default, %s; if the project runs under another name, set COMPOSE_PROJECT_NAME", rule.Text())
	}
	if rule.Text() == "" {
		if gap := c.gaps[n]; gap.At != nil {
			gap.At.Fail("%s", gap.Text)
		}
		n.Fail("has no rule: add one, such as Host(`example.com`)")
		return
	}
	alternatives, err := parseRule(rule.Text())
	if err != nil {
		rule.Fail("invalid rule: %v", err)
		return
	}
	if strings.Contains(rule.Text(), "${") {
		c.Note(rule, "to do: Traefik doesn't replace ${NAME}, so import the file that Traefik gets, such as the result of envsubst")
	}
	c.Omit(n.Get("observability"), "logs and traces are configured for all routes together")
	c.checked = append(c.checked, n)
	mayBeBehindProxy := !c.usesTLS && (!c.endsTLS || c.trustsProxy)
	for _, l := range listeners {
		for _, tls := range l.tls {
			c.orderFor(tls, alternatives)
		}
		for _, matchers := range alternatives {
			if !n.Spend(routeWork) {
				return
			}
			r := c.alternative(n, l, matchers)
			if r != nil && r.redirectsScheme && (l.scheme == "" || mayBeBehindProxy) {
				c.closeForHTTPS(n, l, matchers)
			}
		}
	}
}

// closeForHTTPS adds the route for HTTPS of a router that redirects to HTTPS, but has no TLS. The files don't show
// whether the router gets such requests, from its entry point or from a load balancer.
func (c *converter) closeForHTTPS(n *source.Node, l listener, matchers []matcher) {
	l.scheme = "https"
	r := c.alternative(n, l, matchers)
	r.priority-- // a router with TLS and the same rule comes first
	r.Deny(n, "the router redirects to HTTPS, but has no tls; open the route if the router also gets HTTPS requests")
}

// alternative adds the route for one alternative of a router's rule. It returns nil if that matches no request.
func (c *converter) alternative(n *source.Node, l listener, matchers []matcher) *route {
	rule := n.Get("rule")
	r := &route{
		Route: c.NewRoute(n.Name, n), listener: l, priority: cmp.Or(n.Get("priority").Int(0), len(rule.Text())),
		syntax: cmp.Or(strings.TrimPrefix(n.Get("ruleSyntax").Text(), "default"), c.defaultSyntax),
	}
	if l.name != "" {
		r.Listeners = []spec.ListenerName{l.name}
	}
	if c.isV3 && r.syntax == "" && slices.ContainsFunc(matchers, hasTemplate) {
		c.Note(rule, "a template such as {name} is converted as in Traefik 2, but the image is Traefik 3, where it matches only itself")
	}
	if !r.match(rule, matchers) {
		c.Note(rule, "an alternative of this rule matches no request, and is left out")
		return nil
	}
	c.convertRoute(r)
	return r
}

func (c *converter) convertRoute(r *route) {
	c.checkTLS(r)
	c.useMiddlewares(r, r.From, slices.Concat(r.middlewares, r.From.Get("middlewares").List()))
	c.changeResponses(r)
	c.useService(r, r.From.Get("service"))
	r.path.applyTo(r.Route)
	c.forwardPrefix(r)
	r.CloseIfUnread(r.From)
	c.closeIfIncomplete(r, r.From)
	c.matchScheme(r)
	c.routes = append(c.routes, r)
}

// matchScheme limits a route to its scheme. If no router uses TLS, routes accept both schemes, because a load balancer
// may end TLS.
func (c *converter) matchScheme(r *route) {
	// A protected route with an unknown scheme keeps both, so that its HTTPS requests can't reach another route.
	if r.scheme == "" && !r.IsProtected() {
		r.scheme = "http"
	}
	if r.scheme != "" && (c.usesTLS && r.name == "" || r.redirectsScheme) {
		// The gateway sets this header before it chooses a route, so clients can't forge it.
		r.Headers = append(r.Headers, spec.Match{Name: "X-Forwarded-Proto", Value: r.scheme})
	}
}

// guardInvalidUTF8 adds a route that rejects the paths whose characters the expressions of r can't count.
func (c *converter) guardInvalidUTF8(r *route) {
	if !r.needsUTF8 {
		return
	}
	guard := &route{Route: c.NewRoute(r.ID+"-utf8", r.From), priority: r.priority, isGuard: true}
	guard.Route.Route = r.conditions()
	directory := r.start[:strings.LastIndex(r.start, "/")+1]
	guard.PathRegex, guard.Respond = spec.Regex(regexp.QuoteMeta(directory)+pathregex.InvalidUTF8), &spec.Respond{Status: 400}
	c.Note(r.From, "an expression counts characters, so route %s responds with 400 to paths that are not UTF-8", guard.ID)
	c.routes = append(c.routes, guard)
}

// conditions returns a route with the conditions of r, except for the path.
func (r *route) conditions() spec.Route {
	return spec.Route{Hosts: r.Hosts, Methods: r.Methods, Headers: r.Headers, Query: r.Query, Clients: r.Clients, Listeners: r.Listeners}
}
