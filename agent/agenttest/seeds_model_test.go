package agenttest_test

import (
	"slices"
	"time"

	"grapevine/internal/testing/memnet"
)

// networkModel is the sum of the current faults. The properties use it to decide what a node can do, and never rely on the
// nodes' own opinion of the network.
type networkModel struct {
	hosts map[*seedNode]hostModel
	// blocked and blackHoles contain directions of links.
	blocked, blackHoles map[[2]*seedNode]bool
}

type hostModel struct {
	bitsPerSecond int           // 0: no limit
	delay         time.Duration // in each direction
	firewalled    bool
	diskFull      bool
	diskFault     diskFault
	clock         time.Duration // offset from the true time
}

func (h hostModel) diskFails() bool { return h.diskFault != diskFault{} }

func (h hostModel) stores() bool { return !h.diskFull && !h.diskFails() }

const (
	// maxSkew is the largest supported difference between two clocks.
	maxSkew = 30 * time.Minute
	// blackHoleMTU is the payload of a packet with the minimum MTU of IPv6.
	blackHoleMTU = 1232
)

// applyFaults computes the model from the faults, and configures the network and the clocks accordingly.
func (r *seedRun) applyFaults() {
	before := r.model
	r.model = networkModel{hosts: map[*seedNode]hostModel{}, blocked: map[[2]*seedNode]bool{}, blackHoles: map[[2]*seedNode]bool{}}
	for _, f := range r.faults {
		if f.apply != nil {
			f.apply(r.model)
		}
	}
	r.configureNetwork(before)
	r.noteChange()
}

// configureNetwork applies the differences between an earlier model and the current one.
func (r *seedRun) configureNetwork(before networkModel) {
	network := r.cluster.Network
	for _, a := range r.nodes {
		if host := r.model.hosts[a]; host != before.hosts[a] {
			network.Host(a.IP).SetBandwidth(host.bitsPerSecond)
			network.Host(a.IP).BlockTCP(host.firewalled)
			a.SetClock(host.clock)
			a.diskFull.Store(host.diskFull)
			a.disk.set(host.diskFault)
		}
		for _, b := range r.nodes {
			if link := r.model.link(a, b); link != before.link(a, b) {
				network.SetLink(a.IP, b.IP, link)
			}
			switch way := [2]*seedNode{a, b}; {
			case r.model.blocked[way] && !before.blocked[way]:
				network.Block(a.IP, b.IP)
			case !r.model.blocked[way] && before.blocked[way]:
				network.Unblock(a.IP, b.IP)
			}
		}
	}
}

// link returns the settings of one direction. Delays don't add up, so that no link is slower than the slowest supported one.
func (m networkModel) link(from, to *seedNode) memnet.Link {
	link := memnet.Link{Delay: max(m.hosts[from].delay, m.hosts[to].delay)}
	if m.blackHoles[[2]*seedNode{from, to}] {
		link.MTU = blackHoleMTU
	}
	return link
}

func (m networkModel) changeHost(n *seedNode, change func(*hostModel)) {
	host := m.hosts[n]
	change(&host)
	m.hosts[n] = host
}

func (m networkModel) wrongDate(n *seedNode) bool { return m.hosts[n].clock.Abs() > maxSkew }

// hears reports whether two running nodes can exchange small packets.
func (m networkModel) hears(a, b *seedNode) bool {
	return a.Up() && b.Up() && !m.blocked[[2]*seedNode{a, b}] && !m.blocked[[2]*seedNode{b, a}]
}

// calls reports whether a can open a connection to b, and transfer any amount of data.
func (m networkModel) calls(a, b *seedNode) bool {
	if a == b {
		return a.Up()
	}
	return m.hears(a, b) && !m.hosts[b].firewalled && !m.wrongDate(a) && !m.wrongDate(b) &&
		!m.blackHoles[[2]*seedNode{a, b}] && !m.blackHoles[[2]*seedNode{b, a}]
}

// works reports whether everything passes between two nodes, however slowly.
func (m networkModel) works(a, b *seedNode) bool { return m.calls(a, b) && m.calls(b, a) }

// linkedToAll reports whether n has a link to each of the nodes.
func linkedToAll(n *seedNode, nodes []*seedNode, linked func(a, b *seedNode) bool) bool {
	return !slices.ContainsFunc(nodes, func(other *seedNode) bool { return !linked(n, other) })
}

// reachable returns n and all nodes to which it has a path of links.
func (r *seedRun) reachable(n *seedNode, linked func(a, b *seedNode) bool) []*seedNode {
	found := []*seedNode{n}
	for i := 0; i < len(found); i++ {
		for _, next := range r.nodes {
			if !slices.Contains(found, next) && linked(found[i], next) {
				found = append(found, next)
			}
		}
	}
	return found
}

// hasClique reports whether the links between size of the nodes all work, and so do their disks.
func (m networkModel) hasClique(nodes []*seedNode, size int) bool {
	if size == 0 {
		return true
	}
	for i, n := range nodes {
		linked := slices.DeleteFunc(slices.Clone(nodes[i+1:]), func(other *seedNode) bool { return !m.works(n, other) })
		if n.Up() && m.hosts[n].stores() && m.hasClique(linked, size-1) {
			return true
		}
	}
	return false
}

// transferTime returns a generous time for all data that was ever written to reach all nodes. The slowest node may have
// to send it to each other node, and some transfers are repeated or run in parallel.
func (r *seedRun) transferTime() (longest time.Duration) {
	const repetitions = 3
	for _, host := range r.model.hosts {
		if host.bitsPerSecond > 0 {
			bits := 8 * r.promises.bytes * repetitions * len(r.nodes)
			longest = max(longest, time.Duration(bits/host.bitsPerSecond)*time.Second)
		}
	}
	return longest
}
