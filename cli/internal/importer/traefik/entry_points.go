package traefik

import (
	"cmp"
	"math"
	"net"
	"slices"
	"strings"

	"grapevine/cli/internal/importer"
	"grapevine/cli/internal/importer/source"
	"grapevine/gateway/spec"
)

// listener describes how the requests of one scheme reach a router.
type listener struct {
	scheme      string            // http, https, or "" for both
	name        spec.ListenerName // "" for the default listeners
	middlewares []*source.Node    // names of the middlewares of the entry points
	tls         []*source.Node    // TLS settings of the router or of the entry points; an item can be nil
}

// usualSchemes has the scheme that the name of an entry point suggests.
var usualSchemes = map[string]string{"web": "http", "http": "http", "websecure": "https", "https": "https"}

// noteAddresses names the flags for the addresses of the entry points that the default listeners replace.
func (c *converter) noteAddresses() {
	for _, entry := range c.entryPoints.all {
		if slices.Contains(c.EntryPoints, entry.Name) || entry.Get("http") != nil { // it matters without routers too
			c.entryPoints.find(entry.Name, noProvider)
		}
		tls := tlsOf(entry.Get("http"))
		c.endsTLS = c.endsTLS || tls != nil
		tls.Skip() // it applies only to routers without their own tls
		if scheme := usualSchemes[entry.Name]; scheme != "" && slices.Contains(c.EntryPoints, entry.Name) {
			if address := entry.Get("address"); address != nil {
				c.Note(address, "to do: start the agent with --%s %s", scheme, strings.TrimSuffix(address.Text(), "/tcp"))
			}
		}
	}
}

// listeners returns nil if the router has no converted entry point. Selected entry points with the same scheme become
// one listener, which has the middlewares of all of them.
func (c *converter) listeners(router *source.Node) (all []listener) {
	names := source.Texts[string](router.Get("entryPoints"))
	own := tlsOf(router)
	c.endsTLS = c.endsTLS || own != nil
	switch {
	case names != nil:
	case c.entryPoints.all != nil:
		names = c.defaultEntryPoints()
	case own == nil:
		return []listener{{}}
	default:
		names = c.EntryPoints[:1]
	}
	for _, name := range names {
		entry := c.entryPoints.find(name, noProvider)
		if !c.converts(name) {
			continue
		}
		tls, scheme := cmp.Or(own, tlsOf(entry.Get("http"))), "http"
		if tls != nil || (entry == nil && usualSchemes[name] == "https") {
			scheme = "https"
		}
		if usual := usualSchemes[name]; usual != "" && usual != scheme && len(router.Get("entryPoints").List()) == 1 {
			c.Note(router.Get("entryPoints"), "the listener for %s serves this router, not the one that replaces %s", scheme, name)
		}
		named := c.named[name]
		if named == nil {
			named, c.usesTLS = &namedEntryPoint{}, c.usesTLS || scheme == "https"
		} else if named.scheme != scheme {
			c.Note(router, "not converted for the entry point %s, whose listener uses %s: a listener can't serve both schemes", name, named.scheme)
			continue
		}
		i := slices.IndexFunc(all, func(l listener) bool { return l.scheme == scheme && l.name == named.name })
		if i < 0 {
			i, all = len(all), append(all, listener{scheme: scheme, name: named.name})
		}
		all[i].add(entry, tls)
	}
	return c.withoutRedirected(all, names)
}

func (l *listener) add(entry, tls *source.Node) {
	l.tls = append(l.tls, tls)
	for _, name := range entry.Get("http", "middlewares").List() {
		if !slices.ContainsFunc(l.middlewares, func(n *source.Node) bool { return n.Text() == name.Text() }) {
			l.middlewares = append(l.middlewares, name)
		}
	}
}

// withoutRedirected removes the listener for http if one of its entry points redirects all requests. The result is
// only nil if all is.
func (c *converter) withoutRedirected(all []listener, names []string) []listener {
	for _, name := range names {
		if n := c.entryPoints.find(name, noProvider).Get("http", "redirections"); n != nil && slices.Contains(c.EntryPoints, name) {
			return slices.DeleteFunc(all, func(l listener) bool { return l.scheme == "http" && l.name == "" })
		}
	}
	return all
}

// redirectEntryPoints adds a route for each entry point that redirects its requests.
func (c *converter) redirectEntryPoints() {
	for _, entry := range c.entryPoints.all {
		n := entry.Get("http", "redirections", "entryPoint")
		if n == nil || !slices.Contains(c.EntryPoints, entry.Name) {
			continue
		}
		to := n.Get("to").Text()
		address := cmp.Or(c.entryPoints.find(to, noProvider).Get("address").Text(), to)
		_, port, _ := net.SplitHostPort(strings.TrimSuffix(address, "/tcp"))
		r := &route{Route: c.NewRoute(entry.Name+"-redirect", n), priority: math.MaxInt}
		r.Path, r.scheme = importer.AllPaths, "http"
		c.redirectScheme(r, n, cmp.Or(n.Get("scheme").Text(), "https"), port, n.Get("permanent").Bool(true))
		c.Omit(n.Get("priority"), "the redirect comes before all routers")
		r.redirectsScheme = true
		c.matchScheme(r)
		c.routes = append(c.routes, r)
	}
}

// defaultEntryPoints returns the entry points of routers that name none.
func (c *converter) defaultEntryPoints() []string {
	var all, marked []string
	for _, n := range c.entryPoints.all {
		if n.Name != "traefik" { // Traefik keeps this one for its own API
			all = append(all, n.Name)
		}
		if n.Get("asDefault").Bool(false) {
			marked = append(marked, n.Name)
		}
	}
	if marked != nil {
		return marked
	}
	return all
}

func tlsOf(n *source.Node) *source.Node {
	return section(n, "tls")
}

// section returns a section whose presence turns something on, or nil if it is absent or false.
func section(n *source.Node, name string) *source.Node {
	if s := n.Get(name); len(s.Peek()) > 0 || !s.Is("false") {
		return s
	}
	return nil
}

// checkTLS makes a route refuse all requests if its clients may need a certificate.
func (c *converter) checkTLS(r *route) {
	if r.scheme == "http" {
		return
	}
	settings := r.tls
	if settings == nil {
		settings = []*source.Node{nil} // the default options apply
	}
	for _, tls := range settings {
		name := cmp.Or(tls.Get("options").Text(), "default")
		provider := c.provider(r.From)
		if name == "default" { // it applies to all providers, and labels can't define it
			provider = "file"
		}
		options := c.tlsOptions.find(name, provider)
		if options == nil && name != "default" {
			r.Deny(tls.Get("options"), "the options %q are not in the files, and may require client certificates; to do: give the file that defines them", name)
		}
		if version := options.Get("minVersion"); !version.Is("VersionTLS12") {
			c.Omit(version, "set minVersion in gateway/config/https")
		}
		if auth := options.Get("clientAuth"); auth != nil && !auth.Get("clientAuthType").Is("NoClientCert") {
			auth.Skip()
			r.Deny(auth, "client certificates are not converted: set clientCertificates for the listener or for its host")
		}
	}
}
