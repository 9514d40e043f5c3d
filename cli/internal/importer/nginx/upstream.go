package nginx

import (
	"cmp"
	"encoding/pem"
	"fmt"
	"net"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"grapevine/agent/migrate/nginxconf"
	"grapevine/cli/internal/importer"
	"grapevine/cli/internal/importer/source"
	"grapevine/gateway/spec"
	"grapevine/internal/base/userinput"
)

// backend is where a route forwards to: a cluster, or an address that needs no settings.
type backend struct {
	cluster   spec.ClusterID
	addresses []spec.Address
	size      int // the number of destinations
}

// backend converts the host of a proxy_pass, which may be the name of an upstream.
func (c *converter) backend(f flow, p pass) *backend {
	block, tls := c.upstreams[strings.ToLower(p.host)], c.tlsOf(f, p)
	var resilience *spec.Resilience
	if p.connectTimeout != nil {
		timeout := time.Duration(quantity(p.connectTimeout, timeUnits, 0))
		// The system gives up long before an hour, which is the field's maximum.
		resilience = &spec.Resilience{ConnectTimeout: spec.Duration(min(max(timeout, time.Millisecond), time.Hour))}
	}
	key := fmt.Sprint(p.module, p.scheme, "://", p.host, tls, resilience)
	if c.clusters[key] != nil {
		return c.clusters[key]
	}
	b := &backend{size: 1}
	importer.Put(&c.clusters, key, b)
	var address spec.Address
	if block == nil && tls == nil && resilience == nil && p.module == "proxy" && address.UnmarshalText([]byte(strings.Replace(p.scheme+"://"+p.host, "http://unix:", "unix://", 1))) == nil {
		b.addresses = []spec.Address{address}
		return b
	}
	name := p.host
	if block == nil {
		name = f.site.name + "-backend"
	}
	cl := c.NewCluster(p.At(p.Line, name))
	c.ID("routes", cl.ID)
	cl.From, cl.TLS = p.Node, tls
	cl.Resilience = resilience
	if p.module == "grpc" {
		cl.HTTP2 = "on"
	}
	if block != nil {
		c.upstream(cl, block, p.scheme)
	} else {
		cl.AddDestination(p.Node, "server", spec.Destination{Address: spec.Address(p.scheme + "://" + p.host)})
	}
	cl.Finish()
	b.cluster, b.size = spec.ClusterID(cl.ID), len(cl.Destinations)
	return b
}

// systemAuthorities matches the files with the authorities that the system trusts.
var systemAuthorities = regexp.MustCompile(`^/etc/(ssl/certs/ca-(certificates|bundle)\.crt|ssl/cert\.pem|pki/tls/certs/ca-bundle\.crt)$`)

// tlsOf converts proxy_ssl_*. The result is nil for the defaults.
func (c *converter) tlsOf(f flow, p pass) *spec.TLS {
	if p.scheme != "https" {
		return nil
	}
	var tls spec.TLS
	setting := p.module + "_ssl_"
	verifies := f.at.isOn(setting + "verify")
	if !verifies {
		c.Note(p.Node, "%s", importer.AdviceOnCertificates)
	}
	name := f.at.one(setting + "name")
	switch {
	case name != nil && name.args[0] != "$proxy_host":
		if tls.ServerName.UnmarshalText([]byte(f.expand(name.args[0]))) != nil {
			c.Omit(name.Node, "tls.serverName of a cluster is the same for all requests")
		}
	case verifies && c.upstreams[strings.ToLower(p.host)] != nil:
		_ = tls.ServerName.UnmarshalText([]byte(p.host)) // no certificate has an invalid name
	}
	if d := f.at.one(setting + "trusted_certificate"); d != nil && !systemAuthorities.MatchString(d.args[0]) {
		tls.CA = c.authorities(d)
	}
	if d := f.at.one(setting + "certificate"); d != nil {
		c.Omit(d.Node, "the result contains no private keys; store the certificate with agent certs set NAME, and set tls.cert of the cluster to certs:NAME")
	}
	if tls.ServerName == "" && tls.CA == "" {
		return nil
	}
	return &tls
}

// authorities adds the certificates of a file to the result, and returns a reference to them, or "".
func (c *converter) authorities(d *directive) spec.TLSRef {
	name := c.path(d.args[0])
	if ref, known := c.authorityFiles[name]; known {
		return ref
	}
	importer.Put(&c.authorityFiles, name, "")
	var certificates []byte
	for block, rest := pem.Decode([]byte(c.read(d, name))); block != nil; block, rest = pem.Decode(rest) {
		if block.Type == "CERTIFICATE" {
			certificates = append(certificates, pem.EncodeToMemory(block)...)
		}
	}
	id := c.ID("certs", strings.TrimSuffix(filepath.Base(name), filepath.Ext(name)))
	if certificates == nil || !c.Add("certs", id, &spec.Certificate{Cert: string(certificates)}, d.Node) {
		c.Omit(d.Node, "store the authorities with agent certs set NAME, and set tls.ca of the cluster to certs:NAME")
		return ""
	}
	c.authorityFiles[name] = spec.TLSRef("certs:" + id)
	return c.authorityFiles[name]
}

// read returns the content of a file that d names. If it can't be read, it reports that and returns "".
func (c *converter) read(d *directive, name string) string {
	if _, known := c.files[name]; !known {
		data, err := source.ReadRegular(name, userinput.Credential)
		if err != nil {
			c.Omit(d.Node, err.Error()+"; to do: import where this file is")
			return ""
		}
		d.Spend(len(data))
		importer.Put(&c.files, name, string(data))
	}
	return c.files[name]
}

func (c *converter) upstream(cl *importer.Cluster, block *directive, scheme string) {
	block.Spend(len(block.block) * directiveWork)
	var servers []*directive
	for _, d := range block.block {
		switch {
		case d.Name == "server" && d.args != nil:
			c.addServer(cl, d, scheme)
			servers = append(servers, d)
		case d.Name == "least_conn":
			cl.LoadBalancing = "leastRequest"
		case d.Name == "random" && slices.Contains(d.args, "two"):
			cl.LoadBalancing = "powerOfTwo"
		case d.Name == "random":
			cl.LoadBalancing = "random"
		case d.Name == "ip_hash":
			cl.LoadBalancing = "hash"
		case d.Name == "hash" && nginxconf.HashOn(d.args[0]) != "" && nginxconf.OnlyVariable(d.args[0]) != "http_host":
			cl.LoadBalancing, cl.HashOn = "hash", nginxconf.HashOn(d.args[0])
		case !nginxconf.IsTuning(d.Name):
			c.Omit(d.Node, cmp.Or(d.missing, "see the fields of a cluster"))
		}
	}
	if servers != nil {
		c.limitServers(cl, servers)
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
			if err != nil || weight < 1 || weight > 1e6 {
				d.Fail("the weight %q is not a number from 1 to 1000000", value)
			}
			destination.Weight = &weight
		case "down":
			destination.Status = "draining"
		case "backup": // a degraded destination is only used after all others are ejected
			destination.Status, cl.PanicPercent = cmp.Or(destination.Status, "degraded"), new(0)
		case "max_fails", "fail_timeout", "max_conns", "resolve":
		default:
			c.Note(d.Node, "not converted: %s; see the fields of a cluster", arg)
		}
	}
	cl.AddDestination(d.Node, fmt.Sprint("server-", len(cl.Destinations)+1), destination)
}

// limitServers converts the parameters of servers that a cluster has only once.
func (c *converter) limitServers(cl *importer.Cluster, servers []*directive) {
	first := servers[0]
	value := func(name string, units map[string]int64, absent string) int64 {
		for _, d := range servers {
			if d.parameter(name) != first.parameter(name) {
				c.Note(d.Node, "all destinations have the %s of the first server", name)
			}
		}
		return quantity(first.with(cmp.Or(first.parameter(name), absent)), units, 0)
	}
	cl.MaxConnections = int(min(value("max_conns", sizeUnits, "0"), 1e6))
	fails, pause := value("max_fails", sizeUnits, "1"), value("fail_timeout", timeUnits, "10s")
	switch {
	case len(servers) == 1: // neither nginx nor the gateway ejects it
	case fails == 0 || pause == 0:
		cl.Health = &spec.Health{Passive: &spec.PassiveHealth{Enabled: new(false)}}
	case cl.PanicPercent != nil || first.parameter("max_fails")+first.parameter("fail_timeout") != "":
		passive := &spec.PassiveHealth{ConsecutiveFailures: int(min(fails, 1000)), MaxEjectedPercent: 100, EjectFor: spec.Duration(min(pause, int64(24*time.Hour)))}
		cl.Health = &spec.Health{Passive: passive}
	}
}
