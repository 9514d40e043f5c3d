package cluster

import (
	"net/netip"

	"grapevine/agent/cluster/mux"
	"grapevine/internal/base/finding"
)

// reachable returns the helper that finds and checks the address at which other nodes can reach this host.
func (n *Node) reachable() mux.Reachable {
	return mux.Reachable{Lookup: n.o.Port.Lookup, Local: n.o.Port.Local}
}

// formerAddress returns the address that the node has advertised before its restart, or the zero value.
func (n *Node) formerAddress() netip.Addr {
	address, _ := netip.ParseAddrPort(n.facts().of[n.o.ID].Address)
	return address.Addr()
}

// addressAlarms adds an alarm if the host has lost the address that the node advertises. An address that it didn't have
// at the start belongs to a NAT.
func (n *Node) addressAlarms(alarms *finding.Alarms) {
	if !n.wasLocal {
		return
	}
	ip := n.advertise.Address.Addr()
	if has, err := n.reachable().IsLocal(ip); has || err != nil { // without the list, nothing shows that it is lost
		return
	}
	remedy := "restart the agent, which then finds the new address"
	if how := n.advertise.How; how == "--advertise" || how == "--gossip" {
		remedy = "restart the agent with the new address in " + how
	}
	alarm := alarms.Add(finding.AddressLost,
		"this host no longer has the address %s that this node advertises, so other nodes can reach neither it nor the services that are announced with its address", ip)
	alarm.Remedy = "restore the address, or " + remedy
}
