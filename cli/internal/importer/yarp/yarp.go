// Package yarp converts the section ReverseProxy of appsettings.json.
package yarp

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"grapevine/agent/migrate/proxydefaults"
	"grapevine/cli/internal/importer"
	"grapevine/cli/internal/importer/source"
	"grapevine/gateway/spec"
)

type converter struct {
	*importer.Builder
	root     *source.Node
	clusters map[string]*importer.Cluster // by name in lower case
	ranks    map[*importer.Route]rank
}

// Convert converts one or more files. Later files override earlier ones, as appsettings.Production.json overrides
// appsettings.json. The error is of type spec.Faults.
func Convert(inputs []spec.Input) (*importer.Result, error) {
	var reader source.Reader
	roots, err := reader.Read(inputs)
	if err != nil {
		return nil, err
	}
	c := converter{importer.NewBuilder(), source.Overlay(roots), map[string]*importer.Cluster{}, map[*importer.Route]rank{}}
	section := c.section()
	if section == nil {
		c.root.Fail("is not YARP's configuration: it has no section ReverseProxy")
		return nil, reader.Err()
	}
	for n := range source.WithinLimits(section.Get("Clusters").All()) {
		c.clusters[strings.ToLower(n.Name)] = c.cluster(n)
	}
	var routes []*importer.Route
	for n := range source.WithinLimits(section.Get("Routes").All()) {
		routes = append(routes, c.withEmptyHeaders(c.route(n))...)
	}
	c.AddRoutes(routes, func(a, b *importer.Route) int { return c.ranks[a].compare(c.ranks[b]) })
	c.moveProbes(routes, section)
	c.edge()
	c.Note(section, "check the program's code: its middleware and its fallback authorization policy are not in this file")
	for _, name := range []string{"Urls", "Kestrel"} {
		c.Omit(c.root.Get(name), "set listeners and certificates in the configuration file of each node")
	}
	return c.Finish(c.root), reader.Err()
}

// moveProbes leaves the paths of probes to the backends of routes without hosts.
func (c *converter) moveProbes(routes []*importer.Route, from *source.Node) {
	taken := map[spec.Prefix]bool{}
	for _, r := range routes {
		if r.Hosts != nil || r.Cluster == "" {
			continue
		}
		for _, path := range proxydefaults.ProbePathsOf(&r.Route) {
			taken[path] = taken[path] || proxydefaults.YieldsProbe(path, strings.ToLower(string(r.Path)))
		}
	}
	if len(taken) > 0 {
		c.Add("config", "ready", proxydefaults.Ready(proxydefaults.ProbesWithout(func(path spec.Prefix) bool { return taken[path] })), from)
		c.Note(from, "a route without hosts matches paths such as /health; the gateway still answers those in config.ready, so probe it there")
	}
}

// edge converts the limits for all routes, with the defaults that agent run uses for the same sections.
func (c *converter) edge() {
	var edge *spec.Edge
	from, ui := c.root.Get("GatewayRateLimiting"), c.root.Get("UiRateLimiting")
	switch {
	case from != nil:
		edge = rateLimits(from, "gateway")
		c.Omit(ui, "GatewayRateLimiting sets the same limits")
	case ui != nil:
		if limits := rateLimits(ui, "ui"); limits.Enabled == nil {
			edge, from = limits, ui
		}
	}
	switch circuits := c.root.Get("BlazorCircuitLimits"); {
	case circuits == nil:
	case edge != nil && edge.Enabled != nil:
		c.Omit(circuits, "GatewayRateLimiting disables the limits for all routes")
	default:
		edge, from = cmp.Or(edge, &spec.Edge{}), cmp.Or(from, circuits)
		edge.MaxLongLived = circuits.Get("MaxActiveCircuits").Int(200)
	}
	if edge != nil {
		c.Add("config", "edge", edge, from)
	}
}

func rateLimits(n *source.Node, profile string) *spec.Edge {
	edge := &spec.Edge{
		Profile: cmp.Or(n.Get("Profile").Text(), profile), PermitLimit: n.Get("PermitLimit").Int(0),
		Window:                 spec.Duration(time.Duration(n.Get("WindowSeconds").Int(0)) * time.Second),
		GlobalConcurrencyLimit: n.Get("GlobalConcurrencyLimit").Int(0), BypassPathPrefixes: source.Texts[spec.Prefix](n.Get("BypassPathPrefixes")),
	}
	if !n.Get("Enabled").Bool(true) {
		edge.Enabled = new(false)
	}
	return edge
}

// section returns the section with the routes and clusters, or nil. A program can give it any name.
func (c *converter) section() *source.Node {
	if n := c.root.Get("ReverseProxy"); n != nil {
		return n
	}
	has := func(n *source.Node, name string) bool {
		return slices.ContainsFunc(n.Peek(), func(field *source.Node) bool { return strings.EqualFold(field.Name, name) })
	}
	for _, n := range c.root.Peek() {
		if has(n, "Routes") && has(n, "Clusters") {
			return c.root.Get(n.Name)
		}
	}
	if slices.ContainsFunc(c.root.Get("Routes").Peek(), func(route *source.Node) bool { return has(route, "Match") }) {
		return c.root
	}
	return nil
}

// rank contains the properties by which ASP.NET Core orders routes.
type rank struct {
	order      int
	precedence string // a digit for each segment of the template; compared alphabetically
	conditions []int  // a route with higher numbers comes first
}

func (a rank) compare(b rank) int {
	return cmp.Or(cmp.Compare(a.order, b.order), cmp.Compare(a.precedence, b.precedence), slices.Compare(b.conditions, a.conditions))
}

func (c *converter) route(n *source.Node) *importer.Route {
	r := c.NewRoute(cmp.Or(n.Get("RouteId").Text(), n.Name), n)
	path := c.match(r, n)
	name := n.Get("ClusterId")
	cluster := c.clusters[strings.ToLower(name.Text())]
	if cluster == nil {
		c.Note(cmp.Or(name, n), "there is no cluster %q, so the route responds with 503", name.Text())
		cluster = &importer.Cluster{}
	}
	r.Cluster = spec.ClusterID(cluster.ID)
	r.IdleTimeout = duration(cluster.From.Get("HttpRequest", "ActivityTimeout"), 0)
	c.transforms(r, path, cluster)
	c.authorization(r, n)
	c.limits(r, n)
	r.ApplyDefaults(proxydefaults.YARP)
	r.CloseIfUnread(n)
	n.Skip()
	if r.IsProtected() || r.RequireAuth {
		matchAllDigits(r)
	}
	if query := n.Get("Match", "QueryParameters"); r.Query != nil && r.IsClosed() {
		r.Query = nil
		c.Omit(query, "the case of parameter names matters here, so clients could get past this closed route")
	} else if r.Query != nil {
		c.Note(query, "the case of parameter names matters here")
	}
	return r
}

func (c *converter) authorization(r *importer.Route, n *source.Node) {
	switch policy := n.Get("AuthorizationPolicy"); {
	case policy.Is("anonymous"):
		r.AllowAnonymous = true
	case policy.Is("default") && c.requireToken(r, policy):
	case policy.Text() != "":
		r.Deny(policy, "the policy %q is in the program's code; set requireAuth or auth, see docs/guides/authentication.md#tokens", policy.Text())
	}
	if metadata := n.Get("Metadata"); len(metadata.All()) > 0 {
		metadata.Skip()
		r.Deny(metadata, "the program's code may use metadata to restrict access")
	}
	kestrel := c.root.Get("Kestrel")
	for _, endpoint := range append([]*source.Node{kestrel.Get("EndpointDefaults")}, kestrel.Get("Endpoints").All()...) {
		for _, settings := range append([]*source.Node{endpoint}, endpoint.Get("Sni").All()...) {
			if mode := settings.Get("ClientCertificateMode"); mode.Is("RequireCertificate") {
				r.Deny(mode, "clients need a certificate; set clientCertificates in gateway/config/https")
			}
		}
	}
}

func (c *converter) limits(r *importer.Route, n *source.Node) {
	for name, advice := range map[string]string{
		"CorsPolicy": "set cors in the route", "RateLimiterPolicy": "set limits.rate in the route",
		"TimeoutPolicy": "set timeout in the route", "OutputCachePolicy": "set cache in the route",
	} {
		if policy := n.Get(name); policy.Text() != "" && !policy.Is("disable") {
			c.Omit(policy, "the policy is in the program's code; "+advice)
		}
	}
	if policy := n.Get("CorsPolicy"); policy.Is("disable") {
		r.CORS = &spec.CORS{Enabled: new(false)}
		c.Note(policy, "the backend gets CORS preflights, which YARP refuses")
	}
	r.Timeout = duration(n.Get("Timeout"), 0)
	switch size := n.Get("MaxRequestBodySize"); {
	case size.Int(-1) > 0:
		r.Limits = &spec.Limits{MaxBodyBytes: spec.Size(size.Int(0))}
	case size.Int(-1) == 0:
		r.Limits = &spec.Limits{MaxBodyBytes: 1}
		c.Note(size, "the smallest limit is 1 byte")
	}
}
