package traefik

import (
	"slices"

	"grapevine/agent/migrate/proxydefaults"
	"grapevine/cli/internal/importer"
	"grapevine/cli/internal/importer/source"
	"grapevine/gateway/spec"
)

// The gateway answers the paths of probes, such as /health, itself. Traefik passes them to its routers like any other path.
// A route with hosts gets them through serveProbePaths. A route without hosts only gets them if the probes give them up.

// applyDefaults makes the routes behave as Traefik does where its files say nothing.
func (c *converter) applyDefaults() {
	var probeHosts []spec.Host // their backends receive the paths of probes
	for _, r := range c.routes {
		defaults := proxydefaults.Traefik
		if r.hasTimeout {
			defaults.Timeout = 0
		}
		r.ApplyDefaults(defaults)
		if r.ServeProbePaths && r.name == "" {
			probeHosts = append(probeHosts, r.Hosts...)
		}
	}
	c.moveProbes()
	for _, r := range c.routes {
		if r.Hosts == nil && r.Redirect != nil && r.name == "" && r.Path == importer.AllPaths {
			c.redirectProbePaths(r, importer.Unique(probeHosts))
		}
	}
}

// redirectProbePaths adds a copy of r, a redirect without hosts, that names hosts and so also redirects the paths of probes.
// Otherwise, a monitor that relies on the redirect would get the gateway's own response.
func (c *converter) redirectProbePaths(r *route, hosts []spec.Host) {
	for _, other := range c.routes {
		// With TLS, a single condition on a header is the one that selects the scheme.
		hasOtherConditions := other.Methods != nil || other.Query != nil || other.Clients != nil
		onlyNeedsScheme := c.usesTLS && len(other.Headers) == 1 && !hasOtherConditions
		takesAll := other.Path == importer.AllPaths && onlyNeedsScheme
		comesFirst := other.scheme == r.scheme && other.name == "" && other.priority > r.priority
		if takesAll && comesFirst && r.From.Spend(len(hosts)) {
			// Requests for the hosts of other never reach r.
			hosts = slices.DeleteFunc(hosts, func(h spec.Host) bool { return slices.Contains(other.Hosts, h) })
		}
	}
	if len(hosts) == 0 || r.IsProtected() {
		return
	}
	withHosts := &route{Route: c.NewRoute(r.ID+"-probes", r.From), priority: r.priority, precedes: r.precedes}
	withHosts.Route.Route = r.Route.Route
	withHosts.Hosts = hosts
	withHosts.ServeProbePaths = true
	c.routes = append(c.routes, withHosts)
}

// moveProbes writes config.ready without the paths of probes that routes without hosts must pass to their backends.
func (c *converter) moveProbes() {
	taken := map[spec.Prefix]bool{}
	var from *source.Node // the last router that matches the path of a probe
	for _, r := range c.routes {
		if r.Hosts != nil || (r.Cluster == "" && r.Split == nil) {
			continue
		}
		for _, path := range proxydefaults.ProbePathsOf(&r.Route.Route) {
			from = r.From
			if proxydefaults.YieldsProbe(path, r.start) {
				taken[path] = true
			} else if len(r.start) > 1 { // the manual lists this only for routers that name no path
				c.Note(from.Get("rule"), "the rule has no host, so it doesn't take %s from the gateway's probes; see config.ready", path)
			}
		}
	}
	if from == nil {
		return
	}
	kept := proxydefaults.ProbesWithout(func(path spec.Prefix) bool { return taken[path] })
	c.Add("config", "ready", proxydefaults.Ready(kept), from)
}
