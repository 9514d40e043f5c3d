package mux

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"grapevine/internal/base/sleep"
)

const (
	// handshakeTimeout is the time limit of an accepted connection's handshake, including the wait for Accept. With
	// less than the other end allows, a busy node would discard handshakes that it has paid for.
	handshakeTimeout = dialTimeout
	dialTimeout      = 10 * time.Second
	// strangerLife is the maximum duration of a connection with an unauthenticated peer. A join takes at most
	// half of it.
	strangerLife = time.Minute
	// maxOfNode is the maximum number of connections from one node. A node needs a few dozen, and a faulty one
	// must not use up all file descriptors.
	maxOfNode = 512
)

// Handshaker authenticates the other side of a connection. Both methods return the connection to use from then
// on, and the peer's node id. They stop when ctx is done, and the caller closes conn.
type Handshaker interface {
	// Server negotiates one of the protocols on an accepted connection. node is "" for an unauthenticated peer
	// that is allowed to connect.
	Server(ctx context.Context, conn net.Conn, protocols []string) (shaken net.Conn, protocol, node string, err error)
	// Client requests a protocol. If node is not "", any other node is rejected.
	Client(ctx context.Context, conn net.Conn, protocol, node string) (shaken net.Conn, peer string, err error)
}

// Options configure a Mux. Listener, Dial and Handshaker are required.
type Options struct {
	Listener   net.Listener
	Dial       func(ctx context.Context, address string) (net.Conn, error)
	Packets    net.PacketConn // nil: none
	Handshaker Handshaker
	Logger     *slog.Logger // nil: none
	// Unlimited is a protocol that carries the traffic of clients, or "". The limit of connections from one node does not
	// apply to it, so that many clients can't prevent the node's other connections.
	Unlimited string
}

// Mux serves several protocols on one port.
type Mux struct {
	o        Options
	gate     *gate
	failures sleep.Warnings
	life     context.Context // done after Close
	end      context.CancelFunc
	workers  sync.WaitGroup // Serve and the handshakes
	keeps    atomic.Bool    // set by KeepUnlimited: Close leaves the connections of Options.Unlimited open
	dials    atomic.Uint64

	// mu guards the fields below.
	mu        sync.Mutex
	closed    bool
	listeners map[string]*listener
	conns     map[*conn]struct{}
	accepted  map[string]int  // number of accepted conns by node
	dropped   map[string]bool // nodes that were revoked
	rejected  rejections
}

// New returns a Mux, which closes the listener and the packet connection in Close. It accepts nothing before
// Serve.
func New(o Options) *Mux {
	o.Logger = cmp.Or(o.Logger, slog.New(slog.DiscardHandler))
	life, end := context.WithCancel(context.Background())
	m := &Mux{
		o: o, gate: newGate(o.Logger), life: life, end: end,
		listeners: map[string]*listener{}, conns: map[*conn]struct{}{}, accepted: map[string]int{}, dropped: map[string]bool{},
	}
	return m
}

// Addr returns the address on which the Mux listens.
func (m *Mux) Addr() net.Addr { return m.o.Listener.Addr() }

// Packets returns the packet connection of the port, or nil. Close closes it.
func (m *Mux) Packets() net.PacketConn { return m.o.Packets }

// Listener returns the listener of a protocol, and opens it if necessary. Handshakes for a protocol without an
// open listener are rejected. The caller must keep accepting: a connection that is not accepted within
// handshakeTimeout is closed.
func (m *Mux) Listener(protocol string) net.Listener {
	m.mu.Lock()
	defer m.mu.Unlock()
	if l := m.listeners[protocol]; l != nil {
		return l
	}
	l := &listener{mux: m, protocol: protocol, arrivals: make(chan *conn), done: make(chan struct{})}
	if m.closed {
		close(l.done)
		return l
	}
	m.listeners[protocol] = l
	return l
}

func (m *Mux) protocols() []string {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Sorted(maps.Keys(m.listeners))
}

// Drop closes all connections with a revoked node, and rejects new ones, because its last handshake may have
// finished before the revocation was known.
func (m *Mux) Drop(node string) {
	m.mu.Lock()
	m.dropped[node] = true
	m.mu.Unlock()
	for _, c := range m.connections(func(c *conn) bool { return c.node == node }) {
		c.cut()
	}
}

func (m *Mux) connections(that func(*conn) bool) (list []*conn) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for c := range m.conns {
		if that(c) {
			list = append(list, c)
		}
	}
	return list
}

// KeepUnlimited makes Close leave the connections of Options.Unlimited open.
func (m *Mux) KeepUnlimited() { m.keeps.Store(true) }

// Close closes all listeners and connections, and aborts handshakes. It returns when everything that the Mux
// started has ended.
func (m *Mux) Close() error {
	m.mu.Lock()
	m.closed = true
	m.mu.Unlock()
	// From here on no connections are added, so everything is closed below.
	m.end() // aborts the handshakes
	errs := []error{ignoreClosed(m.o.Listener.Close())}
	if m.o.Packets != nil {
		errs = append(errs, ignoreClosed(m.o.Packets.Close()))
	}
	for _, protocol := range m.protocols() {
		errs = append(errs, m.Listener(protocol).Close())
	}
	for _, c := range m.connections(func(c *conn) bool { return !c.unlimited || !m.keeps.Load() }) {
		c.cut()
	}
	m.workers.Wait()
	return errors.Join(errs...)
}

func ignoreClosed(err error) error {
	if errors.Is(err, net.ErrClosed) {
		return nil
	}
	return err
}

// track registers a connection after its handshake, so that Close and Drop find it.
func (m *Mux) track(c *conn) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	switch {
	case m.closed:
		return net.ErrClosed
	case m.dropped[c.node]:
		return fmt.Errorf("node %s was revoked", c.node)
	case c.counted && c.node != "" && m.accepted[c.node] >= maxOfNode:
		return fmt.Errorf("node %s already has %d open connections", c.node, maxOfNode)
	}
	m.conns[c] = struct{}{}
	if c.counted {
		m.accepted[c.node]++
	}
	return nil
}

func (m *Mux) forget(c *conn) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if _, tracked := m.conns[c]; !tracked {
		return
	}
	delete(m.conns, c)
	if c.counted {
		if m.accepted[c.node]--; m.accepted[c.node] == 0 {
			delete(m.accepted, c.node)
		}
	}
}

// Dials returns the number of attempts to connect so far.
func (m *Mux) Dials() uint64 { return m.dials.Load() }

// Dial opens a connection to any member of the cluster that speaks protocol at address.
func (m *Mux) Dial(ctx context.Context, protocol, address string) (net.Conn, error) {
	return m.DialNode(ctx, protocol, address, "")
}

// DialNode is Dial for a specific node; "" means any member.
func (m *Mux) DialNode(ctx context.Context, protocol, address, node string) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	defer context.AfterFunc(m.life, cancel)()
	m.dials.Add(1)
	raw, err := m.o.Dial(ctx, address)
	if err != nil {
		return nil, fmt.Errorf("%s at %s: %w", protocol, address, err)
	}
	shaken, peer, err := m.o.Handshaker.Client(ctx, raw, protocol, node)
	c := &conn{Conn: m.withProgress(shaken, protocol, peer), raw: raw, mux: m, node: peer, unlimited: protocol == m.o.Unlimited, left: func() {}}
	if err == nil {
		err = m.track(c)
	}
	if err != nil {
		raw.Close() // the connection has failed already
		return nil, fmt.Errorf("%s at %s: %w", protocol, address, err)
	}
	return c, nil
}
