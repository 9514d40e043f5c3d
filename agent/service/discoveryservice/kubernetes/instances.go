package kubernetes

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"grapevine/gateway/discovery"
	"grapevine/internal/base/xslices"
)

const maxListedPorts = 20 // in an error

// errSeveralPorts is a fault of the target, and not of the endpoints.
var errSeveralPorts = errors.New("there are several ports")

// instances returns the list of a service from all its slices, in whatever order they are. The error may be
// discovery.EntryErrors.
func instances(all []*slice, wanted string) ([]discovery.Instance, error) {
	var skipped discovery.EntryErrors
	hasEndpoints, hasPorts := false, false
	for _, s := range all {
		skipped = append(skipped, s.skipped...)
		hasEndpoints, hasPorts = hasEndpoints || len(s.endpoints) > 0, hasPorts || len(s.ports) > 0
	}
	// The slice of a Service without pods has no ports either.
	if !hasEndpoints && (len(skipped) > 0 || !hasPorts) {
		return nil, skipped.Err()
	}
	matches, err := selectPort(all, wanted)
	if errors.Is(err, errSeveralPorts) && hasEndpoints {
		return nil, err
	}
	if err != nil {
		return nil, append(skipped, err.Error())
	}
	var found []candidate
	for _, s := range all {
		if i := slices.IndexFunc(s.ports, matches); i >= 0 {
			for _, e := range s.endpoints {
				found = append(found, newCandidate(e, s.ports[i]))
			}
		} else if len(s.endpoints) > 0 {
			skipped.Addf("the endpoints of EndpointSlice %.253q lack the port; check that their pods have the Service's targetPort", s.name)
		}
	}
	list := distinct(found)
	if len(list) > discovery.MaxInstances {
		return nil, fmt.Errorf("%d endpoints exceed the limit of %d", len(list), discovery.MaxInstances)
	}
	return list, skipped.Err()
}

// selectPort returns a test for the wanted port, which at least one slice passes. A name comes before a number, because a
// port may be named "8080" while the pods serve another port at 8080.
func selectPort(all []*slice, wanted string) (matches func(port) bool, err error) {
	number, notNumber := strconv.Atoi(wanted)
	matches = func(p port) bool { return p.Protocol == "TCP" && (wanted == "" || p.Name == wanted) }
	hasName := slices.ContainsFunc(all, func(s *slice) bool { return slices.ContainsFunc(s.ports, matches) })
	if !hasName && notNumber == nil {
		matches = func(p port) bool { return p.Protocol == "TCP" && p.Port == number }
	}
	names := map[string]bool{} // a name may have another number in each slice
	for _, s := range all {
		for _, p := range s.ports {
			if matches(p) {
				names[p.Name] = true
			}
		}
	}
	if len(names) == 1 || len(names) > 1 && wanted != "" {
		return matches, nil
	}
	switch has := describePorts(all); {
	case has == "":
		return nil, errors.New("its endpoints have no port; add one to the Service, and check that the pods have its targetPort")
	case len(names) > 1:
		return nil, fmt.Errorf("%w; set port to one of %s", errSeveralPorts, has)
	case wanted == "":
		return nil, fmt.Errorf("there is no TCP port, only %s", has)
	case notNumber == nil:
		return nil, fmt.Errorf("the pods have no TCP port %d, only %s; a number means the Service's targetPort, not its port", number, has)
	default:
		return nil, fmt.Errorf("there is no TCP port named %.70q, only %s", wanted, has)
	}
}

func describePorts(all []*slice) string {
	set := map[string]bool{}
	for _, s := range all {
		for _, p := range s.ports {
			text := strconv.Itoa(p.Port)
			if p.Protocol != "TCP" {
				text += fmt.Sprintf(" with protocol %.10q", p.Protocol)
			}
			if p.Name != "" {
				text = fmt.Sprintf("%.70q (%s)", p.Name, text)
			}
			set[text] = true
		}
	}
	list := slices.Sorted(maps.Keys(set))
	if len(list) > maxListedPorts {
		list = append(list[:maxListedPorts], "...")
	}
	return strings.Join(list, ", ")
}

type candidate struct {
	discovery.Instance
	address netip.AddrPort
}

func newCandidate(e endpoint, p port) candidate {
	c := candidate{address: netip.AddrPortFrom(e.address, uint16(p.Port))}
	c.Instance = discovery.Instance{ID: e.pod, Host: e.address.String(), Port: uint16(p.Port), Weight: 1, Region: e.zone.Value(), Status: e.status}
	if c.ID == "" {
		c.ID = c.address.String()
	}
	switch strings.ToLower(p.AppProtocol) {
	case "https", "kubernetes.io/wss":
		c.Scheme = "https"
	case "http", "kubernetes.io/ws", "kubernetes.io/h2c":
		c.Scheme = "http"
	}
	return c
}

// distinct returns one instance for each pod and each address. The controller moves endpoints between slices one write at
// a time, and a new pod may have the name or the address of a terminating one.
func distinct(found []candidate) []discovery.Instance {
	slices.SortFunc(found, func(a, b candidate) int {
		// The family comes before the status, so that a pod doesn't switch while its two slices are updated.
		if order := cmp.Or(a.address.Addr().BitLen()-b.address.Addr().BitLen(), cmp.Compare(a.Status, b.Status), strings.Compare(a.ID, b.ID)); order != 0 {
			return order
		}
		return cmp.Or(a.address.Compare(b.address), strings.Compare(a.Scheme, b.Scheme), strings.Compare(a.Region, b.Region))
	})
	list := make([]discovery.Instance, 0, len(found))
	ids, addresses := make(map[string]bool, len(found)), make(map[netip.AddrPort]bool, len(found))
	for _, c := range found {
		if !ids[c.ID] && !addresses[c.address] {
			list = append(list, c.Instance)
			addresses[c.address] = true
		}
		ids[c.ID] = true
	}
	xslices.SortBy(list, func(i discovery.Instance) string { return i.ID })
	return list
}
