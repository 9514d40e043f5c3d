package gatewayapi

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"grapevine/agent/kubernetes/kuberoutes"
	"grapevine/gateway/spec"
)

// permit says what a route gets of a host, through one listener of the shared address.
type permit struct {
	parent         kuberoutes.Ref
	listener, host string
	use            use
}

type use int

const (
	useNamed    use = iota // the route or the listener names the host
	useFallback            // neither has a hostname, so the route gets the requests that no other route of the host matches
	useHidden              // the host belongs to a more specific listener of the same Gateway
	useDenied              // the host belongs to another namespace, Gateway or operator
)

// attachment is a route on a listener.
type attachment struct {
	route kuberoutes.Ref
	*draft
}

// permitRoutes decides which hosts each route gets, the oldest route first. All listeners must have been admitted.
func (t *translation) permitRoutes(owners []*owner) {
	parents := map[kuberoutes.Ref]*owner{}
	for _, o := range owners {
		parents[o.ref] = o
	}
	var hostless []attachment
	for _, kind := range []*kuberoutes.Kind{httpRoutes, grpcRoutes} {
		for _, r := range kuberoutes.ByAge[*route](t.Objects, kind) {
			for _, at := range t.attachments(kuberoutes.RefOf(kind, r), r, parents) {
				for _, own := range r.hostnames() {
					if host, ok := intersect(at.Hostname, own); ok && (host == "" || isHostname(host)) {
						t.shared.add(at, host, t.shared.useOf(at, host, r.Meta()))
					}
				}
				if at.Hostname == "" && len(r.Spec.Hostnames) == 0 {
					hostless = append(hostless, at)
				}
			}
		}
	}
	for _, at := range hostless {
		t.shared.addFallbacks(at)
	}
}

// attachments returns the admitted listeners that a route selects, and that allow it.
func (t *translation) attachments(ref kuberoutes.Ref, r *route, parents map[kuberoutes.Ref]*owner) (all []attachment) {
	for i := range r.Spec.ParentRefs {
		to := &r.Spec.ParentRefs[i]
		o := parents[to.parent(ref.Namespace)]
		if o == nil {
			continue
		}
		for _, d := range o.drafts {
			if l := d.listener(); l.shared && l.isSelectedBy(to) && t.allows(&l, ref) {
				all = append(all, attachment{ref, d})
			}
		}
	}
	return all
}

func (a *sharedAddress) add(at attachment, host string, u use) {
	a.permits[at.route] = append(a.permits[at.route], permit{at.owner.ref, at.Name, host, u})
	if u == useNamed && at.Hostname == "" && host != "" {
		if at.routeHosts == nil {
			at.routeHosts = map[string]bool{}
		}
		at.routeHosts[host] = true
	}
}

// useOf claims the host for the route's namespace if no listener has it.
func (a *sharedAddress) useOf(at attachment, host string, m *kuberoutes.Metadata) use {
	if host == "" || host != at.Hostname {
		holder := a.listenerFor(host, at.defaultListener())
		if holder != nil && holder != at.draft && holder.site == at.site {
			return useHidden
		}
		if holder != nil && holder != at.draft || !a.mayName(at, host, m) {
			return useDenied
		}
	}
	return useNamed
}

// mayName reports whether a route may name a host that is more specific than its listener's hostname.
func (a *sharedAddress) mayName(at attachment, host string, m *kuberoutes.Metadata) bool {
	// A Gateway or a ListenerSet lends its hostnames to its routes, also through its listener for the other protocol.
	lends := func(d *draft) bool { return d != nil && d.owner == at.owner }
	if lends(a.listenerFor(host, "http")) || lends(a.listenerFor(host, "https")) {
		owner := a.hosts.nearest(host, m)
		return owner == at.owner.ref.Namespace || owner == at.route.Namespace
	}
	return a.hosts.claim(host, at.route, m)
}

// listenerFor returns the most specific listener whose hostname covers a host, or nil.
func (a *sharedAddress) listenerFor(host string, name spec.ListenerName) *draft {
	for hostname := range hostAndWildcards(host) {
		if d := a.listeners[sharedListener{name, hostname}]; d != nil {
			return d
		}
	}
	return nil
}

// addFallbacks gives a route without hostnames the hosts of its parent, such as for a redirect to HTTPS. A route from
// another namespace than the parent's gets only the hosts of its own namespace.
func (a *sharedAddress) addFallbacks(at attachment) {
	hosts := map[string]bool{}
	for _, d := range at.owner.drafts {
		maps.Copy(hosts, d.routeHosts)
		if d.admitted && d.Hostname != "" {
			hosts[d.Hostname] = true
		}
	}
	for _, host := range slices.Sorted(maps.Keys(hosts)) {
		if cmp.Or(a.hosts.claimed[host], at.owner.ref).Namespace == at.route.Namespace || at.owner.ref.Namespace == at.route.Namespace {
			a.add(at, host, useFallback)
		}
	}
}

// permitsOf returns nil without a shared address.
func (t *translation) permitsOf(route kuberoutes.Ref) []permit {
	if t.shared == nil {
		return nil
	}
	return t.shared.permits[route]
}

// attachPermitted attaches the route to a listener of the shared address.
func (b *builder) attachPermitted(p *parent, l *listener) (attached, denied bool) {
	for _, each := range b.permitted {
		if each.parent != l.owner || each.listener != l.name {
			continue
		}
		if each.use == useDenied {
			denied = true
			b.warn(hostnameConflict, fmt.Sprintf("The route gets no requests for %s, which another namespace, Gateway or operator has on the shared address.", cmp.Or(each.host, "unknown hosts")))
			continue
		}
		attached = true
		b.join(p, l)
		if l.socket == nil || each.use == useHidden {
			continue
		}
		if each.host == "" && l.socket.name == spec.ListenerHTTPS {
			b.warn("NoCertificate", "On the shared address, a listener's certificate is offered only for hostnames that the listener or a route names.")
		}
		at := spot{l.socket, p.client, hostRank(each.host), each.host != ""}
		if each.use == useFallback {
			at.hostRank = hostRank("")
		}
		b.spots[at] = append(b.spots[at], hostsOf(each.host)...)
	}
	return attached, denied
}
