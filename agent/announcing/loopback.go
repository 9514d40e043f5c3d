package announcing

import (
	"path"

	"grapevine/gateway/announced/hostlocal"
	"grapevine/internal/base/xslices"
	"grapevine/kv"
)

// LoopbackAdvice returns advice, by key, for those of the instances whose service has only loopback addresses, so that gateways
// on other hosts can't reach it. l may be nil.
func (l *Leases) LoopbackAdvice(instances []kv.Key) map[kv.Key]string {
	if l == nil || len(instances) == 0 {
		return nil
	}
	nodes, _ := l.o.Gateways.Gateways()
	gateways := xslices.Map(nodes, func(n Node) kv.OwnerID { return kv.OwnerID(n.ID) })
	hosts := hostlocal.Locator{View: l.o.Store.View(), Self: l.o.Node, IsLocal: l.o.IsLocal}
	routeOf := func(key kv.Key) string { return path.Base(path.Dir(string(key))) }
	byRoute := map[string]string{}
	for key := range l.o.Store.Duplicates(prefix) { // skip these services: the view shows only one of their hosts
		byRoute[routeOf(key)] = ""
	}
	advice := map[kv.Key]string{}
	for _, key := range instances {
		route := routeOf(key)
		if _, known := byRoute[route]; !known {
			byRoute[route] = hosts.Advice(route, gateways)
		}
		if byRoute[route] != "" {
			advice[key] = byRoute[route]
		}
	}
	return advice
}

// onLoopback returns the keys of this node's instances that have a loopback address.
func (l *Leases) onLoopback() (instances []kv.Key) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for key, lease := range l.byKey {
		if hostlocal.IsLoopback(lease.announcement.Instance.Address) {
			instances = append(instances, key)
		}
	}
	return instances
}
