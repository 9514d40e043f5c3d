package kubernetes

import (
	"cmp"
	"net/netip"
	"unique"

	"grapevine/gateway/discovery"
)

const (
	serviceLabel = "kubernetes.io/service-name"
	maxName      = 253 // of an object

	// Approximate sizes in memory without names, in bytes.
	sliceSize    = 300
	portSize     = 64
	endpointSize = 64
)

// endpointSlice has the fields of discovery.k8s.io/v1 that are used.
type endpointSlice struct {
	Metadata struct {
		Name, Namespace string
		Labels          map[string]string
	}
	AddressType string
	Ports       []port
	Endpoints   []struct {
		Addresses  []string
		Conditions conditions
		Zone       string
		TargetRef  struct{ Kind, Namespace, Name string }
	}
}

type port struct {
	Name, Protocol, AppProtocol string
	Port                        int
}

type conditions struct {
	Ready, Serving *bool
	Terminating    bool
}

func (c conditions) status() discovery.Status {
	switch {
	case c.Ready == nil || *c.Ready:
		return discovery.Healthy
	case c.Terminating && (c.Serving == nil || *c.Serving):
		return discovery.Draining
	}
	return discovery.Unhealthy
}

// slice is what is kept of an endpointSlice. It is immutable.
type slice struct {
	name, service string
	ports         []port
	endpoints     []endpoint
	skipped       discovery.EntryErrors // why endpoints are left out
	size          int
}

type endpoint struct {
	address netip.Addr
	pod     string
	zone    unique.Handle[string]
	status  discovery.Status
}

// compact keeps the faults of a slice in it, so that they affect only its service.
func (e *endpointSlice) compact() *slice {
	s := &slice{name: e.Metadata.Name, service: e.Metadata.Labels[serviceLabel]}
	s.size = sliceSize + len(s.name) + len(s.service)
	if e.AddressType != "IPv4" && e.AddressType != "IPv6" {
		if len(e.Endpoints) > 0 {
			s.skip("EndpointSlice %.253q has addressType %.20q; only IPv4 and IPv6 are supported, so list host names as destinations", s.name, e.AddressType)
		}
		return s
	}
	for _, p := range e.Ports {
		if p.Port >= 1 && p.Port <= 0xffff { // a port without a number can't be connected to
			p.Protocol = cmp.Or(p.Protocol, "TCP")
			s.ports = append(s.ports, p)
			s.size += portSize + len(p.Name) + len(p.Protocol) + len(p.AppProtocol)
		}
	}
	s.endpoints = make([]endpoint, 0, len(e.Endpoints))
	s.size += endpointSize * len(e.Endpoints)
	for _, from := range e.Endpoints {
		var text, pod string
		if len(from.Addresses) > 0 {
			text = from.Addresses[0] // the API gives further ones no meaning
		}
		if ref := from.TargetRef; ref.Kind == "Pod" && (ref.Namespace == "" || ref.Namespace == e.Metadata.Namespace) {
			pod = ref.Name
		}
		address, err := netip.ParseAddr(text)
		if err != nil || address.Zone() != "" {
			s.skip("EndpointSlice %.253q: %.60q is not an IP address", s.name, text)
			continue
		}
		if len(pod) > maxName || len(from.Zone) > maxName {
			s.skip("EndpointSlice %.253q: the pod or zone of %s is longer than %d bytes", s.name, address, maxName)
			continue
		}
		s.endpoints = append(s.endpoints, endpoint{address.Unmap(), pod, unique.Make(from.Zone), from.Conditions.status()})
		s.size += len(pod) + len(from.Zone)
	}
	return s
}

func (s *slice) skip(format string, args ...any) {
	s.skipped.Addf(format, args...)
	s.size += len(s.skipped[len(s.skipped)-1])
}
