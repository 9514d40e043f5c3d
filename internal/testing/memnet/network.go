package memnet

import (
	"fmt"
	"hash/fnv"
	"math/rand/v2"
	"net/netip"
	"slices"
	"sync"
	"time"

	"grapevine/internal/base/notify"
)

// Network connects hosts. A new one has no delay and loses nothing.
type Network struct {
	seed uint64

	// mu guards the fields below, and the state of all hosts, listeners and connections. It is released while a
	// goroutine waits.
	mu       sync.Mutex
	hosts    map[string]*Host
	links    map[way]*rand.Rand
	blocked  map[way]bool
	settings map[way]*linkState
	pipes    []*pipe // of connections with at least one open end
	min, max time.Duration
	loss     float64
	repeat   float64
	resends  time.Duration
	topology notify.Signal // fires when a link is blocked or healed, or a host goes down or up
}

type way struct{ from, to string }

// New returns a network whose random choices are derived from seed.
func New(seed uint64) *Network {
	return &Network{
		seed:     seed,
		hosts:    map[string]*Host{},
		links:    map[way]*rand.Rand{},
		blocked:  map[way]bool{},
		settings: map[way]*linkState{},
	}
}

// Host returns the host at an IP address, and creates it if necessary. It panics if ip is invalid.
func (n *Network) Host(ip string) *Host {
	addr, err := netip.ParseAddr(ip)
	if err != nil {
		panic(fmt.Sprintf("memnet: host %q: not an IP address", ip))
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	h := n.hosts[addr.String()]
	if h == nil {
		h = newHost(n, addr)
		n.hosts[h.ip] = h
	}
	return h
}

// SetDelay sets the minimum and maximum delay of everything sent from now on. Packets may overtake each other,
// the bytes of a stream never do. There is no delay within a host.
func (n *Network) SetDelay(min, max time.Duration) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.min, n.max = min, max
}

// SetLoss sets the share of packets that are dropped, from 0 to 1. Streams lose nothing, see SetRetransmit.
func (n *Network) SetLoss(p float64) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.loss = p
}

// SetRetransmit makes losses delay streams, like TCP's retransmissions: lost data arrives d later, and another
// 2d later if it is lost again. 0, the default, disables this.
func (n *Network) SetRetransmit(d time.Duration) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.resends = d
}

// SetDuplicate sets the share of packets that are delivered twice, from 0 to 1.
func (n *Network) SetDuplicate(p float64) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.repeat = p
}

// Block silently blocks one direction: packets are dropped, including the packets in transit, data of streams is held
// until Heal, and dials time out.
func (n *Network) Block(from, to string) {
	n.rewire(func() { n.blocked[way{canonical(from), canonical(to)}] = true })
}

// Unblock opens one direction that Block or Partition has blocked.
func (n *Network) Unblock(from, to string) {
	n.rewire(func() { delete(n.blocked, way{canonical(from), canonical(to)}) })
}

// Partition blocks both directions between hosts of different groups, in addition to existing blocks. Hosts in
// no group still reach all others.
func (n *Network) Partition(groups ...[]string) {
	n.rewire(func() {
		for i, group := range groups {
			for _, other := range slices.Concat(groups[:i:i], groups[i+1:]) {
				n.cut(group, other)
			}
		}
	})
}

// Heal ends every Block and Partition.
func (n *Network) Heal() {
	n.rewire(func() { clear(n.blocked) })
}

func (n *Network) cut(group, other []string) {
	for _, from := range group {
		for _, to := range other {
			n.blocked[way{canonical(from), canonical(to)}] = true
		}
	}
}

// rewire changes which links are open. Data that has arrived remains. Data that was blocked is sent again.
func (n *Network) rewire(change func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.rewireLocked(change)
}

func (n *Network) rewireLocked(change func()) {
	now := time.Now()
	for _, p := range n.pipes {
		p.land(now)
	}
	change()
	for _, p := range n.pipes {
		p.resend(now)
		p.transmit()
	}
	for _, h := range n.hosts {
		h.dropInTransit(now)
	}
	n.topology.Notify()
}

// open reports whether a link is open. The caller holds mu, as for all functions below.
func (n *Network) open(w way) bool {
	from, to := n.hosts[w.from], n.hosts[w.to]
	return from != nil && !from.down && to != nil && !to.down && !n.blocked[w]
}

// link returns the random source of one direction. Each direction has its own, so that the order in which
// different hosts send does not matter.
func (n *Network) link(w way) *rand.Rand {
	r := n.links[w]
	if r == nil {
		h := fnv.New64a()
		h.Write([]byte(w.from + ">" + w.to))
		r = rand.New(rand.NewPCG(n.seed, h.Sum64()))
		n.links[w] = r
	}
	return r
}

func (n *Network) delay(w way) time.Duration {
	if w.from == w.to {
		return 0
	}
	return n.baseDelay(w) + n.extraDelay(w)
}

func (n *Network) baseDelay(w way) time.Duration {
	if n.max <= 0 {
		return 0
	}
	if n.max <= n.min {
		return n.min
	}
	return n.min + time.Duration(n.link(w).Int64N(int64(n.max-n.min)+1))
}

// lost returns the share of losses between two hosts.
func (n *Network) lost(w way) float64 {
	loss := n.loss
	for _, ip := range []string{w.from, w.to} {
		if h := n.hosts[ip]; h != nil {
			loss = max(loss, h.loss)
		}
	}
	return loss
}

// retransmission returns the additional delay of data on a stream due to losses.
func (n *Network) retransmission(w way) (late time.Duration) {
	const most = 6 // Linux gives up after 15 attempts, which take minutes
	for again := n.resends; again > 0 && again < n.resends<<most && n.chance(w, n.lost(w)); again *= 2 {
		late += again
	}
	return late
}

// chance returns true with probability p.
func (n *Network) chance(w way, p float64) bool {
	return p > 0 && w.from != w.to && n.link(w).Float64() < p
}

func canonical(ip string) string {
	addr, err := netip.ParseAddr(ip)
	if err != nil {
		panic(fmt.Sprintf("memnet: host %q: not an IP address", ip))
	}
	return addr.String()
}

// wait unlocks mu until changed fires, done is closed or the time until is reached; the zero time means never. The
// caller must check its condition again.
func (n *Network) wait(changed *notify.Signal, done <-chan struct{}, until time.Time) {
	woken := changed.Next()
	n.mu.Unlock()
	defer n.mu.Lock()
	var alarm <-chan time.Time
	if !until.IsZero() {
		timer := time.NewTimer(time.Until(until))
		defer timer.Stop()
		alarm = timer.C
	}
	select {
	case <-woken:
	case <-done:
	case <-alarm:
	}
}

// earliest returns the earliest nonzero time.
func earliest(times ...time.Time) time.Time {
	var first time.Time
	for _, t := range times {
		if !t.IsZero() && (first.IsZero() || t.Before(first)) {
			first = t
		}
	}
	return first
}

// passed reports whether a deadline has passed. The zero time never does.
func passed(deadline time.Time) bool {
	return !deadline.IsZero() && !time.Now().Before(deadline)
}
