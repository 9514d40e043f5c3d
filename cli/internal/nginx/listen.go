package nginx

import (
	"cmp"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"grapevine/cli/importer"
	"grapevine/gateway/spec"
)

type server struct {
	*scope
	listens   []*listen
	locations []location // in the order in which they are tried
}

type reach int

const (
	private reach = iota
	loopback
	public
)

type listen struct {
	*directive
	scheme, port string
	reach        reach
	isDefault    bool
	replaced     bool // by a listener of the gateway
}

// servers returns all servers. The gateway has one listener for each scheme, which replaces the most public port.
func (c *converter) servers() (servers []*server) {
	var all []*listen
	for _, d := range c.http.own["server"] {
		if !d.isBlock || d.args != nil {
			d.Fail("must have a block, and no arguments")
		}
		s := &server{scope: c.newScope(d, c.http)}
		directives := s.own["listen"]
		if directives == nil {
			directives = []*directive{{Node: d.Node, args: []string{"80"}}}
		}
		for _, d := range directives {
			s.listens = append(s.listens, parseListen(d, s.value("ssl", "off") == "on"))
		}
		s.locations = c.locations(s.scope)
		servers, all = append(servers, s), append(all, s.listens...)
	}
	widest, secure, ports := private, map[string]bool{}, map[string]string{}
	for _, l := range all {
		widest, secure[l.port] = max(widest, l.reach), secure[l.port] || l.scheme == "https"
	}
	for _, l := range all {
		if secure[l.port] { // ssl in one server applies to all servers of the port
			l.scheme, c.usesTLS = "https", true
		}
		if l.reach == widest && (ports[l.scheme] == "" || l.port == "80" || l.port == "443") {
			ports[l.scheme] = l.port
		}
	}
	noted := map[string]bool{}
	for _, l := range all {
		if l.replaced = l.reach == widest && widest != private && l.port == ports[l.scheme]; l.replaced && !noted[l.scheme] {
			noted[l.scheme] = true
			c.Note(l.Node, "listeners are not converted: start the agent with --%s and this address", l.scheme)
		}
		if slices.Contains(l.args, "proxy_protocol") {
			c.Note(l.Node, "for proxy_protocol, set proxyProtocol in gateway/config/headers")
		}
	}
	return servers
}

var sharedRange = netip.MustParsePrefix("100.64.0.0/10") // RFC 6598; VPNs use it

func parseListen(d *directive, ssl bool) *listen {
	l := &listen{directive: d, scheme: "http", isDefault: slices.Contains(d.args, "default_server") || slices.Contains(d.args, "default")}
	if ssl || slices.Contains(d.args, "ssl") || slices.Contains(d.args, "quic") {
		l.scheme = "https"
	}
	host, port, err := net.SplitHostPort(d.args[0])
	if _, notPort := strconv.ParseUint(d.args[0], 10, 16); notPort == nil {
		host, port = "*", d.args[0]
	} else if err != nil {
		host, port = strings.Trim(d.args[0], "[]"), "80"
	}
	l.port = port
	switch ip, _ := netip.ParseAddr(host); {
	case host == "localhost", ip.IsLoopback():
		l.reach = loopback
	case host == "*", ip.IsUnspecified(), ip.IsGlobalUnicast() && !ip.IsPrivate() && !sharedRange.Contains(ip):
		l.reach = public
	}
	return l
}

// listenFor returns the listen that decides how requests with a scheme reach the server, or nil.
func (s *server) listenFor(scheme string) (best *listen) {
	for _, l := range s.listens {
		if l.scheme == scheme && (best == nil || l.precedence() > best.precedence()) {
			best = l
		}
	}
	return best
}

// precedence is higher for the listen that is chosen for unknown hosts.
func (l *listen) precedence() int {
	switch {
	case !l.replaced:
		return 0
	case !l.isDefault:
		return 1
	}
	return 2
}

func (c *converter) certificates(servers []*server) (all []spec.CertificateFiles) {
	for _, s := range servers {
		l, keys := s.listenFor("https"), s.all("ssl_certificate_key")
		if l == nil {
			continue
		}
		for i, d := range s.all("ssl_certificate") {
			files := spec.CertificateFiles{Cert: c.existing(d)}
			if i < len(keys) {
				files.Key = c.existing(keys[i])
			}
			if files.Cert != "" && files.Key != "" && l.precedence() == 2 {
				all = slices.Insert(all, 0, files) // the first is the default
			} else if files.Cert != "" && files.Key != "" {
				all = append(all, files)
			}
		}
	}
	return importer.Unique(all)
}

// existing returns the absolute path of the file that d names, or "" if there is no such file.
func (c *converter) existing(d *directive) string {
	name, err := filepath.Abs(c.path(d.args[0]))
	if _, absent := os.Stat(name); cmp.Or(err, absent) != nil || hasVariable(name) {
		c.Omit(d.Node, "there is no file "+name+"; add it to the section certificates, or use agent certs set")
		return ""
	}
	return name
}
