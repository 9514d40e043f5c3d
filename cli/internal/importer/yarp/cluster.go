package yarp

import (
	"cmp"
	"net"
	"net/url"
	"strings"
	"time"

	"grapevine/cli/internal/importer"
	"grapevine/cli/internal/importer/source"
	"grapevine/gateway/spec"
)

// These are the defaults of YARP.
const (
	defaultActivityTimeout = 100 * time.Second
	defaultHealthInterval  = 15 * time.Second
	defaultHealthTimeout   = 10 * time.Second
	defaultHealthThreshold = 2
	defaultReactivation    = time.Minute
)

var balancing = map[string]string{
	"poweroftwochoices": "powerOfTwo", "roundrobin": "roundRobin", "random": "random", "leastrequests": "leastRequest",
}

func (c *converter) cluster(n *source.Node) *importer.Cluster {
	cl := c.NewCluster(n)
	for _, d := range n.Get("Destinations").All() {
		if cl.AddDestination(d, d.Name, spec.Destination{Address: spec.Address(d.Get("Address").Text())}) && d.Get("Host").Text() != "" {
			cl.Hosts[len(cl.Hosts)-1] = d.Get("Host").Text()
		}
	}
	policy := n.Get("LoadBalancingPolicy")
	if cl.LoadBalancing = balancing[strings.ToLower(policy.Text())]; cl.LoadBalancing == "" {
		c.Omit(policy, "the cluster uses the balancer auto; for a backup destination, set status: degraded")
	}
	c.affinity(cl, n.Get("SessionAffinity"))
	c.health(cl, n.Get("HealthCheck"))
	c.connections(cl, n.Get("HttpClient"), n.Get("HttpRequest"))
	cl.Finish()
	return cl
}

// enabled reports whether a section is enabled. If it is not, its other fields have no effect and are skipped.
func enabled(n *source.Node) bool {
	on := n.Get("Enabled").Bool(false)
	if !on {
		n.Skip()
	}
	return on
}

func (c *converter) affinity(cl *importer.Cluster, n *source.Node) {
	if !enabled(n) {
		return
	}
	if policy := n.Get("Policy"); !policy.Is("") && !policy.Is("Cookie") && !policy.Is("HashCookie") && !policy.Is("ArrCookie") {
		c.Omit(n, "affinity uses a cookie; for a header, set loadBalancing: hash and hashOn")
		return
	}
	if policy := n.Get("FailurePolicy"); !policy.Is("") && !policy.Is("Redistribute") {
		c.Omit(policy, "a client whose destination is unavailable gets another one")
	}
	lifetime := cmp.Or(n.Get("Cookie", "MaxAge"), n.Get("Cookie", "Expiration"))
	cl.Affinity = &spec.Affinity{Cookie: spec.HeaderName(n.Get("AffinityKeyName").Text()), TTL: duration(lifetime, 0)}
}

func (c *converter) health(cl *importer.Cluster, n *source.Node) {
	if active := n.Get("Active"); enabled(active) {
		c.activeHealth(cl, active)
	}
	if passive := n.Get("Passive"); enabled(passive) {
		importer.Ensure(&cl.Health).Passive = &spec.PassiveHealth{EjectFor: duration(passive.Get("ReactivationPeriod"), defaultReactivation)}
		c.Note(cmp.Or(passive.Get("Policy"), passive), "a destination is ejected after %d consecutive failures, not at a failure rate", spec.DefaultConsecutiveFailures)
	}
	if n.Get("AvailableDestinationsPolicy").Is("HealthyAndUnknown") {
		cl.PanicPercent = new(0)
	} else if cl.Health != nil {
		cl.PanicPercent = new(1) // YARP uses unhealthy destinations only if there are no others
	}
}

// healthTarget is where the destinations are checked, apart from their hosts. For a zero field, each destination's value applies.
type healthTarget struct {
	scheme string
	port   int
	prefix string
}

// healthTargetOf returns false unless all destinations are checked alike, each on its own host.
func healthTargetOf(cl *importer.Cluster) (common healthTarget, ok bool) {
	for i, d := range cl.From.Get("Destinations").All() {
		target := healthTarget{prefix: cmp.Or(cl.Prefixes...)}
		if health := d.Get("Health"); !health.Is("") && !health.Is(d.Get("Address").Text()) {
			own, ownErr := url.Parse(d.Get("Address").Text())
			u, err := url.Parse(health.Text())
			if err != nil || ownErr != nil || !strings.EqualFold(u.Hostname(), own.Hostname()) {
				return common, false
			}
			port, err := net.LookupPort("tcp", cmp.Or(u.Port(), u.Scheme))
			if err != nil {
				return common, false
			}
			target = healthTarget{u.Scheme, port, strings.TrimRight(u.EscapedPath(), "/")}
		}
		if i > 0 && target != common {
			return common, false
		}
		common = target
	}
	return common, true
}

func (c *converter) activeHealth(cl *importer.Cluster, n *source.Node) {
	target, ok := healthTargetOf(cl)
	if !ok {
		c.Omit(n, "health checks use the host of each destination, and one scheme, port and path for all")
		return
	}
	if policy := n.Get("Policy"); !policy.Is("") && !policy.Is("ConsecutiveFailures") {
		c.Omit(policy, "a destination is unhealthy after consecutive failures")
	}
	path := cmp.Or(target.prefix+absolute(n.Get("Path").Text()), "/")
	if query := strings.TrimPrefix(n.Get("Query").Text(), "?"); query != "" {
		path += "?" + query
	}
	interval := duration(n.Get("Interval"), defaultHealthInterval)
	importer.Ensure(&cl.Health).Active = &spec.ActiveHealth{
		Path: spec.Prefix(path), Interval: interval, Timeout: min(interval, duration(n.Get("Timeout"), defaultHealthTimeout)),
		HealthyAfter: 1, UnhealthyAfter: cl.From.Get("Metadata", "ConsecutiveFailuresHealthPolicy.Threshold").Int(defaultHealthThreshold),
	}
	cl.AimCheck(cl.Health.Active, target.scheme, target.port)
}

func (c *converter) connections(cl *importer.Cluster, client, request *source.Node) {
	cl.MaxConnections = client.Get("MaxConnectionsPerServer").Int(0)
	if n := client.Get("DangerousAcceptAnyServerCertificate"); n.Bool(false) {
		c.Omit(n, importer.AdviceOnCertificates)
	}
	cl.Resilience = &spec.Resilience{Timeout: duration(request.Get("ActivityTimeout"), defaultActivityTimeout)}
	switch version, policy := request.Get("Version"), request.Get("VersionPolicy"); {
	case strings.HasPrefix(version.Text(), "3"):
		c.Omit(version, "destinations get HTTP/1.1 or HTTP/2")
	case strings.HasPrefix(version.Text(), "1"):
		if !policy.Is("RequestVersionOrHigher") {
			cl.HTTP2 = "off"
		}
	case policy.Is("RequestVersionExact"), policy.Is("RequestVersionOrHigher"):
		cl.HTTP2 = "on"
	}
}

func duration(n *source.Node, absent time.Duration) spec.Duration {
	if n.Text() == "" {
		return spec.Duration(absent)
	}
	d, ok := spec.ParseTimeSpan(n.Text())
	if !ok {
		n.Fail("%q is not a time span such as 00:01:30", n.Text())
	}
	return d
}
