package memnet

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"os"
	"strconv"
	"syscall"
	"time"
)

// DialTimeout is the time limit of a dial without a response.
const DialTimeout = 30 * time.Second

// firstPort is the first port chosen for callers that request port 0.
const firstPort = 49152

// Host is a machine: an IP address with ports. It is up from the start.
type Host struct {
	net  *Network
	addr netip.Addr
	ip   string

	listeners map[int]*listener
	packets   map[int]*packetConn
	conns     []*conn // open connections, oldest first
	port      int     // last chosen port
	down      bool
	loss      float64
	sent      Sent

	delay              time.Duration
	firewalled         bool // set by BlockTCP: streams that other hosts open to this host are dropped
	sending, receiving bottleneck
}

// Sent counts what a host has sent, without headers: packets, and writes and bytes of streams.
type Sent struct {
	Packets, Writes uint64
	Bytes           uint64 // in packets and streams
}

// Sent returns the counts since the host was created.
func (h *Host) Sent() Sent {
	h.net.mu.Lock()
	defer h.net.mu.Unlock()
	return h.sent
}

// SetLoss sets the share of packets from and to this host that are dropped, from 0 to 1. The network's share
// applies if it is higher.
func (h *Host) SetLoss(p float64) {
	h.net.mu.Lock()
	defer h.net.mu.Unlock()
	h.loss = p
}

func newHost(n *Network, addr netip.Addr) *Host {
	return &Host{
		net: n, addr: addr, ip: addr.String(), port: firstPort - 1,
		listeners: map[int]*listener{}, packets: map[int]*packetConn{},
	}
}

// Listen accepts connections at a port; 0 chooses one.
func (h *Host) Listen(port int) (net.Listener, error) {
	h.net.mu.Lock()
	defer h.net.mu.Unlock()
	h.powerOn()
	if port == 0 {
		port = h.pick()
	}
	l := &listener{host: h, addr: h.tcp(port)}
	if h.listeners[port] != nil {
		return nil, &net.OpError{Op: "listen", Net: "tcp", Addr: l.addr, Err: os.NewSyscallError("bind", syscall.EADDRINUSE)}
	}
	h.listeners[port] = l
	return l, nil
}

// ListenPacket sends and receives packets at a port; 0 chooses one.
func (h *Host) ListenPacket(port int) (net.PacketConn, error) {
	h.net.mu.Lock()
	defer h.net.mu.Unlock()
	h.powerOn()
	if port == 0 {
		port = h.pick()
	}
	c := &packetConn{host: h, addr: &net.UDPAddr{IP: h.addr.AsSlice(), Port: port}}
	if h.packets[port] != nil {
		return nil, &net.OpError{Op: "listen", Net: "udp", Addr: c.addr, Err: os.NewSyscallError("bind", syscall.EADDRINUSE)}
	}
	h.packets[port] = c
	return c, nil
}

// Dial connects to an IP address and port, such as "10.0.0.2:7946". If nothing listens there, it is refused. If
// the link is blocked or the host is down, it fails when ctx is done or after DialTimeout.
func (h *Host) Dial(ctx context.Context, address string) (net.Conn, error) {
	to, err := netip.ParseAddrPort(address)
	if err != nil {
		return nil, &net.OpError{Op: "dial", Net: "tcp", Err: fmt.Errorf("address %q: want IP:port", address)}
	}
	remote := &net.TCPAddr{IP: to.Addr().AsSlice(), Port: int(to.Port())}
	c, err := h.dial(ctx, to, remote)
	if err != nil {
		return nil, &net.OpError{Op: "dial", Net: "tcp", Addr: remote, Err: err}
	}
	return c, nil
}

func (h *Host) dial(ctx context.Context, to netip.AddrPort, remote *net.TCPAddr) (*conn, error) {
	h.net.mu.Lock()
	defer h.net.mu.Unlock()
	if h.down {
		return nil, syscall.ENETDOWN
	}
	limit := time.Now().Add(DialTimeout)
	there, back := way{h.ip, to.Addr().String()}, way{to.Addr().String(), h.ip}
	if err := h.net.travel(ctx, there, there, limit); err != nil {
		return nil, err
	}
	l := h.net.hosts[there.to].listeners[int(to.Port())]
	if l == nil || len(l.queue) >= backlog {
		if err := h.net.travel(ctx, back, there, limit); err != nil {
			return nil, err
		}
		return nil, os.NewSyscallError("connect", syscall.ECONNREFUSED)
	}
	near, far := connect(h, h.tcp(h.pick()), l.host, remote)
	l.queue = append(l.queue, far)
	l.changed.Notify()
	if err := h.net.travel(ctx, back, there, limit); err != nil {
		near.abort()
		return nil, err
	}
	return near, nil
}

// travel waits for the delay of one message, and while the link is blocked. dial is the direction of the dial.
func (n *Network) travel(ctx context.Context, w, dial way, limit time.Time) error {
	sent, _ := n.path(w).enqueue(0)
	arrival := sent.Add(n.delay(w))
	for {
		switch {
		case ctx.Err() != nil:
			return ctx.Err()
		case passed(limit):
			return os.ErrDeadlineExceeded
		case !passed(arrival):
			n.wait(&n.topology, ctx.Done(), earliest(arrival, limit))
		case n.open(w) && n.accepts(dial):
			return nil
		default:
			n.wait(&n.topology, ctx.Done(), limit)
		}
	}
}

// Crash simulates the death of the process: listeners and connections are gone, and the streams' peers get
// resets, because the machine is still up. The host may listen and dial again immediately.
func (h *Host) Crash() {
	h.net.mu.Lock()
	defer h.net.mu.Unlock()
	for len(h.conns) > 0 {
		h.conns[0].abort()
	}
	h.closePorts()
}

// PowerOff simulates the death of the machine: like Crash, but data in transit is lost, and peers get no
// response until the host listens again. Then it responds with resets to old connections.
func (h *Host) PowerOff() {
	h.net.mu.Lock()
	defer h.net.mu.Unlock()
	h.net.rewireLocked(func() { h.down = true })
	for _, p := range h.net.pipes {
		if p.way.from == h.ip {
			p.dropInTransit()
		}
	}
	for len(h.conns) > 0 {
		h.conns[0].vanish()
	}
	h.closePorts()
}

func (h *Host) closePorts() {
	for _, l := range h.listeners {
		l.close()
	}
	for _, c := range h.packets {
		c.close()
	}
}

// powerOn starts a host. Peers of old connections get a reset when they send something.
func (h *Host) powerOn() {
	if !h.down {
		return
	}
	h.net.rewireLocked(func() { h.down = false })
	for _, p := range h.net.pipes {
		if p.way.to == h.ip && p.to.gone && (len(p.items) > 0 || len(p.unsent) > 0) {
			p.to.refuse()
		}
	}
}

// pick returns an unused port.
func (h *Host) pick() int {
	for {
		h.port++
		if h.port > 65535 {
			h.port = firstPort
		}
		if h.listeners[h.port] == nil && h.packets[h.port] == nil && !h.dialledFrom(h.port) {
			return h.port
		}
	}
}

func (h *Host) dialledFrom(port int) bool {
	for _, c := range h.conns {
		if c.local.Port == port {
			return true
		}
	}
	return false
}

func (h *Host) tcp(port int) *net.TCPAddr {
	return &net.TCPAddr{IP: h.addr.AsSlice(), Port: port}
}

// dropInTransit drops the packets on their way to this host over a blocked link.
func (h *Host) dropInTransit(now time.Time) {
	for _, c := range h.packets {
		c.dropInTransit(now)
	}
}

func hostPort(addr net.Addr) (netip.AddrPort, error) {
	if udp, ok := addr.(*net.UDPAddr); ok {
		p := udp.AddrPort()
		return netip.AddrPortFrom(p.Addr().Unmap(), p.Port()), nil
	}
	ip, port, err := net.SplitHostPort(addr.String())
	if err != nil {
		return netip.AddrPort{}, err
	}
	a, err := netip.ParseAddr(ip)
	if err != nil {
		return netip.AddrPort{}, err
	}
	p, err := strconv.ParseUint(port, 10, 16)
	return netip.AddrPortFrom(a, uint16(p)), err
}
