package mux

import (
	"net"
	"net/netip"
	"regexp"
	"slices"

	"grapevine/internal/base/xslices"
)

// containersBridge matches the interfaces that Docker, Podman, nerdctl, LXC, libvirt and Kubernetes' networks create. Every host
// can have the same addresses there. Other bridges, such as br0, often have the host's main address.
var containersBridge = regexp.MustCompile(`^(br-[0-9a-f]{12}$|docker|podman|cni|nerdctl|lx[cd]br|incusbr|virbr|flannel|cilium_|kube-|weave|tunl0|vxlan\.calico)`)

// withoutBridges returns the addresses of this host. It leaves out the addresses of containers' bridges if other hosts
// may reach one of the rest.
func (r Reachable) withoutBridges() ([]netip.Addr, error) {
	all, err := systemLocal()
	if err != nil {
		return nil, err
	}
	interfaces, err := net.Interfaces()
	if err != nil {
		return nil, err
	}
	rest := all
	for _, i := range interfaces {
		if !containersBridge.MatchString(i.Name) {
			continue
		}
		bridged, err := parseAddresses(i.Addrs())
		if err != nil {
			return nil, err
		}
		rest = xslices.Without(rest, func(ip netip.Addr) bool { return ip != r.Former && slices.Contains(bridged, ip) })
	}
	if !best(rest).IsGlobalUnicast() {
		return all, nil
	}
	return rest, nil
}
