package traefik

import (
	"slices"
	"strings"

	"grapevine/cli/importer"
	"grapevine/cli/importer/source"
	"grapevine/gateway/spec"
	"grapevine/internal/oldproxy"
)

// applyDefaults makes the routes behave as Traefik does where its files say nothing.
func (c *converter) applyDefaults() {
	var hosts []spec.Host
	for _, r := range c.routes {
		defaults := oldproxy.Traefik
		if r.hasTimeout {
			defaults.Timeout = 0
		}
		if slices.ContainsFunc(r.Hosts, isInvalid) { // the route will be closed, and lose its hosts
			defaults.ForwardsProbes = false
		}
		defaults.Apply(&r.Route.Route)
		if r.ServeProbePaths && r.name == "" {
			hosts = append(hosts, r.Hosts...)
		}
	}
	c.moveProbes()
	for _, r := range c.routes {
		if r.Hosts == nil && r.Redirect != nil && r.name == "" && r.Path == importer.AllPaths {
			c.redirectProbePaths(r, importer.Unique(hosts))
		}
	}
}

// redirectProbePaths repeats a redirect of all hosts for those whose backends receive the paths of probes. Otherwise,
// a monitor that relies on the redirect would get the gateway's own response.
func (c *converter) redirectProbePaths(r *route, hosts []spec.Host) {
	if len(hosts) == 0 || r.IsProtected() {
		return
	}
	named := &route{Route: c.NewRoute(r.ID+"-probes", r.From), priority: r.priority, precedes: r.precedes}
	named.Route.Route = r.Route.Route
	named.Hosts, named.ServeProbePaths = hosts, true
	c.routes = append(c.routes, named)
}

// moveProbes leaves the paths of probes to the backends of routes without hosts, which can't have serveProbePaths. The
// gateway keeps those below /health/, unless a rule names them.
func (c *converter) moveProbes() {
	taken := map[spec.Prefix]bool{}
	var rules []*source.Node
	for _, r := range c.routes {
		if r.Hosts != nil || (r.Cluster == "" && r.Split == nil) {
			continue
		}
		for _, path := range oldproxy.ProbePathsOf(&r.Route.Route) {
			taken[path] = taken[path] || r.start == string(path) || !strings.HasPrefix(string(path), "/health/")
			rules = append(rules, r.From.Get("rule"))
		}
	}
	if rules == nil {
		return
	}
	p := spec.DefaultProbePaths()
	for _, paths := range []*[]spec.Prefix{&p.Live, &p.Ready, &p.Startup} {
		*paths = slices.DeleteFunc(*paths, func(path spec.Prefix) bool { return taken[path] })
	}
	c.Add("config", "ready", &spec.Ready{Paths: &p}, rules[0])
	for _, rule := range rules {
		c.Note(rule, "the rule has no host, so the gateway answers these probe paths itself, and no others: %v", slices.Concat(p.Live, p.Ready, p.Startup))
	}
}
