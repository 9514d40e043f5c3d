package nginx

import (
	"cmp"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"grapevine/agent/migrate/nginxconf"
	"grapevine/agent/migrate/proxydefaults"
	"grapevine/cli/internal/importer"
	"grapevine/gateway/spec"
)

type server struct {
	*scope
	locations []location          // in the order in which they are tried
	named     map[string]location // by their names, such as @app
}

func (c *converter) servers() (servers []*server) {
	for _, d := range c.http.own["server"] {
		if !d.isBlock || d.args != nil {
			d.Fail("must have a block, and no arguments")
		}
		s := &server{scope: c.newScope(d, c.http)}
		s.locations = c.flatten(s, location{scope: s.scope, paths: allPaths, written: "/"}, nil)
		servers = append(servers, s)
	}
	return servers
}

// reach says who can connect to an address. The default listeners replace the addresses with the highest value.
type reach int

const (
	//unused:keep it names the zero value
	private reach = iota
	loopback
	public
)

// listener is a port of nginx with the addresses that one listener of the gateway replaces.
type listener struct {
	*directive                // the first listen
	scheme, host, port string // host is "" for all addresses, and unix:/path for a socket
	reach              reach
	proxyProtocol      bool
	servers            []*server
	explicit           *server // has default_server

	name     spec.ListenerName
	settings spec.Listener
	// trusted is the block whose set_real_ip_from the settings have, or nil.
	trusted *scope
}

// listeners returns the listeners of all servers, those for https first.
func (c *converter) listeners(servers []*server) (all []*listener) {
	byAddress := map[[2]string]*listener{}
	for _, s := range servers {
		directives := s.own["listen"]
		if directives == nil {
			directives = []*directive{{Node: s.Node, args: []string{"80"}}}
		}
		for _, d := range directives {
			parsed := parseListen(d)
			key := [2]string{parsed.host, parsed.port}
			if parsed.host == "::1" || parsed.host == "localhost" {
				key[0] = "127.0.0.1"
			}
			if byAddress[key] == nil {
				byAddress[key], all = parsed, append(all, parsed)
			}
			c.join(byAddress[key], s, d)
		}
	}
	all = slices.DeleteFunc(all, func(l *listener) bool {
		wide := byAddress[[2]string{"", l.port}]
		if l.host == "" || wide == nil {
			return false
		}
		c.Omit(l.Node, "another listen has all addresses of this port, and receives these requests; use a port of its own")
		return true
	})
	for _, l := range all {
		c.convertRealIP(l)
	}
	c.nameListeners(all)
	slices.SortStableFunc(all, func(a, b *listener) int { return strings.Compare(b.scheme, a.scheme) })
	return all
}

// join adds a server to a listener. The parameters of its listen apply to all servers of the address.
func (c *converter) join(l *listener, s *server, d *directive) {
	has := func(parameter string) bool { return slices.Contains(d.args[1:], parameter) }
	if len(l.servers) == 0 || l.servers[len(l.servers)-1] != s {
		l.servers = append(l.servers, s)
	}
	if has("default_server") || has("default") {
		l.explicit = cmp.Or(l.explicit, s)
	}
	if has("ssl") || has("quic") || s.isOn("ssl") {
		l.scheme = "https"
	}
	if has("quic") {
		c.Note(d.Node, "to do: for quic, start the agent with --http3 and this address")
	}
	l.proxyProtocol = l.proxyProtocol || has("proxy_protocol")
}

var sharedRange = netip.MustParsePrefix("100.64.0.0/10") // RFC 6598; VPNs use it

func parseListen(d *directive) *listener {
	l := &listener{directive: d, scheme: "http"}
	host, port, err := net.SplitHostPort(d.args[0])
	switch _, notPort := strconv.ParseUint(d.args[0], 10, 16); {
	case strings.HasPrefix(d.args[0], "unix:"):
		l.host = d.args[0]
		return l
	case notPort == nil:
		host, port = "*", d.args[0]
	case err != nil:
		host, port = strings.Trim(d.args[0], "[]"), "80"
	}
	l.host, l.port = host, port
	switch ip, _ := netip.ParseAddr(host); {
	case host == "localhost", ip.IsLoopback():
		l.reach = loopback
	case host == "*", ip.IsUnspecified():
		l.host, l.reach = "", public
	case ip.IsGlobalUnicast() && !ip.IsPrivate() && !sharedRange.Contains(ip):
		l.reach = public
	}
	return l
}

// nameListeners chooses the default listeners. They replace the ports 80 and 443, or else the first port of each scheme.
func (c *converter) nameListeners(all []*listener) {
	widest := loopback
	for _, l := range all {
		widest = max(widest, l.reach)
	}
	chosen := map[string]*listener{}
	for _, l := range all {
		// Routes for loopback are protected by ipAllowList, which would see the addresses that a trusted proxy sends.
		fits := l.reach == public || l.reach == widest && l.trusted == nil
		if fits && (chosen[l.scheme] == nil || l.hasDefaultPort() && !chosen[l.scheme].hasDefaultPort()) {
			chosen[l.scheme] = l
		}
	}
	for _, l := range all {
		address := net.JoinHostPort(l.host, l.port)
		if chosen[l.scheme] == l {
			l.name = spec.ListenerName(l.scheme)
			c.Note(l.Node, "to do: start the agent with --%s %s", l.scheme, address)
			continue
		}
		l.name, l.settings.Address = spec.ListenerName(c.ID("listeners", l.scheme+"-"+cmp.Or(l.port, "socket"))), spec.ListenerURL(l.scheme+"://"+address)
		if socket, ok := strings.CutPrefix(l.host, "unix:"); ok && l.scheme == "http" {
			l.settings.Address = spec.ListenerURL("unix://" + socket)
		}
		if err := new(spec.ListenerURL).UnmarshalText([]byte(l.settings.Address)); err != nil {
			l.Fail("%q is not an address for a listener: %v", l.args[0], err)
		}
	}
}

func (l *listener) hasDefaultPort() bool {
	return l.port == nginxconf.DefaultPorts[l.scheme]
}

// convertRealIP converts set_real_ip_from and real_ip_header, if all servers of the listener have the same.
func (c *converter) convertRealIP(l *listener) {
	first := l.servers[0].scope
	for _, s := range l.servers {
		if from := append(slices.Clone(s.all("set_real_ip_from")), first.all("set_real_ip_from")...); from != nil && s.differsIn(first, realIP...) {
			c.Omit(from[0].Node, "other servers of the address trust other proxies; set trustedProxies for the listener")
			return
		}
	}
	var proxies []spec.TrustedProxy
	for _, d := range first.all("set_real_ip_from") {
		if p, ok := nginxconf.PrefixOf(d.args[0]); ok {
			proxies = append(proxies, spec.TrustedProxy(p.String()))
		} else {
			c.Omit(d.Node, "a trusted proxy must be an address or a range; see trustedProxies and trustAllProxies of the listener")
			return
		}
	}
	header := first.value("real_ip_header", "X-Real-IP")
	if l.proxyProtocol && (proxies == nil || header != "proxy_protocol") {
		c.Note(l.Node, "to do: for proxy_protocol, list the load balancers in proxyProtocol of the listener")
	}
	switch {
	case proxies == nil, header == "proxy_protocol" && !l.proxyProtocol:
		return
	case header == "proxy_protocol":
		l.settings.ProxyProtocol = importer.Unique(proxies)
	case strings.EqualFold(header, "X-Forwarded-For"):
		l.settings.TrustedProxies = importer.Unique(proxies)
		if first.all("real_ip_recursive") == nil { // if it is off, it has its own notice
			c.Note(first.one("real_ip_header").Node, "%s, as with real_ip_recursive on", nginxconf.Advice("real_ip_recursive", nil))
		}
	default:
		l.settings.TrustedProxies, l.settings.ClientAddressHeader = importer.Unique(proxies), spec.HeaderName(header)
	}
	if l.port == "" || new(spec.HeaderName).UnmarshalText([]byte(header)) != nil || strings.EqualFold(header, "Forwarded") {
		l.settings = spec.Listener{}
		c.Omit(first.all("set_real_ip_from")[0].Node, "see trustedProxies, trustAllProxies and clientAddressHeader of the listener")
		return
	}
	l.trusted = first
}

var realIP = []string{"set_real_ip_from", "real_ip_header"}

func (c *converter) addListeners(all []*listener) {
	c.shareTrust(all)
	c.shareProbes(all)
	for _, l := range all {
		if reflect.ValueOf(l.settings).IsZero() {
			continue
		}
		if !c.Add("listeners", string(l.name), &l.settings, l.Node) {
			l.Fail("can't be converted to a valid listener")
		}
		c.Note(l.Node, "the routes rely on listeners.%s; to do: give the file to agent run --config, or to agent config apply --listeners", l.name)
	}
}

// shareTrust moves the trusted proxies to gateway/config/headers if all listeners have the same, because config apply
// writes that section.
func (c *converter) shareTrust(all []*listener) {
	trustOf := func(l *listener) *spec.Headers {
		return &spec.Headers{TrustedProxies: l.settings.TrustedProxies, ProxyProtocol: l.settings.ProxyProtocol, ClientAddressHeader: l.settings.ClientAddressHeader}
	}
	if len(all) == 0 || slices.ContainsFunc(all, func(l *listener) bool { return l.trusted == nil || !reflect.DeepEqual(trustOf(l), trustOf(all[0])) }) {
		return
	}
	if !c.Add("config", "headers", trustOf(all[0]), all[0].Node) {
		all[0].Fail("its trusted proxies can't be converted")
	}
	for _, l := range all {
		l.settings.TrustedProxies, l.settings.ProxyProtocol, l.settings.ClientAddressHeader = nil, nil, ""
	}
}

// shareProbes moves the paths of probes to gateway/config/ready if all listeners have the same.
func (c *converter) shareProbes(all []*listener) {
	differs := func(l *listener) bool {
		return l.settings.Probes == nil || !reflect.DeepEqual(l.settings.Probes, all[0].settings.Probes)
	}
	if len(all) == 0 || slices.ContainsFunc(all, differs) {
		return
	}
	if !c.Add("config", "ready", proxydefaults.Ready(all[0].settings.Probes), all[0].Node) {
		return
	}
	for _, l := range all {
		l.settings.Probes = nil
	}
}

func (c *converter) certificates(listeners []*listener) (all []spec.CertificateFiles) {
	for _, l := range listeners {
		if l.scheme != "https" {
			continue
		}
		for _, s := range importer.Unique(append([]*server{l.defaultServer()}, l.servers...)) { // the first certificate is the default
			keys := s.all("ssl_certificate_key")
			for i, d := range s.all("ssl_certificate") {
				files := spec.CertificateFiles{Cert: c.existing(d)}
				if i < len(keys) {
					files.Key = c.existing(keys[i])
				}
				if files.Cert != "" && files.Key != "" {
					all = append(all, files)
				}
			}
		}
	}
	return importer.Unique(all)
}

func (l *listener) defaultServer() *server { return cmp.Or(l.explicit, l.servers[0]) }

// existing returns the absolute path of the file that d names, or "" if there is no such file.
func (c *converter) existing(d *directive) string {
	name, err := filepath.Abs(c.path(d.args[0]))
	if _, absent := os.Stat(name); cmp.Or(err, absent) != nil || nginxconf.HasVariable(name) {
		c.Omit(d.Node, "there is no file "+name+"; to do: add it to the section certificates, or use agent certs set")
		return ""
	}
	return name
}
