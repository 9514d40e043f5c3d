package gatewayapi

import (
	"cmp"
	"maps"
	"slices"

	"grapevine/gateway/spec"
	"grapevine/internal/feature/kubernetes/kuberoutes"
)

// parent is what routes need to know of a Gateway or a ListenerSet. It is immutable.
type parent struct {
	gateway   kuberoutes.Ref
	client    clientCertificate
	listeners []*listener
}

type listener struct {
	name, hostname string
	port           int
	kinds          []string
	namespaces     namespaces
	socket         *socket // nil if the listener is not served
}

// parentOf returns nil unless r refers to a parent of this controller.
func (t *translation) parentOf(namespace string, r *reference) *parent {
	if r.Group != nil && *r.Group != group {
		return nil
	}
	return t.parents.now[kuberoutes.Ref{Kind: cmp.Or(r.Kind, gateways.Name), Namespace: cmp.Or(r.Namespace, namespace), Name: r.Name}]
}

// spot is a socket, and a rank of hostnames on it.
type spot struct {
	socket   *socket
	client   clientCertificate
	hostRank int
}

// attach attaches the route to the listeners of p that r selects, or returns why there are none.
func (b *builder) attach(p *parent, r *reference) problem {
	if b.kind != httpRoutes && b.kind != grpcRoutes {
		return problemf("NotAllowedByListeners", "%ss are not supported, only HTTPRoutes and GRPCRoutes are.", b.kind.Name)
	}
	hostnames := b.object.Spec.Hostnames
	if at := slices.IndexFunc(hostnames, func(h string) bool { return !isHostname(h) }); at >= 0 {
		return problemf(unsupportedValue, "%q is not a valid hostname.", hostnames[at])
	}
	if len(hostnames) == 0 {
		hostnames = []string{""}
	}
	var selected, allowed, attached bool
	for _, l := range p.listeners {
		if r.SectionName != "" && r.SectionName != l.name || r.Port != 0 && r.Port != l.port {
			continue
		}
		selected = true
		if !slices.Contains(l.kinds, b.kind.Name) || !b.selects(l.namespaces, cmp.Or(r.Namespace, b.ref.Namespace), b.ref.Namespace) {
			continue
		}
		allowed = true
		for _, own := range hostnames {
			if hostname, ok := intersect(l.hostname, own); ok {
				attached = true
				b.attachTo(p, l, hostname)
			}
		}
	}
	switch {
	case !selected:
		return problem{"NoMatchingParent", "The parent has no listener with this sectionName and port."}
	case !allowed:
		return problem{"NotAllowedByListeners", "No listener allows routes of this kind from this namespace."}
	case !attached:
		return problem{"NoMatchingListenerHostname", "No listener matches the hostnames."}
	}
	return problem{}
}

func (b *builder) attachTo(p *parent, l *listener, hostname string) {
	if !slices.Contains(b.listeners, l) {
		b.listeners = append(b.listeners, l)
	}
	if !slices.Contains(b.gateways, p.gateway) {
		b.gateways = append(b.gateways, p.gateway)
	}
	// The hostname may belong to a more specific listener, which this namespace may not be allowed to use.
	if l.socket != nil && l.socket.listenerFor(hostname) == l.hostname {
		at := spot{l.socket, p.client, hostRank(hostname)}
		b.spots[at] = append(b.spots[at], hostsOf(hostname)...)
	}
}

// placement is where one route for each match is needed.
type placement struct {
	listeners []spec.ListenerName
	hosts     []spec.Host
	hostRank  int
	client    clientCertificate
	origin    origin // zero if the resource has no redirect
}

// placements joins the spots that can share their routes.
func (b *builder) placements() (all []placement) {
	redirects := slices.ContainsFunc(b.object.Spec.Rules, func(r rule) bool {
		return slices.ContainsFunc(r.Filters, func(f filter) bool { return f.RequestRedirect != nil })
	})
	for _, at := range slices.SortedFunc(maps.Keys(b.spots), func(x, y spot) int {
		return cmp.Or(cmp.Compare(x.socket.name, y.socket.name), x.hostRank-y.hostRank)
	}) {
		slices.Sort(b.spots[at])
		p := placement{hosts: slices.Compact(b.spots[at]), hostRank: at.hostRank, client: at.client}
		if redirects {
			p.origin = at.socket.origin
		}
		i := slices.IndexFunc(all, func(q placement) bool {
			return p.client == q.client && p.origin == q.origin && slices.Equal(p.hosts, q.hosts)
		})
		if i < 0 {
			i, all = len(all), append(all, p)
		}
		all[i].listeners = append(all[i].listeners, at.socket.name)
	}
	return all
}
