package memnet

import "time"

// Link describes one direction between two hosts. The zero value adds nothing to the settings of the network and
// the hosts.
type Link struct {
	// Delay is added to the delay of everything that is sent.
	Delay time.Duration
	// BitsPerSecond limits the bandwidth, like Host.SetBandwidth. 0: no limit.
	BitsPerSecond int
	// MTU makes the link a path MTU black hole. Packets with a larger payload are lost, and a stream stalls at its
	// first larger segment until the limit is lifted. 0: no limit.
	MTU int
}

type linkState struct {
	delay time.Duration
	mtu   int
	queue bottleneck
}

// SetLink replaces the settings of one direction. Heal doesn't change them.
func (n *Network) SetLink(from, to string, l Link) {
	w := way{canonical(from), canonical(to)}
	n.rewire(func() {
		delete(n.settings, w)
		if l != (Link{}) {
			n.settings[w] = &linkState{delay: l.Delay, mtu: l.MTU, queue: bottleneck{bitsPerSecond: l.BitsPerSecond}}
		}
	})
}

// SetBandwidth limits what the host sends to other hosts, and separately what it receives. 0 removes the limit.
//
// Streams share the bandwidth equally, and their data arrives gradually. Packets and small writes wait for at most
// 200 ms behind them. Packets are lost if they alone exceed the bandwidth.
func (h *Host) SetBandwidth(bitsPerSecond int) {
	h.net.rewire(func() {
		h.sending, h.receiving = bottleneck{bitsPerSecond: bitsPerSecond}, bottleneck{bitsPerSecond: bitsPerSecond}
	})
}

// SetDelay adds d to the delay of everything that the host sends to other hosts or receives from them. A round trip
// thus takes 2d longer.
func (h *Host) SetDelay(d time.Duration) {
	h.net.mu.Lock()
	defer h.net.mu.Unlock()
	h.delay = d
}

// BlockTCP sets whether a firewall silently drops the streams that other hosts open to this host: dials time out,
// and the data of existing streams is held. Packets and the streams that the host opens still pass. Heal doesn't
// change this.
func (h *Host) BlockTCP(blocked bool) {
	h.net.rewire(func() { h.firewalled = blocked })
}

// accepts reports whether the firewall of the destination passes streams. The caller holds mu, as for all functions
// below.
func (n *Network) accepts(w way) bool {
	to := n.hosts[w.to]
	return to != nil && (!to.firewalled || w.from == w.to)
}

// extraDelay returns the delay of the link and of both hosts.
func (n *Network) extraDelay(w way) (d time.Duration) {
	if l := n.settings[w]; l != nil {
		d = l.delay
	}
	for _, ip := range []string{w.from, w.to} {
		if h := n.hosts[ip]; h != nil {
			d += h.delay
		}
	}
	return d
}

// fits reports whether a payload is within the link's MTU.
func (n *Network) fits(w way, bytes int) bool {
	l := n.settings[w]
	return l == nil || l.mtu == 0 || bytes <= l.mtu
}

// path returns the bottlenecks between two hosts.
func (n *Network) path(w way) (p path) {
	if w.from == w.to {
		return nil
	}
	if h := n.hosts[w.from]; h != nil && h.sending.bitsPerSecond > 0 {
		p = append(p, &h.sending)
	}
	if l := n.settings[w]; l != nil && l.queue.bitsPerSecond > 0 {
		p = append(p, &l.queue)
	}
	if h := n.hosts[w.to]; h != nil && h.receiving.bitsPerSecond > 0 {
		p = append(p, &h.receiving)
	}
	return p
}
