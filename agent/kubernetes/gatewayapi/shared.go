package gatewayapi

import (
	"maps"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"grapevine/agent/kubernetes/kuberoutes"
	"grapevine/gateway/spec"
	"grapevine/internal/base/xslices"
)

const (
	maxAddresses = 16  // in the status of a Gateway, as in the specification
	hostsPerKey  = 256 // so that the longest names fit into a value
)

// sharedAddress is the published address, on which the default listeners serve all Gateways and Ingresses.
type sharedAddress struct {
	ports     map[int]spec.ListenerName
	hosts     hostOwners
	listeners map[sharedListener]*draft // the listeners with a hostname
	permits   map[kuberoutes.Ref][]permit
}

type sharedListener struct {
	name     spec.ListenerName
	hostname string
}

// newSharedAddress returns nil if each Gateway needs an address of its own.
func newSharedAddress(in *kuberoutes.Input) *sharedAddress {
	if len(in.Addresses) > 0 || len(in.Published) == 0 && in.PublishedService == nil {
		return nil
	}
	return &sharedAddress{
		ports: publishedPorts(in), hosts: newHostOwners(in), listeners: map[sharedListener]*draft{}, permits: map[kuberoutes.Ref][]permit{},
	}
}

// publishedPorts returns the ports that lead to the default listeners.
func publishedPorts(in *kuberoutes.Input) map[int]spec.ListenerName {
	usual := map[int]spec.ListenerName{80: spec.ListenerHTTP, 443: spec.ListenerHTTPS}
	if in.PublishedService == nil {
		for number, name := range in.TakenPorts {
			if spec.ListenerName(name).IsDefault() {
				usual[number] = spec.ListenerName(name)
			}
		}
		return usual
	}
	ports := map[int]spec.ListenerName{}
	for _, p := range in.PublishedService.Spec.Ports {
		if name := p.Scheme(); name != "" {
			ports[p.Port] = name
		}
	}
	return ports
}

// shareAddress gives a Gateway the published addresses.
func (t *translation) shareAddress(g *gateway) (a assignment) {
	if t.Misbound(t.classOf(g)) != "" { // it is not accepted, and must not take hosts from the Gateways that belong here
		return assignment{internal: true}
	}
	if why := t.checkExposure(g); why.exists() {
		return assignment{problem: why, internal: true}
	}
	for _, asked := range g.Spec.Addresses {
		if !slices.Contains([]string{"", "IPAddress", "Hostname"}, asked.Type) {
			return assignment{problem: problem{unsupportedAddress, "Only addresses of the types IPAddress and Hostname are supported."}}
		}
		if asked.Value != "" && !slices.Contains(t.Published, asked.Value) {
			a.problem = problemf("AddressNotUsable", "%q is not the address that all Gateways share: remove spec.addresses.", asked.Value)
		}
	}
	return a
}

// publishedAddresses returns the shared addresses for a status.
func (t *translation) publishedAddresses() (all []address) {
	texts := slices.Compact(slices.Sorted(slices.Values(t.Published)))
	for _, text := range texts[:min(len(texts), maxAddresses)] {
		a := address{"IPAddress", text}
		if _, err := netip.ParseAddr(text); err != nil {
			a.Type = "Hostname"
		}
		all = append(all, a)
	}
	return all
}

// admit gives a listener its hostname. It sets the field conflict, and returns why the listener is refused.
func (a *sharedAddress) admit(d *draft) problem {
	at := sharedListener{d.defaultListener(), d.Hostname}
	switch {
	case a.ports[d.Port] != at.name:
		return a.unavailable(at.name)
	case d.Hostname == "": // it gets the hosts of its routes
	case a.listeners[at] != nil:
		d.conflict = problem{hostnameConflict, "Another listener on the shared address has this protocol and hostname."}
	case !a.hosts.claim(d.Hostname, d.owner.ref, d.owner.object.Meta()):
		d.conflict = problem{hostnameConflict, "On the shared address, this hostname overlaps with a host of another namespace or of an operator."}
	default:
		a.listeners[at] = d
	}
	return d.conflict
}

func (a *sharedAddress) unavailable(name spec.ListenerName) problem {
	for number, listener := range xslices.ByKey(a.ports) {
		if listener == name {
			return problemf("PortUnavailable", "The shared address doesn't serve %s on this port: use %d.", name, number)
		}
	}
	return problemf("PortUnavailable", "The shared address has no port for %s: add one with that name to its Service.", name)
}

func (d *draft) defaultListener() spec.ListenerName {
	return spec.ListenerName(strings.ToLower(d.Protocol))
}

// sharePort lets a default listener serve the valid listeners of a port.
func (k *siteKeys) sharePort(s *site, number int) {
	p, text := s.ports[number], strconv.Itoa(number)
	for hostname, d := range p.byHostname {
		if !d.isValid() || d.owner.idle.exists() {
			continue
		}
		name := d.defaultListener()
		id := name + spec.ListenerName(text)
		p.socket = k.sockets.now[id] // one for all Gateways, so that a route with several parents needs no more keys
		if p.socket == nil {
			p.socket = k.sockets.keep(id, &socket{name: name, origin: origin{string(name), number}})
		}
		hosts := hostsOf(hostname)
		if hostname == "" {
			hosts = texts[spec.Host](slices.Sorted(maps.Keys(d.routeHosts)))
		}
		// A certificate without hosts would be offered for the hosts of all namespaces.
		for some := range slices.Chunk(hosts, hostsPerKey) {
			for i, c := range d.certificates {
				bound := *c
				bound.Hosts, bound.Listeners = some, []spec.ListenerName{name}
				k.add(certificatePrefix, &bound, d.owner.ref, text, hostname, string(some[0]), strconv.Itoa(i))
			}
		}
	}
}

// guardHosts adds the routes that keep the unmatched requests of a host from other listeners and namespaces. They also
// exist for listeners that are not served, and record the owners for the next translation.
func (t *translation) guardHosts() {
	k := &siteKeys{translation: t}
	for at, d := range t.shared.listeners {
		r := notFound(d.owner.ref, at.hostname, sharedOrder(hostRank(at.hostname))+ordersPerHost-1)
		r.Listeners, r.ServeProbePaths = []spec.ListenerName{at.name}, true
		d.markIfClosed(r)
		k.add(routePrefix, r, d.owner.ref, string(at.name), at.hostname)
	}
	t.out.GatewayHosts = map[string]string{}
	for host, first := range t.shared.hosts.claimed {
		t.out.GatewayHosts[host] = first.Namespace
		if host != "" {
			r := notFound(first, host, 0)
			r.Labels, r.ServeProbePaths = map[string]string{kuberoutes.HostOwner: first.Namespace}, true
			k.add(routePrefix, r, first, "host", host)
		}
	}
	t.out.Keys = append(t.out.Keys, k.keys...) // they are valid, because their hosts are
}
