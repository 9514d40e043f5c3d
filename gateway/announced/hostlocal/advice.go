package hostlocal

import (
	"fmt"

	"grapevine/gateway/spec"
	"grapevine/kv"
)

// Advice says how many of the gateways can't serve a route because its instances are on other hosts' loopback, and what to
// do. It returns "" if all can.
func (l *Locator) Advice(route string, gateways []kv.OwnerID) string {
	covered := map[Host]bool{}
	hasLoopback := false
	for entry := range l.View.Under(instancePrefix + route + "/") {
		address := spec.Address(addressIn(entry.Value))
		host := l.HostOf(address, entry.Own.Owner)
		if host == (Host{}) {
			return ""
		}
		covered[host] = true
		hasLoopback = hasLoopback || IsLoopback(address)
	}
	without := 0
	for _, node := range gateways {
		if !covered[l.hostOfNode(node)] {
			without++
		}
	}
	if without == 0 || !hasLoopback {
		return ""
	}
	return fmt.Sprintf("%d of %d gateways can't serve it, because a loopback address is used only on its own host; "+
		"listen on a private address and announce it with --port, or use --tunnel", without, len(gateways))
}
