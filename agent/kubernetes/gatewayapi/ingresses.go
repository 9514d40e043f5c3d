package gatewayapi

import (
	"slices"

	"grapevine/agent/kubernetes/kuberoutes"
	"grapevine/gateway/spec"
)

// ProtectIngresses returns the keys of Ingresses, changed so that their hosts stay theirs beside gatewayHosts: their routes
// come before the routes of Gateways, and their other paths get 404 instead of reaching a less specific hostname. It doesn't
// modify keys.
func ProtectIngresses(keys []kuberoutes.Key, gatewayHosts map[string]string) []kuberoutes.Key {
	if len(gatewayHosts) == 0 {
		return keys
	}
	all, guarded := slices.Clone(keys), map[spec.Host]bool{}
	for i, k := range keys {
		r, isRoute := k.Value.(*spec.Route)
		if !isRoute {
			continue
		}
		order := 0
		for _, host := range r.Hosts {
			order = min(order, ingressOrder(string(host), gatewayHosts))
		}
		if order != 0 {
			moved := *r
			moved.Order += order
			all[i].Value = &moved
		}
		for _, host := range r.Hosts {
			if !guarded[host] && gatewayHosts[string(host)] == "" && (order != 0 || gatewayHosts[""] != "") {
				guarded[host] = true
				guard := notFound(k.Owner, string(host), order+ordersPerHost/4)
				all = append(all, kuberoutes.Key{Key: routePrefix + kuberoutes.ID(string(host), "guard"), Value: guard, Owner: k.Owner})
			}
		}
	}
	return all
}

// ingressOrder returns 0 unless a hostname of a Gateway covers the host.
func ingressOrder(host string, gatewayHosts map[string]string) int {
	for name := range hostAndWildcards(host) {
		if gatewayHosts[name] != "" {
			return sharedOrder(hostRank(host)) - ordersPerHost/2
		}
	}
	return 0
}
