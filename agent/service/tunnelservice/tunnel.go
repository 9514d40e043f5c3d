package tunnelservice

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"sync"
	"time"

	"grapevine/gateway/tunnel"
	"grapevine/kv"
)

const (
	// maxAsked is the maximum number of connections for HTTP/1.1 that an instance is asked for at a time. Further dials
	// wait for their turn. Dials for HTTP/2 don't, so that a burst of WebSockets doesn't delay other requests.
	maxAsked = 1024
	// maxDials is the maximum number of dials that wait for one instance.
	maxDials = 16 * maxAsked
)

// ErrNoDial means that no gateway waits for a connection with the given id.
var ErrNoDial = errors.New("no gateway waits for this connection: its id is wrong, was already used, or has expired")

// Lease is the lease of a tunnel's instance. Its methods must not block.
type Lease interface {
	// Dial asks the instance for a connection. cancel takes the request back if it has not been sent yet.
	Dial(id string, protocol tunnel.Protocol) (cancel func())
	// DialOnlyHTTP2 is Dial for a connection whose requests must all reach the service over HTTP/2.
	DialOnlyHTTP2(id string) (cancel func())
	// Lose ends the lease because its tunnel has failed.
	Lose(reason string)
}

// purpose is what a gateway needs a connection for.
type purpose struct {
	Protocol  tunnel.Protocol `json:"protocol"`
	OnlyHTTP2 bool            `json:"onlyHttp2,omitempty"` // all requests on the connection must reach the service over HTTP/2
}

// Tunnel is the tunnel of an instance that is announced at this node.
type Tunnel struct {
	hub      *Hub
	instance string
	lease    Lease
	life     context.Context // canceled by Close
	end      context.CancelFunc
	asked    chan struct{} // has an element for each dial that counts towards maxAsked

	// The hub's mu guards the fields below.
	record        record
	dials         map[string]chan *conn // by id; each channel has room for its connection
	conns         map[*conn]struct{}
	heartbeat     net.Conn // nil until the instance has opened it
	lastHeartbeat time.Time
	roundTrip     time.Duration // moving average
	published     time.Time     // when record.RoundTrip was last changed
}

// Open opens the tunnel of an instance that connects from the address from. It replaces the instance's earlier
// tunnels. The caller must call Close when the lease ends. Its errors come from kv.Own.
func (h *Hub) Open(instance kv.Key, from string, lease Lease) (*Tunnel, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	t := &Tunnel{hub: h, instance: nameOf(instance), lease: lease, dials: map[string]chan *conn{}, conns: map[*conn]struct{}{}}
	t.asked = make(chan struct{}, maxAsked)
	t.record = record{
		ID: rand.Text(), Generation: locate(h.o.Store.View(), t.instance).Generation + 1,
		ConnectedAt: time.Now().UTC().Truncate(time.Millisecond), From: from,
	}
	if err := t.publish(); err != nil {
		return nil, err
	}
	t.life, t.end = context.WithCancel(context.Background())
	h.tunnels[t.record.ID] = t
	h.heartbeats.Go(t.monitor)
	return t, nil
}

func (t *Tunnel) key() kv.Key { return kv.Key(prefix + t.instance + "/" + string(t.hub.o.Node)) }

// publish writes the tunnel's key. The caller holds the hub's mu.
func (t *Tunnel) publish() error {
	value, err := json.Marshal(t.record)
	if err != nil {
		return err
	}
	return t.hub.own.Put(t.key(), value)
}

// ownsKey reports whether the tunnel's key exists and no newer tunnel has taken it. The caller holds the hub's mu.
func (t *Tunnel) ownsKey() bool {
	var stored record
	entry, found := t.hub.o.Store.View().Get(t.key())
	return found && json.Unmarshal(entry.Value, &stored) == nil && stored.ID == t.record.ID
}

// Close ends the tunnel. Its connections stay open until the gateways have finished their requests.
func (t *Tunnel) Close() {
	t.hub.mu.Lock()
	defer t.hub.mu.Unlock()
	t.end()
	if t.ownsKey() {
		_ = t.hub.own.Withdraw(t.key()) // withdrawing can't fail
	}
	t.finishIfIdle()
}

// finishIfIdle ends the heartbeats of a closed tunnel without other connections, and then removes the tunnel. The
// caller holds the hub's mu.
func (t *Tunnel) finishIfIdle() {
	switch {
	case t.life.Err() == nil:
	case len(t.conns) == 0:
		delete(t.hub.tunnels, t.record.ID)
	case len(t.conns) == 1 && t.heartbeat != nil:
		go t.heartbeat.Close() // Close locks mu
	}
}

// abort closes all connections.
func (t *Tunnel) abort() {
	t.hub.mu.Lock()
	conns := slices.Collect(maps.Keys(t.conns))
	t.hub.mu.Unlock()
	var closing sync.WaitGroup
	for _, c := range conns {
		closing.Go(func() { c.Close() }) // TLS waits for up to 5 s if the peer does not read
	}
	closing.Wait()
}

// dial asks the instance for a connection, and waits for it.
func (t *Tunnel) dial(ctx context.Context, p purpose) (net.Conn, error) {
	id, arrived := rand.Text(), make(chan *conn, 1)
	if err := t.addDial(id, arrived); err != nil {
		return nil, err
	}
	defer t.removeDial(id, arrived)
	var turn chan struct{}
	if p.Protocol == tunnel.HTTP1 {
		turn = t.asked
	} else {
		defer t.ask(id, p)()
	}
	for {
		select {
		case turn <- struct{}{}:
			turn = nil
			defer func() { <-t.asked }()
			defer t.ask(id, p)()
		case c := <-arrived:
			return c, nil
		case <-t.life.Done():
			return nil, tunnel.ErrDisconnected
		case <-ctx.Done():
			return nil, fmt.Errorf("the instance has not opened a connection: %w", context.Cause(ctx))
		}
	}
}

func (t *Tunnel) ask(id string, p purpose) (cancel func()) {
	if p.OnlyHTTP2 {
		return t.lease.DialOnlyHTTP2(id)
	}
	return t.lease.Dial(id, p.Protocol)
}

func (t *Tunnel) addDial(id string, arrived chan *conn) error {
	t.hub.mu.Lock()
	defer t.hub.mu.Unlock()
	switch {
	case t.life.Err() != nil:
		return tunnel.ErrDisconnected
	case len(t.dials) >= maxDials:
		return fmt.Errorf("the instance has not yet opened the %d connections that were requested before", maxDials)
	}
	t.dials[id] = arrived
	return nil
}

// removeDial ends a dial, and closes its connection if that has arrived too late.
func (t *Tunnel) removeDial(id string, arrived chan *conn) {
	t.hub.mu.Lock()
	delete(t.dials, id)
	t.hub.mu.Unlock()
	if len(arrived) > 0 {
		(<-arrived).Close()
	}
}

// Accept passes a connection of the instance to the dial with this id, and returns when the connection is closed. It
// calls upgrade to get the connection. The error is ErrNoDial, or the error of upgrade.
func (t *Tunnel) Accept(id string, upgrade func() (net.Conn, error)) error {
	t.hub.mu.Lock()
	_, expected := t.dials[id]
	t.hub.mu.Unlock()
	if !expected {
		return ErrNoDial
	}
	upgraded, err := upgrade()
	if err != nil {
		return err
	}
	c := &conn{Conn: upgraded, tunnel: t, closed: make(chan struct{})}
	if !t.deliver(id, c) {
		c.Close()
	}
	<-c.closed
	return nil
}

func (t *Tunnel) deliver(id string, c *conn) bool {
	t.hub.mu.Lock()
	defer t.hub.mu.Unlock()
	arrived := t.dials[id]
	if arrived == nil || t.life.Err() != nil {
		return false
	}
	delete(t.dials, id)
	t.conns[c] = struct{}{}
	arrived <- c
	return true
}

// conn is a connection that an instance has opened.
type conn struct {
	net.Conn
	tunnel *Tunnel
	once   sync.Once
	closed chan struct{}
}

func (c *conn) CloseWrite() error { return closeWrite(c.Conn) }

// NetConn lets an upstream check whether data has arrived on an idle connection.
func (c *conn) NetConn() net.Conn { return c.Conn }

func (c *conn) Close() (err error) {
	c.once.Do(func() {
		err = c.Conn.Close()
		close(c.closed)
		c.tunnel.hub.mu.Lock()
		defer c.tunnel.hub.mu.Unlock()
		delete(c.tunnel.conns, c)
		c.tunnel.finishIfIdle()
	})
	return err
}
