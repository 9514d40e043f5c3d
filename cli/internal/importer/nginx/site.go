package nginx

import (
	"cmp"
	"regexp"
	"slices"
	"strings"

	"grapevine/gateway/spec"
	"grapevine/internal/base/xslices"
)

// site is a server block, limited to the hosts that have the same precedence, on the listeners where it behaves alike.
type site struct {
	*server
	listeners []*listener
	hosts     []spec.Host // nil for the default server
	level     int         // sites with a higher level are tried first
	stolen    *directive  // of the default server: the name of another server whose requests it would take
	hasNames  bool        // of the default server: other sites have its names

	name     string              // with which the ids of its routes begin
	served   []spec.ListenerName // for its routes
	rules    []*rule
	internal *internalFiles // nil until a route needs it
}

// sites returns the sites of all servers.
func (c *converter) sites(listeners []*listener) (all []*site) {
	byServer := map[*server][]*site{}
	for _, l := range listeners {
		for _, s := range c.sitesOf(l) {
			s.Spend(routeWork + len(byServer[s.server])*len(s.hosts))
			if i := slices.IndexFunc(byServer[s.server], s.isLike); i >= 0 {
				byServer[s.server][i].listeners = append(byServer[s.server][i].listeners, l)
			} else {
				all, byServer[s.server] = append(all, s), append(byServer[s.server], s)
			}
		}
	}
	usesTLS := slices.ContainsFunc(listeners, func(l *listener) bool { return l.scheme == "https" })
	names := map[string]bool{}
	for _, s := range all {
		s.name = "default"
		if s.hosts != nil {
			s.name = strings.Replace(string(s.hosts[0]), "*", "any", 1)
		}
		if names[s.name] {
			s.name += "-" + string(s.listeners[0].name)
		}
		names[s.name] = true
		for _, l := range s.listeners {
			s.served = append(s.served, l.name)
		}
		slices.Sort(s.served)
		if slices.Equal(s.served, []spec.ListenerName{"http", "https"}) || !usesTLS && slices.Equal(s.served, []spec.ListenerName{"http"}) {
			s.served = nil
		}
	}
	return all
}

// isLike reports whether a site of the same server and another listener can have the same routes.
func (s *site) isLike(other *site) bool {
	a, b := s.listeners[0], other.listeners[0]
	return s.level == other.level && slices.Equal(s.hosts, other.hosts) && s.stolen == other.stolen && len(other.listeners) < spec.MaxListeners &&
		a.needsLoopback() == b.needsLoopback() && (a.trusted == nil) == (b.trusted == nil) &&
		(a.scheme == b.scheme || !s.uses(schemeVariable)) && (a.port == b.port || !s.uses(portVariable))
}

// needsLoopback reports whether a default listener, which may have any address, replaces one for loopback.
func (l *listener) needsLoopback() bool { return l.reach == loopback && l.name.IsDefault() }

var schemeVariable, portVariable = regexp.MustCompile(`\$\{?(scheme|https)\b`), regexp.MustCompile(`\$\{?server_port\b`)

// uses reports whether a block has a directive with a variable that only headers can have as a placeholder.
func (d *directive) uses(variable *regexp.Regexp) bool {
	text := strings.Join(d.args, " ")
	return d.Spend(directiveWork/8+len(text)) && (d.Name == "return" || groups[d.Name] == "return" || d.Name == "proxy_pass") && variable.MatchString(text) ||
		slices.ContainsFunc(d.block, func(inner *directive) bool { return inner.uses(variable) })
}

func (c *converter) sitesOf(l *listener) (sites []*site) {
	first := l.defaultServer()
	fallback := &site{server: first, listeners: []*listener{l}, level: -1}
	owners, hosts := map[spec.Host]*server{}, map[*server][]spec.Host{}
	for _, s := range l.servers {
		for _, d := range s.own["server_name"] {
			d.Spend(len(d.args) * directiveWork)
			names, complete := c.hostsOf(d)
			if !complete {
				fallback.hasNames = fallback.hasNames || s == first
				if s != first {
					fallback.stolen = cmp.Or(fallback.stolen, d)
				}
			}
			for _, host := range names {
				if owners[host] == nil {
					owners[host], hosts[s] = s, append(hosts[s], host)
				}
			}
		}
	}
	// localhost is a name for a server that is meant for all hosts. So is a pattern that is not converted.
	isForAll := fallback.hasNames || hosts[first] == nil || slices.Contains(hosts[first], "localhost")
	if slices.Equal(hosts[first], []spec.Host{"localhost"}) && fallback.stolen == nil {
		hosts[first] = nil
	}
	for _, s := range l.servers {
		levels := map[int][]spec.Host{}
		for _, host := range hosts[s] {
			level := levelOf(host, owners)
			levels[level] = append(levels[level], host)
		}
		if s != first && len(levels) == 0 {
			c.Note(s.Node, "not converted for %s: it has no server_name of its own, and another server is the default", l.args[0])
		}
		for level, names := range xslices.ByKey(levels) {
			sites = append(sites, &site{server: s, listeners: []*listener{l}, hosts: names, level: level})
		}
	}
	fallback.hasNames = hosts[first] != nil
	switch {
	case isForAll || l.explicit != nil:
	case len(l.servers) == 1:
		c.Note(first.own["server_name"][0].Node, "the routes are only for these hosts, while nginx gives its only server all requests; for that, remove hosts")
		return sites
	default:
		c.Note(first.own["server_name"][0].Node, "as the first server of its port, it also receives the requests for unknown hosts; for 404, delete the routes without hosts")
	}
	return append(sites, fallback)
}

// hasDefaultPorts reports whether clients usually leave the port out of Host.
func (s *site) hasDefaultPorts() bool {
	return !slices.ContainsFunc(s.listeners, func(l *listener) bool { return !l.hasDefaultPort() })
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
