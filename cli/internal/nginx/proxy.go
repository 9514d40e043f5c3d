package nginx

import (
	"cmp"
	"fmt"
	"net"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"grapevine/cli/importer"
	"grapevine/gateway/spec"
)

var passSyntax = regexp.MustCompile(`^(https?)://(?:(unix:[^:$]+):?|([^/$]+))(/[^$?]*)?$`)

func (c *converter) proxy(r *route, d *directive) {
	m := passSyntax.FindStringSubmatch(d.args[0])
	if m == nil {
		r.Close(d.Node, "only an http or https URL without variables and query is converted; set backends")
		return
	}
	scheme, host, uri := m[1], m[2]+m[3], m[4]
	r.Cluster = spec.ClusterID(c.cluster(d, scheme, host).ID)
	if n := len(c.cluster(d, scheme, host).Destinations); n > 1 {
		r.Retry = &spec.Retry{Attempts: min(n-1, 10)}
	}
	if files := r.at.own["try_files"]; files != nil {
		r.Close(files[0].Node, "a route either responds with files or forwards requests")
	}
	script := r.at.own["return"]
	switch rewrites := script != nil && script[len(script)-1].Name == "rewrite"; {
	case uri != "" && (rewrites || r.at.kind == expression):
		r.Close(d.Node, "a URL with a path is not converted together with a rewrite or a regular expression")
	case rewrites:
		r.rewritePath(script[len(script)-1])
	case uri != "" && uri != r.at.text:
		r.Rewrite = &spec.Rewrite{Regex: spec.Regex("^" + regexp.QuoteMeta(escape(r.at.text))), To: importer.EscapePath(uri)}
	}
	if m[2] != "" {
		host = spec.SocketHost
	}
	c.requestHeaders(r, d, strings.TrimSuffix(host, map[string]string{"http": ":80", "https": ":443"}[scheme]))
	// The defaults are those of nginx.
	r.Timeout = spec.Duration(quantity(r.at.one("proxy_read_timeout"), timeUnits, int64(time.Minute)))
	if r.at.one("proxy_read_timeout") != nil {
		r.IdleTimeout = r.Timeout
	}
	if size := quantity(r.at.one("client_max_body_size"), sizeUnits, 1<<20); size > 0 {
		importer.Ensure(&r.Limits).MaxBodyBytes = spec.Size(size)
	}
}

var (
	timeUnits    = map[string]int64{"ms": 1e6, "": 1e9, "s": 1e9, "m": 60e9, "h": 3600e9, "d": 86400e9, "w": 7 * 86400e9}
	sizeUnits    = map[string]int64{"": 1, "k": 1 << 10, "K": 1 << 10, "m": 1 << 20, "M": 1 << 20, "g": 1 << 30, "G": 1 << 30}
	quantityPart = regexp.MustCompile(`^(\d{1,15})([a-zA-Z]*) ?`)
)

// quantity parses a time or a size, such as 1m30s or 10k.
func quantity(d *directive, units map[string]int64, absent int64) (sum int64) {
	if d == nil {
		return absent
	}
	for text := d.args[0]; text != ""; {
		m := quantityPart.FindStringSubmatch(text)
		if m == nil || units[m[2]] == 0 {
			d.Fail("%q is not a number with a unit, such as 10m", d.args[0])
			return absent
		}
		n, _ := strconv.ParseInt(m[1], 10, 64)
		sum, text = sum+min(n, (1<<60-sum)/units[m[2]])*units[m[2]], text[len(m[0]):]
	}
	return sum
}

// cluster returns the cluster for the host of a proxy_pass, which may be the name of an upstream.
func (c *converter) cluster(pass *directive, scheme, host string) *importer.Cluster {
	key := scheme + "://" + host
	if c.clusters[key] != nil {
		return c.clusters[key]
	}
	cl := c.NewCluster(pass.At(pass.Line, host))
	cl.From = pass.Node
	importer.Put(&c.clusters, key, cl)
	upstreams := c.http.all("upstream")
	if i := slices.IndexFunc(upstreams, func(d *directive) bool { return strings.EqualFold(d.args[0], host) }); i >= 0 {
		c.upstream(cl, upstreams[i], scheme)
	} else {
		cl.AddDestination(pass.Node, "server", spec.Destination{Address: spec.Address(key)})
	}
	if scheme == "https" {
		c.Note(pass.Node, "%s", importer.AdviceOnCertificates)
	}
	cl.Finish()
	return cl
}

func (c *converter) upstream(cl *importer.Cluster, block *directive, scheme string) {
	for _, d := range block.block {
		switch {
		case d.Name == "server" && d.args != nil:
			c.addServer(cl, d, scheme)
		case d.Name == "least_conn":
			cl.LoadBalancing = "leastRequest"
		case d.Name == "random":
			cl.LoadBalancing = "random"
		case d.Name == "ip_hash", d.Name == "hash" && rateKey(d.args[0]) == "client":
			cl.LoadBalancing = "hash"
		case d.Name == "hash" && (d.args[0] == "$uri" || d.args[0] == "$request_uri"):
			cl.LoadBalancing, cl.HashOn = "hash", "path"
		case !tuning.MatchString(d.Name):
			c.Omit(d.Node, cmp.Or(d.missing, "see the fields of a cluster"))
		}
	}
}

func (c *converter) addServer(cl *importer.Cluster, d *directive, scheme string) {
	address := d.args[0]
	if _, _, err := net.SplitHostPort(address); err != nil {
		address += ":80" // also for https
	}
	destination := spec.Destination{Address: spec.Address(scheme + "://" + address)}
	for _, arg := range d.args[1:] {
		switch name, value, _ := strings.Cut(arg, "="); name {
		case "weight":
			weight, err := strconv.Atoi(value)
			if destination.Weight = &weight; err != nil || weight < 1 || weight > 1e6 {
				d.Fail("the weight %q is not a number from 1 to 1000000", value)
			}
		case "down":
			destination.Status = "draining"
		case "backup":
			// A degraded destination is only used after all others are ejected. The numbers are the defaults of nginx.
			destination.Status, cl.PanicPercent = cmp.Or(destination.Status, "degraded"), new(0)
			cl.Health = &spec.Health{Passive: &spec.PassiveHealth{ConsecutiveFailures: 1, MaxEjectedPercent: 100, EjectFor: spec.Duration(10 * time.Second)}}
		default:
			c.Note(d.Node, "not converted: %s; see health.passive and maxConnections of the cluster", arg)
		}
	}
	cl.AddDestination(d.Node, fmt.Sprint("server-", len(cl.Destinations)+1), destination)
}
