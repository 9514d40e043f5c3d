package announcing

import (
	"path"

	"grapevine/gateway/announced/hostlocal"
	"grapevine/internal/base/xslices"
	"grapevine/kv"
)

// LoopbackAdvice returns advice for each of the instances whose service some gateways can't serve, because it has only
// loopback addresses. l may be nil.
func (l *Leases) LoopbackAdvice(instances []kv.Key) map[kv.Key]string {
	if l == nil || len(instances) == 0 {
		return nil
	}
	nodes, _ := l.o.Gateways.Gateways()
	gateways := xslices.Map(nodes, func(n Node) kv.OwnerID { return kv.OwnerID(n.ID) })
	hosts := hostlocal.Locator{View: l.o.Store.View(), Self: l.o.Node, IsLocal: l.o.IsLocal}
	routeOf := func(key kv.Key) string { return path.Base(path.Dir(string(key))) }
	byRoute := map[string]string{}
	for key := range l.o.Store.Duplicates(prefix) { // the view lacks some of their hosts, and they are reported as duplicates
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
