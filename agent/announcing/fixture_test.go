package announcing_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/agent/announcing"
	"grapevine/gateway"
	"grapevine/internal/base/sleep"
	"grapevine/kv"
)

const self = kv.OwnerID("self")

// node is a node with leases. Only its gateways are simulated.
type node struct {
	*announcing.Leases
	t          *testing.T
	store      *kv.Store
	own        *kv.Own
	gateways   *gateways
	crashes    []announcing.Crash
	starvation sleep.Starvation
}

// bubble runs f with a node, in fake time.
func bubble(t *testing.T, f func(t *testing.T, n *node)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t, 0)
		f(t, n)
	})
}

func newNode(t *testing.T, most int) *node {
	store, err := kv.Open(kv.Options{})
	if err != nil {
		t.Fatal(err)
	}
	own, err := store.Own(self)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := own.Begin(0); err != nil {
		t.Fatal(err)
	}
	n := &node{t: t, store: store, own: own, gateways: newGateways("a", "b", "c")}
	n.Leases = announcing.New(announcing.Options{
		Node: self, Region: "eu", Own: own, Store: store, Gateway: effective{}, Gateways: n.gateways, Logger: quiet(), Most: most,
		OnCrash: func(c announcing.Crash) { n.crashes = append(n.crashes, c) }, Starvation: &n.starvation,
	})
	var tasks sync.WaitGroup
	leases := n.Leases // a test may replace n.Leases
	tasks.Go(func() { _ = leases.Run() })
	t.Cleanup(func() {
		leases.Close()
		tasks.Wait()
		store.Close()
	})
	return n
}

// effective is a gateway that serves everything immediately.
type effective struct{}

func (effective) WaitOwned(context.Context, kv.OwnerID, kv.OwnerMark) error { return nil }

func (effective) Conflicts() (unused, displacing map[kv.Key]string, changed <-chan struct{}) {
	return nil, nil, nil
}

func (effective) Effective(route string) (json.RawMessage, []string) {
	return json.RawMessage(fmt.Sprintf(`{"id":%q}`, route)), []string{"a notice"}
}

// gateways simulates the gateways of the live nodes. Each confirms only after a call to confirm.
type gateways struct {
	mu      sync.Mutex // guards the fields below
	living  []announcing.Node
	changed chan struct{}
	done    map[string]chan struct{} // closed when the gateway confirms
	// busyUntil is when the instance answers its last write.
	busyUntil time.Time
}

func newGateways(names ...string) *gateways {
	g := &gateways{changed: make(chan struct{}), done: map[string]chan struct{}{}}
	g.live(names...)
	return g
}

// live sets which nodes are live.
func (g *gateways) live(names ...string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.living = nil
	for _, name := range names {
		g.living = append(g.living, announcing.Node{ID: name, Name: "name-" + name})
		if g.done[name] == nil {
			g.done[name] = make(chan struct{})
		}
	}
	close(g.changed)
	g.changed = make(chan struct{})
}

// confirm makes gateways confirm everything from now on.
func (g *gateways) confirm(names ...string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, name := range names {
		close(g.done[name])
	}
}

func (g *gateways) Gateways() ([]announcing.Node, <-chan struct{}) {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.living, g.changed
}

func (g *gateways) wait(ctx context.Context, node string) error {
	g.mu.Lock()
	done := g.done[node]
	g.mu.Unlock()
	select {
	case <-done:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (g *gateways) Applied(ctx context.Context, node string, _ kv.OwnerMark) error {
	return g.wait(ctx, node)
}

func (*gateways) AbsentGateways() ([]announcing.Node, bool) { return nil, false }

func (g *gateways) Drained(ctx context.Context, node string, _ kv.Key, _ kv.OwnerMark) error {
	if time.Until(g.busyUntil) > 500*time.Millisecond {
		time.Sleep(500 * time.Millisecond)
		return gateway.ErrBusy
	}
	time.Sleep(time.Until(g.busyUntil))
	return g.wait(ctx, node)
}

// parse returns an announcement for route shop.
func (n *node) parse(instance, more string) announcing.Announcement {
	n.t.Helper()
	a, err := announcing.Parse(fmt.Appendf(nil, `{"routeId":"shop","instanceId":%q,"path":"/shop/{**rest}","address":"http://10.0.0.5:80"%s}`, instance, more))
	if err != nil {
		n.t.Fatal(err)
	}
	return a
}

func (n *node) announce(instance, more string) *announcing.Lease {
	n.t.Helper()
	lease, _, err := n.Announce(n.t.Context(), n.parse(instance, more), "")
	if err != nil {
		n.t.Fatal(err)
	}
	return lease
}

// stored returns the value of an instance in the store and whether it is draining, or "" if it does not exist.
func (n *node) stored(instance string) (value string, draining bool) {
	entry, there := n.store.View().Get(kv.Key("gateway/instances/shop/" + instance))
	if !there {
		return "", false
	}
	return string(entry.Value), entry.Own.Draining
}

// status returns the status in the stored value, or "gone".
func (n *node) status(instance string) string {
	value, _ := n.stored(instance)
	var v struct{ Status string }
	if value == "" || json.Unmarshal([]byte(value), &v) != nil {
		return "gone"
	}
	return v.Status
}

// events returns the events until none arrives for a second.
func events(t *testing.T, lease *announcing.Lease) (all []announcing.Event) {
	t.Helper()
	for {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		e, err := lease.Next(ctx)
		cancel()
		switch {
		case errors.Is(err, context.DeadlineExceeded):
			return all
		case err != nil:
			t.Fatal(err)
		}
		all = append(all, e)
	}
}

func quiet() *slog.Logger { return slog.New(slog.DiscardHandler) }
