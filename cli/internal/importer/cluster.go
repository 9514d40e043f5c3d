package importer

import (
	"maps"
	"regexp"
	"strings"

	"grapevine/agent/migrate/proxydefaults"
	"grapevine/cli/internal/importer/source"
	"grapevine/gateway/spec"
)

// AdviceOnCertificates is the reason for not converting a setting that accepts all certificates of destinations.
const AdviceOnCertificates = "certificates of destinations are always verified; set tls.ca or tls.pins in the cluster"

// Cluster is a cluster that is being converted. In other gateways, each destination can have its own path prefix and
// Host header. Here, the route sets them for all destinations.
type Cluster struct {
	spec.Cluster
	ID       string
	From     *source.Node
	Prefixes []string // of each destination
	Hosts    []string // of each destination; "" is the client's

	builder *Builder
}

// NewCluster returns an empty cluster whose id is similar to the name of from.
func (b *Builder) NewCluster(from *source.Node) *Cluster {
	return &Cluster{ID: b.ID("clusters", from.Name), From: from, builder: b}
}

var originAndPath = regexp.MustCompile(`(?s)^([^/]*(?://[^/]*)?)(.*?)/*$`)

// AddDestination adds d, whose address may have a path. If the address is invalid, it reports that for from and
// returns false.
func (c *Cluster) AddDestination(from *source.Node, name string, d spec.Destination) bool {
	parts := originAndPath.FindStringSubmatch(strings.TrimSpace(string(d.Address)))
	if _, socket, ok := strings.Cut(string(d.Address), "://unix:/"); ok && strings.HasPrefix(string(d.Address), "http:") { // as in nginx
		parts[1], parts[2] = "unix:///"+socket, ""
	}
	if err := d.Address.UnmarshalText([]byte(parts[1])); err != nil {
		c.builder.Omit(from, "invalid address: "+err.Error())
		return false
	}
	Put(&c.Destinations, spec.DestinationID(c.builder.ID("clusters/"+c.ID, name)), d)
	c.Prefixes, c.Hosts = append(c.Prefixes, EscapePath(parts[2])), append(c.Hosts, d.Address.URL().Host)
	return true
}

// AimCheck sets the scheme and the port of a health check, unless all destinations have them. Both may be zero.
func (c *Cluster) AimCheck(check *spec.ActiveHealth, scheme string, port int) {
	for _, d := range c.Destinations {
		if (&spec.ActiveHealth{Scheme: scheme}).Target(d.Address) != d.Address {
			check.Scheme = scheme
		}
		if (&spec.ActiveHealth{Scheme: scheme, Port: port}).Target(d.Address) != check.Target(d.Address) {
			check.Port = port
		}
	}
}

// AddCheckHeader adds a header to a health check, or reports why it can't.
func (c *Cluster) AddCheckHeader(check *spec.ActiveHealth, header *source.Node) {
	name, value := spec.HeaderName(header.Name), spec.HeaderValue(header.Text())
	with := spec.ActiveHealth{Path: "/", Headers: maps.Clone(check.Headers)}
	Put(&with.Headers, name, value)
	_, err := spec.DecodeStored("gateway/clusters/"+c.ID, spec.Encode(&spec.Cluster{Health: &spec.Health{Active: &with}}))
	if err != nil || with.SecretHeaders() != nil {
		c.builder.Omit(header, "health.active.headers can't have this header")
		return
	}
	check.Headers = with.Headers
}

// Finish adds the cluster to the result.
func (c *Cluster) Finish() {
	if h := c.Health; h != nil && h.Active != nil && h.Active.Path != "/" && strings.HasSuffix(string(h.Active.Path), "/") {
		c.builder.Note(c.From, "the health check requests its path without the trailing slash")
	}
	if !c.builder.Add("clusters", c.ID, &c.Cluster, c.From) {
		c.From.Fail("can't be converted to a valid cluster")
	}
}

// CommonPrefix returns the path prefix of all destinations of c. It closes the route if they differ.
func (r *Route) CommonPrefix(c *Cluster) string {
	prefixes := Unique(c.Prefixes)
	if len(prefixes) > 1 {
		r.Deny(c.From, "the addresses have different paths, but a route has one pathPrefix for all destinations")
		return ""
	}
	return strings.Join(prefixes, "")
}

// SetCommonHost sets the Host header that all destinations of c expect.
func (r *Route) SetCommonHost(c *Cluster) {
	switch hosts := Unique(c.Hosts); {
	case len(hosts) > 1:
		r.builder.Note(c.From, "the destinations get the client's Host header instead of their own names; transforms.request.set.Host of a route sets one name for all")
	case len(hosts) == 1 && hosts[0] != "":
		r.ChangeRequest(c.From, proxydefaults.HeaderChange{Name: "Host", Value: hosts[0]})
	}
}
