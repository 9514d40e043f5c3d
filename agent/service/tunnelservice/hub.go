package tunnelservice

import (
	"context"
	"log/slog"
	"maps"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"grapevine/gateway/tunnel"
	"grapevine/internal/base/sleep"
	"grapevine/kv"
)

// Options configure a Hub. All fields except OnlyHTTP2 are required.
type Options struct {
	Node  kv.OwnerID
	Store *kv.Store
	// DialNode returns a connection to the method Relay of another node's Hub.
	DialNode func(ctx context.Context, node string) (net.Conn, error)
	Logger   *slog.Logger
	// OnlyHTTP2 reports whether this node's gateway has http2: on for an instance.
	OnlyHTTP2 func(instance kv.Key) bool
}

// Hub holds the tunnels of this node, and dials through the tunnels of all nodes. It is safe for concurrent use.
type Hub struct {
	o          Options
	own        *kv.Own
	heartbeats sync.WaitGroup
	dials      atomic.Int64 // calls of Dial in progress
	lingers    atomic.Bool

	mu      sync.Mutex         // guards the fields below, and the fields of each Tunnel
	tunnels map[string]*Tunnel // by id; a closed tunnel stays until its connections have ended
	uses    map[string]use     // by instance

	handshakes map[kv.OwnerID]*handshakes
	links      map[kv.OwnerID][]*link // those that may get further streams
}

// use is a tunnel through which this node's gateway has dialed.
type use struct {
	location
	current context.Context // canceled when the tunnel no longer gets the instance's requests
	cancel  context.CancelFunc
}

// New returns a Hub. The caller must call Run, and Shutdown at the end.
func New(o Options) (*Hub, error) {
	own, err := o.Store.Own(o.Node)
	if err != nil {
		return nil, err
	}
	// After a crash, the store still has the keys of tunnels that ended with the process.
	stale := slices.DeleteFunc(own.Pending(), func(key kv.Key) bool { return !strings.HasPrefix(string(key), prefix) })
	h := &Hub{
		o: o, own: own, tunnels: map[string]*Tunnel{}, uses: map[string]use{},
		handshakes: map[kv.OwnerID]*handshakes{}, links: map[kv.OwnerID][]*link{},
	}
	return h, own.Withdraw(stale...)
}

// Dial implements tunnel.Dialer.
func (h *Hub) Dial(ctx context.Context, instance string, protocol tunnel.Protocol) (conn net.Conn, current context.Context, err error) {
	h.dials.Add(1)
	defer h.dials.Add(-1)
	u, found := h.use(instance)
	if !found {
		return nil, nil, tunnel.ErrDisconnected
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(u.current, cancel)()
	p := purpose{protocol, protocol == tunnel.HTTP2 && h.o.OnlyHTTP2 != nil && h.o.OnlyHTTP2(kv.Key(instancePrefix+instance))}
	if u.node == h.o.Node {
		conn, err = h.dialLocal(ctx, u.ID, p)
	} else {
		conn, err = h.dialRemote(ctx, u.location, p)
	}
	if err != nil && u.current.Err() != nil {
		err = tunnel.ErrDisconnected
	}
	return conn, u.current, err
}

// use returns the current tunnel of an instance, and cancels the use of an older one.
func (h *Hub) use(instance string) (_ use, found bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	now := locate(h.o.Store.View(), instance)
	if u, used := h.uses[instance]; used && (u.ID == now.ID || h.lingers.Load()) {
		return u, true
	} else if used {
		u.cancel()
		delete(h.uses, instance)
	}
	if now.node == "" {
		return use{}, false
	}
	u := use{location: now}
	u.current, u.cancel = context.WithCancel(context.Background())
	h.uses[instance] = u
	return u, true
}

func (h *Hub) dialLocal(ctx context.Context, id string, p purpose) (net.Conn, error) {
	h.mu.Lock()
	t := h.tunnels[id]
	h.mu.Unlock()
	if t == nil {
		return nil, tunnel.ErrDisconnected
	}
	return t.dial(ctx, p)
}

// checkEvery is the minimum time between two checks of all tunnels.
const checkEvery = 50 * time.Millisecond

// Run follows the tunnels of all nodes until ctx is done.
func (h *Hub) Run(ctx context.Context) error {
	for pending := true; ctx.Err() == nil; sleep.For(ctx, checkEvery) {
		changed := h.o.Store.OwnerChanged()
		h.mu.Lock()
		instances := slices.Collect(maps.Keys(h.uses))
		h.mu.Unlock()
		for _, instance := range instances {
			h.use(instance)
		}
		pending = pending && h.withdrawMoved()
		sleep.On(ctx, changed)
	}
	return nil
}

// withdrawMoved withdraws the instances that this node has kept over its restart, but that now have a tunnel at
// another node. Their old values would hide the new ones. It reports whether there were any keys from before the restart.
func (h *Hub) withdrawMoved() bool {
	h.mu.Lock() // so that no tunnel is opened between the check and the withdrawal
	defer h.mu.Unlock()
	pending := h.own.Pending()
	for _, key := range pending {
		if strings.HasPrefix(string(key), instancePrefix) && h.hasMoved(nameOf(key)) {
			_ = h.own.Withdraw(key) // withdrawing can't fail
		}
	}
	return len(pending) > 0
}

// hasMoved reports whether another node has the tunnel of an instance.
func (h *Hub) hasMoved(instance string) bool {
	l := locate(h.o.Store.View(), instance)
	return l.reachable && l.node != h.o.Node
}
