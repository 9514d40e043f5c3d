package traefik

import (
	"cmp"
	"fmt"
	"net/http"
	"strings"
	"time"

	"grapevine/cli/internal/importer"
	"grapevine/cli/internal/importer/source"
	"grapevine/gateway/spec"
)

// These are the defaults of Traefik.
const (
	defaultHealthInterval = 30 * time.Second
	defaultHealthTimeout  = 5 * time.Second
)

var strategies = map[string]string{"wrr": "roundRobin", "p2c": "powerOfTwo", "hrw": "hash", "leasttime": "latency"}

func (c *converter) loadBalancer(service *source.Node) *importer.Cluster {
	cl, n := c.NewCluster(service), service.Get("loadBalancer")
	for i, server := range n.Get("servers").All() {
		addServer(cl, fmt.Sprint("server-", i+1), server)
		if c.fromLabels[n] && n.Get("server", "url").Text() == "" {
			c.Note(server, "to do: run the gateway in the Compose network, where %s resolves; to follow containers, see docs/operations/containers.md", server.Get("url").Text())
		}
	}
	if n.Get("passHostHeader").Bool(true) {
		clear(cl.Hosts)
	}
	strategy := n.Get("strategy")
	if cl.LoadBalancing = strategies[strategy.Text()]; cl.LoadBalancing == "" {
		c.Omit(strategy, "the cluster uses the balancer auto")
	}
	if cookie := n.Get("sticky", "cookie"); cookie != nil {
		cl.Affinity = c.affinity(cookie, "sticky-"+cl.ID)
		if c.fromLabels[n] && n.Get("server", "url").Text() == "" {
			c.Note(cookie, "sessions don't stick to one of several replicas, because their host name is one destination; "+
				"for replicas, use the labels grapevine.route and grapevine.path with agent announce --docker, and set affinity in that cluster")
		}
	}
	if check := n.Get("healthCheck"); check != nil {
		c.healthCheck(cl, check)
	}
	c.transport(cl, n.Get("serversTransport"))
	cl.Finish()
	return cl
}

func (c *converter) affinity(cookie *source.Node, defaultName string) *spec.Affinity {
	a := &spec.Affinity{
		Cookie: spec.HeaderName(cmp.Or(cookie.Get("name").Text(), defaultName)), TTL: duration(cookie.Get("maxAge"), 0),
		Path: spec.Prefix(cookie.Get("path").Text()), Secure: cookie.Get("secure").Bool(false),
		SameSite: map[string]string{"none": "None", "strict": "Strict"}[strings.ToLower(cookie.Get("sameSite").Text())],
	}
	if option := cookie.Get("httpOnly"); !option.Bool(true) {
		c.Omit(option, "the cookie is always HttpOnly")
	}
	if option := cookie.Get("secure"); !option.Bool(true) {
		c.Omit(option, "over HTTPS, the cookie is always Secure")
	}
	return a
}

func addServer(cl *importer.Cluster, name string, n *source.Node) {
	address := n.Get("url").Text()
	if host, ok := strings.CutPrefix(address, "h2c://"); ok {
		address, cl.HTTP2 = "http://"+host, "on"
	}
	d := spec.Destination{Address: spec.Address(address)}
	if weight := n.Get("weight"); weight != nil {
		d.Weight = new(weight.Int(1))
	}
	if cl.AddDestination(n, name, d) && !n.Get("preservePath").Bool(false) {
		cl.Prefixes[len(cl.Prefixes)-1] = ""
	}
}

func (c *converter) healthCheck(cl *importer.Cluster, n *source.Node) {
	if n.Get("mode").Is("grpc") {
		c.Omit(n, "a health check is a plain HTTP request")
		return
	}
	interval := duration(n.Get("interval"), defaultHealthInterval)
	check := &spec.ActiveHealth{
		Path: spec.Prefix("/" + strings.TrimPrefix(n.Get("path").Text(), "/")), Host: spec.Host(n.Get("hostname").Text()),
		Interval: interval, Timeout: min(interval, duration(n.Get("timeout"), defaultHealthTimeout)), HealthyAfter: 1, UnhealthyAfter: 1,
	}
	cl.AimCheck(check, strings.Replace(n.Get("scheme").Text(), "h2c", "http", 1), n.Get("port").Int(0))
	for _, header := range n.Get("headers").All() {
		cl.AddCheckHeader(check, header)
	}
	for status := 200; status < 400; status++ { // Traefik also accepts redirects
		if http.StatusText(status) != "" {
			check.Status = append(check.Status, spec.Status(status))
		}
	}
	if status := n.Get("status").Int(0); status != 0 {
		check.Status = []spec.Status{spec.Status(status)}
	}
	cl.Health, cl.PanicPercent = &spec.Health{Active: check}, new(0)
}

func (c *converter) transport(cl *importer.Cluster, name *source.Node) {
	n := c.transports.find(name.Text(), c.provider(name))
	if name.Text() == "" || name.Is("default@internal") {
		n = c.defaultTransport
	} else if n == nil {
		c.Omit(name, "this transport is not in the files; to do: give the file that defines it")
		return
	}
	if server := n.Get("serverName").Text(); server != "" {
		cl.TLS = &spec.TLS{ServerName: spec.Host(server)}
	}
	if skip := n.Get("insecureSkipVerify"); skip.Bool(false) {
		c.Omit(skip, importer.AdviceOnCertificates)
	}
	c.Omit(n.Get("rootCAs"), "set tls.ca in the cluster")
	c.Omit(n.Get("certificates"), "set tls.cert in the cluster")
	if n.Get("disableHTTP2").Bool(false) {
		cl.HTTP2 = "off"
	}
	timeouts := n.Get("forwardingTimeouts")
	limits := spec.Resilience{Timeout: duration(timeouts.Get("responseHeaderTimeout"), 0), ConnectTimeout: duration(timeouts.Get("dialTimeout"), 0)}
	if limits != (spec.Resilience{}) {
		cl.Resilience = &limits
	}
}
