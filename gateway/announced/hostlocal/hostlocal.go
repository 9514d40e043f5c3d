// Package hostlocal ties announced loopback addresses and unix sockets to their hosts. On any other host, such an address
// belongs to an unrelated program. See docs/design/services.md#addresses-and-hosts.
package hostlocal

import (
	"encoding/json"
	"net/netip"
	"strings"
	"unique"

	"grapevine/gateway/spec"
	"grapevine/kv"
)

// NodePrefix is the prefix of the keys in which nodes state their advertised addresses.
const NodePrefix = "gateway/nodes/"

const instancePrefix = "gateway/instances/"

// IsLoopback reports whether a TCP connection to an address stays on the host that opens it.
func IsLoopback(a spec.Address) bool {
	if _, ok := a.Tunnel(); ok {
		return false
	}
	host := strings.TrimSuffix(a.Hostname(), ".")
	if ip, err := netip.ParseAddr(host); err == nil {
		return ip.IsLoopback() || ip.Unmap().WithZone("").IsUnspecified()
	}
	switch host {
	case "localhost", "localhost.localdomain", "localhost4", "localhost6", "ip6-localhost", "ip6-loopback": // as in /etc/hosts
		return true
	}
	return strings.HasSuffix(host, ".localhost") // RFC 6761 §6.3
}

// AnnouncesLoopback reports whether an entry is an instance with a loopback address.
func AnnouncesLoopback(key kv.Key, value []byte) bool {
	return strings.HasPrefix(string(key), instancePrefix) && IsLoopback(spec.Address(addressIn(value)))
}

// addressIn returns the address in the value of an instance or a node, or "" if that is unreadable.
func addressIn(value []byte) string {
	var v struct{ Address string }
	_ = json.Unmarshal(value, &v)
	return v.Address
}

// Advertised returns the address that a node advertises, or the zero value if it is unknown.
func Advertised(view kv.View, node kv.OwnerID) netip.AddrPort {
	entry, there := view.Get(kv.Key(NodePrefix + node))
	if !there || entry.Own == nil || entry.Own.Owner != node {
		return netip.AddrPort{}
	}
	address, _ := netip.ParseAddrPort(addressIn(entry.Value))
	return address
}

// Host is the host to which an address belongs. It is the zero value if the address means the same everywhere.
type Host struct{ id unique.Handle[hostID] } // each instance has one, so it is small

type hostID struct {
	name    string
	foreign bool
}

func newHost(name string, foreign bool) Host { return Host{unique.Make(hostID{name, foreign})} }

// IsForeign reports whether h is not the host of this node.
func (h Host) IsForeign() bool { return h != Host{} && h.id.Value().foreign }

// Qualify returns a text that is equal for two addresses only if they are equal and belong to the same host.
func (h Host) Qualify(address string) string {
	if h == (Host{}) {
		return address
	}
	return address + " on " + h.id.Value().name
}

// Locator finds the hosts of nodes, as one node sees them. It is not safe for concurrent use.
type Locator struct {
	View kv.View
	Self kv.OwnerID
	// IsLocal reports whether this host has an address. If it is nil, all nodes count as being on this host.
	IsLocal func(netip.Addr) (bool, error)

	known map[kv.OwnerID]Host
}

// HostOf returns the host of an address that was announced to a node.
func (l *Locator) HostOf(a spec.Address, node kv.OwnerID) Host {
	if _, isSocket := a.Socket(); isSocket || IsLoopback(a) {
		return l.hostOfNode(node)
	}
	return Host{}
}

func (l *Locator) hostOfNode(node kv.OwnerID) Host {
	host, known := l.known[node]
	if known || l.IsLocal == nil {
		return host
	}
	own, other := Advertised(l.View, l.Self), Advertised(l.View, node)
	switch {
	case node == l.Self:
		host = newHost(own.Addr().String(), false)
	case !other.IsValid() || other == own: // in the second case, this node has inherited the address of a dead one
		host = newHost(string(node), true)
	case l.has(other.Addr()):
		host = l.hostOfNode(l.Self)
	case other.Addr() == own.Addr(): // both are behind one NAT
		host = newHost(other.String(), true)
	default:
		host = newHost(other.Addr().String(), true)
	}
	if l.known == nil {
		l.known = map[kv.OwnerID]Host{}
	}
	l.known[node] = host
	return host
}

// has counts an address as foreign if the addresses of the host can't be read.
func (l *Locator) has(ip netip.Addr) bool {
	if ip.IsLoopback() {
		return true
	}
	has, err := l.IsLocal(ip)
	return has && err == nil
}

// NeedsOwnCopy reports whether this node must use its own value of a key that another node has too. That is so if each host
// announces a loopback address with the same instance id.
func (l *Locator) NeedsOwnCopy(key kv.Key, own []byte, other kv.OwnerID) bool {
	return AnnouncesLoopback(key, own) && l.hostOfNode(other).IsForeign()
}
