package traefik

import (
	"slices"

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
		r.ApplyDefaults(defaults)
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
	for _, other := range c.routes {
		takesAll := other.Path == importer.AllPaths && len(other.Headers) == 1 && other.Methods == nil && other.Query == nil && other.Clients == nil
		if takesAll && c.usesTLS && other.scheme == r.scheme && other.name == "" && other.priority > r.priority && r.From.Spend(len(hosts)) {
			hosts = slices.DeleteFunc(hosts, func(h spec.Host) bool { return slices.Contains(other.Hosts, h) }) // its one header is the scheme, so they never reach r
		}
	}
	if len(hosts) == 0 || r.IsProtected() {
		return
	}
	named := &route{Route: c.NewRoute(r.ID+"-probes", r.From), priority: r.priority, precedes: r.precedes}
	named.Route.Route = r.Route.Route
	named.Hosts, named.ServeProbePaths = hosts, true
	c.routes = append(c.routes, named)
}

// moveProbes leaves the paths of probes to the backends of routes without hosts.
func (c *converter) moveProbes() {
	taken := map[spec.Prefix]bool{}
	var from *source.Node
	for _, r := range c.routes {
		if r.Hosts != nil || (r.Cluster == "" && r.Split == nil) {
			continue
		}
		for _, path := range oldproxy.ProbePathsOf(&r.Route.Route) {
			from = r.From
			if oldproxy.YieldsProbe(path, r.start) {
				taken[path] = true
			} else if len(r.start) > 1 { // the manual lists this only for routers that name no path
				c.Note(from.Get("rule"), "the rule has no host, so it doesn't take %s from the gateway's probes; see config.ready", path)
			}
		}
	}
	if from == nil {
		return
	}
	kept := oldproxy.ProbesWithout(func(path spec.Prefix) bool { return taken[path] })
	c.Add("config", "ready", oldproxy.Ready(kept), from)
}
