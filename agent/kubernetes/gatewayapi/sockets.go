package gatewayapi

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"grapevine/agent/kubernetes/kuberoutes"
	"grapevine/gateway/spec"
)

// socket is an open port of a Gateway, which is a listener of the nodes. It is immutable.
type socket struct {
	name      spec.ListenerName
	origin    origin
	hostnames map[string]bool // of its listeners; nil on the shared address
}

type origin struct {
	scheme string
	port   int
}

// siteKeys collects the keys of a site, and the first error.
type siteKeys struct {
	*translation
	keys []kuberoutes.Key
	err  error
}

// add returns the id of the new key.
func (k *siteKeys) add(prefix string, value any, owner kuberoutes.Ref, parts ...string) string {
	id := idOf(owner, parts...)
	key, err := k.key(prefix+id, value, owner)
	k.keys, k.err = append(k.keys, key), cmp.Or(k.err, err)
	return id
}

func idOf(owner kuberoutes.Ref, parts ...string) string {
	return kuberoutes.ID(slices.Concat([]string{owner.Namespace, owner.Name}, parts, []string{owner.Kind})...)
}

// openSite adds the keys of a site to the output, unless its Gateway is idle. It returns the problem with the Gateway's
// own references.
func (t *translation) openSite(s *site) (unresolved problem) {
	g, k := s.owners[0], &siteKeys{translation: t}
	if r := s.Spec.TLS.Backend.ClientCertificateRef; r != nil {
		var c *spec.Certificate
		c, unresolved = t.keyPair(g.ref, *r, "InvalidClientCertificateRef")
		if unresolved.exists() {
			s.client.invalid = true
		} else {
			// No listener has this name, so the certificate is never offered to clients.
			c.Listeners = []spec.ListenerName{spec.ListenerName(idOf(g.ref, "client"))}
			s.client.ref = spec.TLSRef("certs:" + k.add(certificatePrefix, c, g.ref, "client"))
		}
	}
	for _, d := range g.drafts {
		if why := cmp.Or(d.unresolved, d.unknownKinds); why.exists() {
			unresolved = cmp.Or(unresolved, problemf("ListenersNotResolved", "Listener %s: %s", d.Name, why.message))
		}
	}
	if g.idle.exists() {
		return unresolved
	}
	for _, number := range slices.Sorted(maps.Keys(s.ports)) {
		if t.shared != nil {
			k.sharePort(s, number)
		} else {
			k.addPort(s, number)
		}
	}
	if k.err != nil {
		for _, o := range s.owners {
			o.idle = cmp.Or(o.idle, problemf("Invalid", "%v", k.err))
		}
		return unresolved
	}
	t.out.Keys = append(t.out.Keys, k.keys...)
	if t.shared == nil {
		t.ports += len(s.ports)
	}
	return unresolved
}

// addPort opens a port if one of its listeners is served.
func (k *siteKeys) addPort(s *site, number int) {
	p, g, text := s.ports[number], s.owners[0].ref, strconv.Itoa(number)
	open := &socket{spec.ListenerName(idOf(g, text)), origin{strings.ToLower(p.protocol), number}, map[string]bool{}}
	names := []spec.ListenerName{open.name}
	for hostname, d := range p.byHostname {
		open.hostnames[hostname] = true
		if !d.isValid() || d.owner.idle.exists() {
			continue
		}
		p.socket = open
		for i, c := range d.certificates {
			c.Hosts, c.Listeners = hostsOf(hostname), names
			k.add(certificatePrefix, c, d.owner.ref, text, hostname, strconv.Itoa(i))
		}
	}
	if p.socket == nil {
		return
	}
	p.socket = k.sockets.keep(open.name, open)
	l := &spec.Listener{
		Meta:    managedBy(g),
		Address: spec.ListenerURL(open.origin.scheme + "://" + netip.AddrPortFrom(s.address, uint16(number)).String()),
		Probes:  &spec.ProbePaths{Live: []spec.Prefix{}, Ready: []spec.Prefix{}, Startup: []spec.Prefix{}},
	}
	if p.authorities != nil {
		l.ClientCertificates = &spec.ListenerCertificates{CA: spec.TLSRef("certs:" + k.add(certificatePrefix, p.authorities, g, text, "ca"))}
	}
	k.add(listenerPrefix, l, g, text)
	// The last route of each hostname hides the routes of less specific listeners. It also replaces the gateway's 405.
	for hostname, d := range p.byHostname {
		r := notFound(g, hostname, lastOrder(hostRank(hostname)))
		r.Listeners = names
		d.markIfClosed(r)
		k.add(routePrefix, r, g, text, hostname)
	}
}

// notFound returns a route for all paths of a hostname.
func notFound(owner kuberoutes.Ref, hostname string, order int) *spec.Route {
	return &spec.Route{
		Meta: managedBy(owner), Order: order, Path: "/{**rest}", Hosts: hostsOf(hostname),
		Respond: &spec.Respond{Status: 404, Body: "No route matches this request.\n"},
	}
}

// markIfClosed marks the last route of a listener if the listener is not served.
func (d *draft) markIfClosed(r *spec.Route) {
	if why := cmp.Or(d.refused, d.unresolved, d.owner.idle); why.exists() {
		markClosed(&r.Meta, why.message)
	}
}
