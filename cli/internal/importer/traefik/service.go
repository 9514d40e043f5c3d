package traefik

import (
	"maps"
	"slices"

	"grapevine/agent/migrate/proxydefaults"
	"grapevine/cli/internal/importer"
	"grapevine/cli/internal/importer/source"
	"grapevine/gateway/spec"
)

// backend is a converted service.
type backend struct {
	// cluster is the cluster that a load balancer is converted to. For a split, it has no id, and only the prefixes and
	// hosts of all parts.
	cluster *importer.Cluster
	split   []spec.Share
	mirror  *spec.Mirror
	parts   []*importer.Cluster // of a split
}

func (c *converter) useService(r *route, name *source.Node) {
	if r.Redirect != nil {
		return
	}
	n := c.service(name)
	switch b := c.backend(n); {
	case name.Is("noop@internal"):
		r.Respond = &spec.Respond{Status: 418}
	case r.isDashboard():
		c.closeDashboard(r)
	case name == nil:
		r.Deny(r.From, "it has no service")
	case n == nil:
		r.Deny(name, "the service %s", c.services.absence(name.Text()))
	case b == nil:
		r.Deny(name, "the service %q is not converted", name.Text())
	default:
		r.Cluster, r.Split, r.Mirror = spec.ClusterID(b.cluster.ID), b.split, b.mirror
		r.SetCommonHost(b.cluster)
		r.hasTimeout = b.keepTimeouts()
		r.path.keepsSlash = r.path.prefix == "" // unlike addPrefix, the path of a server is joined with a slash
		if !r.path.addPrefix(r.CommonPrefix(b.cluster)) {
			r.Deny(name, "the path of the servers can't be combined with the middlewares; write one rewrite for both")
		}
	}
}

func (r *route) isDashboard() bool {
	name := r.From.Get("service")
	return name.Is("api@internal") || name.Is("dashboard@internal")
}

// closeDashboard has one notice for all routes of a router.
func (c *converter) closeDashboard(r *route) {
	r.Refuse()
	c.Note(r.From.Get("service"), "the router is closed, because it serves Traefik's own dashboard; the gateway's is at /ui/ of the address in --admin")
}

// keepTimeouts reports whether a cluster has a timeout, which one of the route would replace. The other clusters of a
// split then get Traefik's default.
func (b *backend) keepTimeouts() bool {
	hasTimeout := func(cl *importer.Cluster) bool { return cl.Resilience != nil && cl.Resilience.Timeout > 0 }
	if !slices.ContainsFunc(b.parts, hasTimeout) {
		return hasTimeout(b.cluster)
	}
	for _, part := range b.parts {
		if !hasTimeout(part) {
			importer.Ensure(&part.Resilience).Timeout = spec.Duration(proxydefaults.Traefik.Timeout)
			part.Finish()
		}
	}
	return true
}

// service returns the definition that name refers to, or nil.
func (c *converter) service(name *source.Node) *source.Node {
	return c.services.find(name.Text(), c.provider(name))
}

// backend converts a service once. It returns nil if n is nil or can't be converted.
func (c *converter) backend(n *source.Node) *backend {
	b, seen := c.backends[n]
	if seen || n == nil {
		return b
	}
	c.backends[n] = nil // ends the recursion if the service contains itself
	switch {
	case len(n.Peek()) != 1: // a second field, such as middlewares, may restrict access
	case n.Get("loadBalancer") != nil:
		b = &backend{cluster: c.loadBalancer(n)}
	case n.Get("weighted") != nil:
		b = c.weighted(n.Get("weighted"))
	case n.Get("mirroring") != nil:
		b = c.mirroring(n.Get("mirroring"))
	case n.Get("failover") != nil:
		b = c.failover(n)
	}
	if b == nil {
		c.Omit(n, "a service must be only a loadBalancer, or combine load balancers of these files with weighted, mirroring or failover")
	}
	c.backends[n] = b
	return b
}

// clusterOf returns the cluster for the name of a service, or nil if the service is not a single cluster.
func (c *converter) clusterOf(name *source.Node) *importer.Cluster {
	if b := c.backend(c.service(name)); b != nil && b.split == nil && b.mirror == nil {
		return b.cluster
	}
	return nil
}

func (c *converter) weighted(n *source.Node) *backend {
	c.Omit(n.Get("sticky"), "to keep clients on one cluster, set splitOn in the route")
	b := &backend{cluster: &importer.Cluster{From: n}}
	for _, service := range n.Get("services").All() {
		part := c.clusterOf(service.Get("name"))
		if part == nil {
			return nil
		}
		b.split = append(b.split, spec.Share{Cluster: spec.ClusterID(part.ID), Weight: service.Get("weight").Int(1)})
		b.parts = append(b.parts, part)
		b.cluster.Hosts, b.cluster.Prefixes = append(b.cluster.Hosts, part.Hosts...), append(b.cluster.Prefixes, part.Prefixes...)
	}
	if b.split == nil {
		return nil
	}
	return b
}

func (c *converter) mirroring(n *source.Node) *backend {
	main := c.backend(c.service(n.Get("service")))
	if main == nil {
		return nil
	}
	b := *main
	size := max(0, n.Get("maxBodySize").Int(0))
	if size == 0 {
		c.Note(n, "requests with a body of more than %s are not copied; see mirror.maxBodyBytes", spec.DefaultMirrorBody)
	}
	for _, mirror := range n.Get("mirrors").All() {
		switch cluster := c.clusterOf(mirror.Get("name")); {
		case !n.Get("mirrorBody").Bool(true):
			c.Omit(mirror, "a copy always has the request's body")
		case cluster == nil || b.mirror != nil:
			c.Omit(mirror, "a route has only one mirror, which must be a load balancer in these files")
		default:
			b.mirror = &spec.Mirror{Cluster: spec.ClusterID(cluster.ID), Percent: float64(mirror.Get("percent").Int(0)), MaxBodyBytes: spec.Size(size)}
		}
	}
	return &b
}

// failover returns one cluster. The fallback's servers are degraded, so they only get requests if no other is healthy.
func (c *converter) failover(service *source.Node) *backend {
	n := service.Get("failover")
	main, fallback := c.clusterOf(n.Get("service")), c.clusterOf(n.Get("fallback"))
	if main == nil || fallback == nil {
		return nil
	}
	cl := c.NewCluster(service)
	cl.Cluster = main.Cluster
	cl.Destinations = maps.Clone(main.Destinations)
	cl.Hosts, cl.Prefixes = importer.Unique(slices.Concat(main.Hosts, fallback.Hosts)), importer.Unique(slices.Concat(main.Prefixes, fallback.Prefixes))
	for id, d := range fallback.Destinations {
		d.Status = "degraded"
		importer.Put(&cl.Destinations, "fallback-"+id, d)
	}
	cl.Finish()
	c.Note(n.Get("fallback"), "its servers get the health check and the other settings of the main service")
	return &backend{cluster: cl}
}
