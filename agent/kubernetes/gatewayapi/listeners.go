package gatewayapi

import (
	"cmp"
	"slices"

	"grapevine/gateway/spec"
)

// Limits of a Gateway with its ListenerSets.
const (
	maxPorts     = 16
	maxListeners = 1024
)

const hostnameConflict = "HostnameConflict"

// draft is a listener during its translation.
type draft struct {
	listenerSpec
	owner        *owner
	site         *site
	kinds        []string // of routes
	certificates []*spec.Certificate
	// A listener is not served if it is refused or has an invalid reference. Unknown kinds are only reported.
	refused, conflict, unresolved, unknownKinds problem

	admitted   bool            // it has its port and hostname on the shared address
	routeHosts map[string]bool // on the shared address, what its routes name if it has no hostname
}

// port is a port of a Gateway. Its listeners have one protocol, and different hostnames.
type port struct {
	protocol    string
	byHostname  map[string]*draft
	authorities *spec.Certificate // nil: clients need no certificate
	socket      *socket           // nil if the port is closed
}

func (d *draft) isValid() bool { return !d.refused.exists() && !d.unresolved.exists() }

func (d *draft) conditions() []condition {
	idle := d.conflict
	if why := cmp.Or(d.refused, d.unresolved, d.owner.idle); why.exists() && !idle.exists() {
		idle = problem{"Invalid", why.message}
	}
	conflict := condition{Type: conflicted, Status: "False", Reason: "NoConflicts"}
	if d.conflict.exists() {
		conflict = d.conflict.affirms(conflicted)
	}
	return []condition{d.refused.denies(accepted), idle.denies(programmed), cmp.Or(d.unresolved, d.unknownKinds).denies(resolvedRefs), conflict}
}

// listener returns what routes need to know, except for the socket.
func (d *draft) listener() listener {
	l := listener{
		owner: d.owner.ref, name: d.Name, hostname: d.Hostname, port: d.Port, kinds: d.kinds, namespaces: d.AllowedRoutes.Namespaces, shared: d.admitted,
	}
	l.namespaces.From = cmp.Or(l.namespaces.From, "Same")
	return l
}

func (l *listenerSpec) isHTTP() bool { return l.Protocol == "HTTP" || l.Protocol == "HTTPS" }

// draftListeners checks the listeners of o. The listeners of earlier owners have precedence.
func (t *translation) draftListeners(s *site, o *owner, list []listenerSpec) {
	for _, l := range list {
		d := &draft{listenerSpec: l, owner: o, site: s}
		o.drafts = append(o.drafts, d)
		d.checkKinds()
		d.conflict = s.conflictOf(l, list)
		d.refused = cmp.Or(d.conflict, l.problem())
		if d.refused.exists() {
			continue
		}
		// A listener with an invalid certificate keeps its hostname, so that its requests don't reach another listener.
		d.refused = t.claim(s, d)
		if !d.refused.exists() && l.Protocol == "HTTPS" {
			t.secure(s, d)
		}
	}
}

func (l *listenerSpec) problem() problem {
	switch {
	case !l.isHTTP():
		return problemf("UnsupportedProtocol", "The protocol %s is not supported, only HTTP and HTTPS are.", l.Protocol)
	case l.Port < 1 || l.Port > 65535:
		return problem{"PortUnavailable", "The port must be from 1 to 65535."}
	case l.Hostname != "" && !isHostname(l.Hostname):
		return problemf(unsupportedValue, "%q is not a valid hostname.", l.Hostname)
	case l.TLS.Mode != "" && l.TLS.Mode != "Terminate":
		return problem{unsupportedValue, "Only the TLS mode Terminate is supported."}
	case len(l.TLS.Options) > 0:
		return problem{unsupportedValue, "tls.options are not supported, and might restrict access."}
	}
	return problem{}
}

func (d *draft) checkKinds() {
	if !d.isHTTP() {
		return
	}
	supported := []string{httpRoutes.Name, grpcRoutes.Name}
	if len(d.AllowedRoutes.Kinds) == 0 {
		d.kinds = supported
	}
	for _, r := range d.AllowedRoutes.Kinds {
		if !r.is(group, r.Kind, "") || !slices.Contains(supported, r.Kind) {
			d.unknownKinds = problemf("InvalidRouteKinds", "The kind %s is not supported, only HTTPRoute and GRPCRoute are.", r.Kind)
		} else if !slices.Contains(d.kinds, r.Kind) {
			d.kinds = append(d.kinds, r.Kind)
		}
	}
}

// conflictOf returns the conflict of l with an earlier listener, or with one of its siblings: among these, none wins.
func (s *site) conflictOf(l listenerSpec, siblings []listenerSpec) problem {
	p := s.ports[l.Port]
	switch {
	case l.Protocol == "UDP":
	case p != nil && p.protocol != l.Protocol,
		p == nil && slices.ContainsFunc(siblings, func(o listenerSpec) bool { return o.Port == l.Port && o.isHTTP() && o.Protocol != l.Protocol }):
		return problem{"ProtocolConflict", "Another listener has this port with another protocol."}
	case p != nil && p.byHostname[l.Hostname] != nil:
		return problem{hostnameConflict, "Another listener has this port and hostname."}
	}
	return problem{}
}

// claim gives a listener its port and hostname.
func (t *translation) claim(s *site, d *draft) problem {
	p := s.ports[d.Port]
	switch {
	case s.count == maxListeners:
		return problemf(unsupportedValue, "A Gateway can have only %d listeners.", maxListeners)
	case p != nil, t.shared != nil:
	case t.TakenPorts[d.Port] != "":
		return problemf("PortUnavailable", "The nodes' own listener %s has this port: choose another, or move that listener.", t.TakenPorts[d.Port])
	case len(s.ports) == maxPorts:
		return problemf("PortUnavailable", "A Gateway can have only %d ports.", maxPorts)
	case t.ports+len(s.ports) >= spec.MaxListeners:
		return problemf("PortUnavailable", "All Gateways together can have only %d ports.", spec.MaxListeners)
	}
	if t.shared != nil && !s.internal {
		if why := t.shared.admit(d); why.exists() {
			return why
		}
		d.admitted = true
	}
	if p == nil {
		p = &port{protocol: d.Protocol, byHostname: map[string]*draft{}}
		s.ports[d.Port] = p
	}
	p.byHostname[d.Hostname] = d
	s.count++
	return problem{}
}

// secure reads the certificates of an HTTPS listener, and the authorities of its clients.
func (t *translation) secure(s *site, d *draft) {
	const invalid = "InvalidCertificateRef"
	if v := s.validationOf(d.Port); v != nil {
		if t.shared != nil && !v.isInsecure() {
			d.refused = problem{unsupportedValue, "Client certificates can't be validated on the shared address: the controller needs --kubernetes-addresses."}
			return
		}
		authorities, why := t.authorities(s.owners[0].ref, v.CACertificateRefs, "InvalidCACertificateKind")
		if why.exists() {
			d.refused, d.unresolved = problem{noValidAuthority, why.message}, why
			return
		}
		if !v.isInsecure() {
			s.ports[d.Port].authorities = authorities
		}
	}
	if len(d.TLS.CertificateRefs) == 0 {
		d.unresolved = problem{invalid, "tls.certificateRefs is empty."}
	}
	for _, r := range d.TLS.CertificateRefs {
		c, why := t.keyPair(d.owner.ref, r, invalid)
		d.certificates, d.unresolved = append(d.certificates, c), cmp.Or(d.unresolved, why)
	}
}

// validationOf returns how the clients of a port are validated, or nil.
func (g *gateway) validationOf(port int) *validation {
	for _, own := range g.Spec.TLS.Frontend.PerPort {
		if own.Port == port {
			return own.TLS.Validation
		}
	}
	return g.Spec.TLS.Frontend.Default.Validation
}

func (v *validation) isInsecure() bool { return v != nil && v.Mode == "AllowInsecureFallback" }
