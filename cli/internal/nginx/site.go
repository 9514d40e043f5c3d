package nginx

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"grapevine/cli/importer"
	"grapevine/gateway/spec"
)

// site is a server for those of its hosts that have the same precedence.
type site struct {
	*server
	listen *listen
	scheme string      // "" for both
	hosts  []spec.Host // nil for the default server
	level  int         // sites with a higher level are tried first
	stolen *directive  // of the default server: the name of another server whose requests it would take
	count  int         // of its routes
}

// sites returns the sites of all servers. One site serves both schemes if they don't differ.
func (c *converter) sites(servers []*server) (all []*site) {
	plain, secure := c.sitesOf(servers, "http"), c.sitesOf(servers, "https")
	byServer := map[*server][]*site{}
	for _, s := range plain {
		if byServer[s.server] = append(byServer[s.server], s); !c.usesTLS {
			s.scheme = ""
		}
	}
	return append(plain, slices.DeleteFunc(secure, func(s *site) bool {
		for _, p := range byServer[s.server] {
			if p.level == s.level && slices.Equal(p.hosts, s.hosts) && p.stolen == s.stolen && p.listen.replaced == s.listen.replaced && !usesScheme(s.directive) {
				p.scheme = ""
				return true
			}
		}
		return false
	})...)
}

func usesScheme(d *directive) bool {
	return (d.Name == "return" || groups[d.Name] == "return") && strings.Contains(strings.Join(d.args, " "), "scheme") ||
		slices.ContainsFunc(d.block, usesScheme)
}

func (c *converter) sitesOf(all []*server, scheme string) (sites []*site) {
	servers := slices.DeleteFunc(slices.Clone(all), func(s *server) bool { return s.listenFor(scheme) == nil })
	if len(servers) == 0 {
		return nil
	}
	precedence := func(s *server) int { return s.listenFor(scheme).precedence() }
	slices.SortStableFunc(servers, func(a, b *server) int { return min(precedence(b), 1) - min(precedence(a), 1) })
	first := slices.MaxFunc(servers, func(a, b *server) int { return precedence(a) - precedence(b) })
	fallback := &site{server: first, listen: first.listenFor(scheme), scheme: scheme, level: -1}
	owners, hosts := map[spec.Host]*server{}, map[*server][]spec.Host{}
	for _, s := range servers {
		for _, d := range s.own["server_name"] {
			names, complete := c.hostsOf(d)
			if !complete && s != first && precedence(s) > 0 {
				fallback.stolen = cmp.Or(fallback.stolen, d)
			}
			for _, host := range names {
				if owners[host] == nil {
					owners[host], hosts[s] = s, append(hosts[s], host)
				}
			}
		}
	}
	for _, s := range servers {
		levels := map[int][]spec.Host{}
		for _, host := range hosts[s] {
			if level := levelOf(host, owners); s != first || level > 0 || fallback.stolen != nil {
				levels[level] = append(levels[level], host)
			}
		}
		if s != first && len(levels) == 0 {
			c.Note(s.Node, "not converted for %s: it has no server_name of its own, and another server is the default", scheme)
		}
		for _, level := range slices.Sorted(maps.Keys(levels)) {
			sites = append(sites, &site{server: s, listen: s.listenFor(scheme), scheme: scheme, hosts: levels[level], level: level})
		}
	}
	return append(sites, fallback)
}

// hostsOf converts a server_name. complete is false if it has a name that can't be converted.
func (c *converter) hostsOf(d *directive) (hosts []spec.Host, complete bool) {
	complete = true
	for _, name := range d.args {
		forms := []string{name}
		if strings.HasPrefix(name, ".") {
			forms = []string{name[1:], "*" + name}
		}
		for _, form := range forms {
			var host spec.Host
			switch err := host.UnmarshalText([]byte(form)); {
			case name == "_", name == "":
			case err == nil:
				hosts = append(hosts, host)
			default:
				complete = false
				c.Note(d.Node, "not converted: %q; a host must be a name, or begin with *.", name)
			}
		}
	}
	return hosts, complete
}

// levelOf counts how often the server changes from a host to the widest wildcard that covers it.
func levelOf(host spec.Host, owners map[spec.Host]*server) (level int) {
	owner := owners[host]
	domain, _ := host.Wildcard()
	for strings.Contains(domain, ".") {
		_, domain, _ = strings.Cut(domain, ".")
		if outer := owners[spec.Host("*."+domain)]; outer != nil && outer != owner {
			owner, level = outer, level+1
		}
	}
	return level
}

// route is a route for the requests of a site and a location.
type route struct {
	*importer.Route
	site *site
	at   location
}

// routeWork is about the memory of a route, in bytes.
const routeWork = 2 << 10

// newRoute adds a route after the earlier ones of the site.
func (c *converter) newRoute(s *site, at location) *route {
	name := "default"
	if s.hosts != nil {
		name = string(s.hosts[0])
	}
	r := &route{c.NewRoute(name+cmp.Or(at.only, at.text), at.Node), s, at}
	at.Spend(routeWork + len(s.hosts)*directiveWork)
	c.routes, c.ranks[r.Route] = append(c.routes, r.Route), [2]int{s.level, s.count}
	s.count++
	r.Hosts = s.hosts
	r.Path, r.PathRegex = at.paths()
	if s.scheme != "" {
		// The gateway sets this header before it chooses a route, so clients can't forge it.
		r.Headers = []spec.Match{{Name: "X-Forwarded-Proto", Value: s.scheme}}
	}
	if !s.listen.replaced {
		r.Close(s.listen.Node, "the default listeners have another address; add a named listener for this one, and name it in listeners of the route")
	} else if s.listen.reach == loopback {
		r.IPAllowList = loopbackRanges
		c.Note(s.listen.Node, "nginx listens only on loopback, so the routes accept only such clients in ipAllowList")
	}
	if s.stolen != nil {
		r.Close(s.stolen.Node, "the default server would receive the requests for this name; list its hosts in routes of their own")
	}
	if d := s.one("ssl_verify_client"); d != nil && d.args[0] != "off" {
		r.Close(d.Node, "client certificates are not converted: set clientCertificates for the listener or for its host")
	}
	if at.problem != "" {
		r.Close(at.Node, "%s", at.problem)
	}
	for in := at.scope; in != nil; in = in.parent {
		if in.unknown != nil {
			r.Close(in.unknown[0].Node, "this directive is not converted, and it may restrict access")
		}
	}
	return r
}

var loopbackRanges = []spec.CIDR{"127.0.0.0/8", "::1/128"}

func (c *converter) convertSite(s *site) {
	ended, unconverted := c.script(s, location{scope: s.scope, kind: prefix, text: "/"})
	for _, at := range separateSlashes(s.locations) {
		if ended || !at.Spend(0) {
			return
		}
		from := len(c.routes)
		c.convertLocation(s, at)
		for _, r := range c.routes[from:] {
			closeFor(r, unconverted)
		}
	}
}

func (c *converter) convertLocation(s *site, at location) {
	switch {
	case at.isGuard:
		c.Note(at.Node, "routes ignore a trailing slash, so a route responds with 404 to the paths of this location with an added slash")
		fallthrough
	case at.all("internal") != nil:
		c.newRoute(s, at).Respond = &spec.Respond{Status: 404}
		return
	case at.kind == withoutSlash:
		c.newRoute(s, at).Redirect = &spec.Redirect{To: spec.Target(escape(at.text) + "/"), Status: 301}
		return
	}
	var methods []spec.Method
	limit := single(at.own["limit_except"])
	if limit != nil {
		for _, method := range limit.args {
			if methods = append(methods, spec.Method(strings.ToUpper(method))); strings.EqualFold(method, "GET") {
				methods = append(methods, "HEAD")
			}
		}
	}
	from, ended, unconverted := len(c.routes), false, (*directive)(nil)
	if at.scope != s.scope {
		ended, unconverted = c.script(s, at)
	}
	if !ended {
		c.serve(s, at, at.scope)
	}
	if limit != nil {
		for _, r := range c.routes[from:] {
			if r.Methods = importer.Intersect(r.Methods, methods, func(a, b spec.Method) bool { return a == b }); len(r.Methods) == 0 {
				r.Close(limit.Node, "an if for the same methods is not converted")
			}
		}
		c.serve(s, at, c.newScope(limit, at.scope))
	}
	for _, r := range c.routes[from:] {
		closeFor(r, unconverted)
	}
}

// serve adds the routes that forward requests or respond with files. rules has the directives for access.
func (c *converter) serve(s *site, at location, rules *scope) {
	for _, restrict := range c.waysOfAccess(rules) {
		r := c.newRoute(s, at)
		if !restrict(r) {
			r.Respond = &spec.Respond{Status: 403}
			continue
		}
		if rules.unknown != nil {
			r.Close(rules.unknown[0].Node, "this directive is not converted, and it may restrict access")
		}
		c.limitRate(r)
		if pass := single(at.own["proxy_pass"]); pass != nil {
			c.proxy(r, pass)
		} else {
			c.static(r)
		}
		c.responseHeaders(r)
	}
}
