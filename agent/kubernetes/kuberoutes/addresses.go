package kuberoutes

import (
	"cmp"
	"slices"
	"strings"
)

// AddressesOf returns the given addresses and the addresses of a Service, which may be nil. Each address occurs once.
func AddressesOf(given []string, service *Service) []string {
	if service == nil {
		return given
	}
	all := slices.Clone(given)
	add := func(addresses ...string) {
		for _, address := range addresses {
			if address != "" && !slices.Contains(all, address) {
				all = append(all, address)
			}
		}
	}
	for _, balancer := range service.Status.LoadBalancer.Ingress {
		add(cmp.Or(balancer.IP, balancer.Hostname))
	}
	add(service.Spec.ExternalIPs...)
	if service.Spec.Type == "ExternalName" {
		add(strings.TrimSuffix(service.Spec.ExternalName, "."))
	}
	// external-dns publishes these addresses, so the cluster IP is only for a Service that will never have a better one.
	if len(all) == 0 && service.Spec.Type != "LoadBalancer" && service.Spec.ClusterIP != "None" {
		add(service.Spec.ClusterIP)
	}
	return all
}
