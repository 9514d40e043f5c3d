package gatewayapi

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"grapevine/agent/kubernetes/kuberoutes"
	"grapevine/gateway/spec"
)

// parent is what routes need to know of a Gateway or a ListenerSet. It is immutable.
type parent struct {
	gateway   kuberoutes.Ref
	client    clientCertificate
	listeners []*listener
}

type listener struct {
	owner          kuberoutes.Ref
	name, hostname string
	port           int
	kinds          []string
	namespaces     namespaces
	socket         *socket // nil if the listener is not served
	conflicted     bool    // on the shared address
	shared         bool    // permits decide which hosts its routes get
}

func (l *listener) isSelectedBy(r *reference) bool {
	return (r.SectionName == "" || r.SectionName == l.name) && (r.Port == 0 || r.Port == l.port)
}

func (t *translation) allows(l *listener, route kuberoutes.Ref) bool {
	return slices.Contains(l.kinds, route.Kind) && t.selects(l.namespaces, l.owner.Namespace, route.Namespace)
}

// hostnames has "" if the route has none.
func (r *route) hostnames() []string {
	if len(r.Spec.Hostnames) == 0 {
		return []string{""}
	}
	return r.Spec.Hostnames
}

// parent returns the zero Ref for a parent of another API group. namespace is the route's namespace.
func (r *reference) parent(namespace string) kuberoutes.Ref {
	if r.Group != nil && *r.Group != group {
		return kuberoutes.Ref{}
	}
	return kuberoutes.Ref{Kind: cmp.Or(r.Kind, gateways.Name), Namespace: cmp.Or(r.Namespace, namespace), Name: r.Name}
}

// parentOf returns nil unless r refers to a parent of this controller.
func (t *translation) parentOf(namespace string, r *reference) *parent {
	return t.parents.now[r.parent(namespace)]
}

// spot is a socket, and a rank of hostnames on it.
type spot struct {
	socket   *socket
	client   clientCertificate
	hostRank int
	hasHosts bool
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
	var selected, allowed, attached, denied bool
	for _, l := range p.listeners {
		if !l.isSelectedBy(r) {
			continue
		}
		selected = true
		if !b.allows(l, b.ref) {
			continue
		}
		allowed = true
		if l.conflicted {
			denied = true
			continue
		}
		if l.shared {
			some, refused := b.attachPermitted(p, l)
			attached, denied = attached || some, denied || refused
			continue
		}
		for _, own := range b.object.hostnames() {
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
	case !attached && denied:
		return problem{hostnameConflict, "On the shared address, the route's hosts belong to another namespace, Gateway or operator."}
	case !attached:
		return problem{"NoMatchingListenerHostname", "No listener matches the hostnames."}
	}
	return problem{}
}

// join counts the route as attached to a listener.
func (b *builder) join(p *parent, l *listener) {
	if !slices.Contains(b.listeners, l) {
		b.listeners = append(b.listeners, l)
	}
	if !slices.Contains(b.gateways, p.gateway) {
		b.gateways = append(b.gateways, p.gateway)
	}
}

func (b *builder) attachTo(p *parent, l *listener, hostname string) {
	b.join(p, l)
	// The hostname may belong to a more specific listener, which this namespace may not be allowed to use.
	if l.socket != nil && l.socket.listenerFor(hostname) == l.hostname {
		at := spot{l.socket, p.client, hostRank(hostname), hostname != ""}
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
	for _, at := range slices.SortedFunc(maps.Keys(b.spots), compareSpots) {
		slices.Sort(b.spots[at])
		groups := slices.Collect(slices.Chunk(slices.Compact(b.spots[at]), hostsPerKey))
		if !at.hasHosts {
			groups = [][]spec.Host{nil}
		}
		for _, hosts := range groups {
			p := placement{hosts: hosts, hostRank: at.hostRank, client: at.client}
			if redirects {
				p.origin = at.socket.origin
			}
			all = place(all, p, at.socket.name)
		}
	}
	return all
}

// compareSpots needs more than the name and the rank on the shared address, where Gateways have the same sockets.
func compareSpots(x, y spot) int {
	return cmp.Or(cmp.Compare(x.socket.name, y.socket.name), x.hostRank-y.hostRank, x.socket.origin.port-y.socket.origin.port,
		cmp.Compare(fmt.Sprint(x.client, x.hasHosts), fmt.Sprint(y.client, y.hasHosts)))
}

// place adds a listener to the placement that equals p.
func place(all []placement, p placement, listener spec.ListenerName) []placement {
	i := slices.IndexFunc(all, func(q placement) bool {
		return p.client == q.client && p.origin == q.origin && p.hostRank == q.hostRank && slices.Equal(p.hosts, q.hosts)
	})
	if i < 0 {
		i, all = len(all), append(all, p)
	}
	if !slices.Contains(all[i].listeners, listener) {
		all[i].listeners = append(all[i].listeners, listener)
	}
	return all
}

// locate completes a selection for the placement with index n. It returns what distinguishes the id of its route.
func (b *builder) locate(s *spec.Route, at placement, n int) (variant string) {
	s.Meta, s.Hosts, s.Listeners = managedBy(b.ref), at.hosts, at.listeners
	switch {
	case b.shared == nil:
		s.Order += firstOrder(at.hostRank)
		return fmt.Sprint(at.hostRank, at.listeners[0])
	case at.hosts == nil:
		s.Order += firstOrder(at.hostRank)
		s.Labels = map[string]string{kuberoutes.HostOwner: b.ref.Namespace}
	default:
		s.Order += sharedOrder(at.hostRank)
		s.ServeProbePaths = at.hostRank != hostRank("")
	}
	return strconv.Itoa(n)
}
