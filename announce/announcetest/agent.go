// Package announcetest provides a fake agent for tests of services that announce themselves. It implements the API for
// announcements, but no gateway.
//
//	agent := announcetest.Start(t)
//	a, err := announce.Start(ctx, announce.Config{Agent: agent.Addr(), ...})
//	...
//	if err := a.Close(); err != nil { ... }
//	agent.Drains("warehouse") // 1
package announcetest

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
)

// Gateways is the number of gateways that an Agent reports.
const Gateways = 3

// Instance is an announced instance.
type Instance struct {
	Announcement
	Lease    string // id of the connection's lease
	Token    string // bearer token of the announcement
	Draining bool
	Beats    int       // heartbeats since it was announced
	Last     Heartbeat // the latest
}

// Agent accepts announcements. All of its methods are safe for concurrent use.
type Agent struct {
	mux  *http.ServeMux
	addr string

	// mu guards the fields below.
	mu         sync.Mutex
	changed    chan struct{} // closed and replaced when a field below changes
	leases     map[string]*lease
	made       int // number of leases and ids created
	drains     map[string]int
	refusal    *Problem
	stragglers []Straggler
	mute       bool
}

// New returns an Agent without a listener. Use it as an http.Handler.
func New() *Agent {
	a := &Agent{
		mux: http.NewServeMux(), changed: make(chan struct{}),
		leases: map[string]*lease{}, drains: map[string]int{},
	}
	a.mux.HandleFunc("POST /v1/announce", a.announce)
	a.mux.HandleFunc("PATCH /v1/announce/{lease}", a.patch)
	a.mux.HandleFunc("POST /v1/announce/{lease}/drain", a.drain)
	a.mux.HandleFunc("DELETE /v1/announce/{lease}", a.withdraw)
	return a
}

// Start starts a new Agent on its own unix socket. It stops at the end of the test.
func Start(t testing.TB) *Agent {
	t.Helper()
	dir, err := os.MkdirTemp("", "agent") // the path of a socket is at most 107 bytes, which t.TempDir's may exceed
	if err != nil {
		t.Fatal(err)
	}
	a := New()
	a.addr = "unix://" + filepath.Join(dir, "agent.sock")
	stop := a.Listen(t, filepath.Join(dir, "agent.sock"))
	t.Cleanup(func() {
		stop()
		os.RemoveAll(dir)
	})
	return a
}

// Listen listens on a socket. The returned function stops that and closes all connections, like a crash.
func (a *Agent) Listen(t testing.TB, socket string) (crash func()) {
	t.Helper()
	l, err := new(net.ListenConfig).Listen(t.Context(), "unix", socket)
	if err != nil {
		t.Fatal(err)
	}
	server := &http.Server{Handler: a}
	served := make(chan struct{})
	go func() {
		defer close(served)
		server.Serve(l)
	}()
	return func() {
		server.Close()
		<-served
	}
}

// Addr returns the agent's address for announce.Config, for example unix:///tmp/agent1/agent.sock.
func (a *Agent) Addr() string { return a.addr }

// ServeHTTP implements the part of the agent's API for announcements.
func (a *Agent) ServeHTTP(w http.ResponseWriter, r *http.Request) { a.mux.ServeHTTP(w, r) }

// Instances returns the announced instances by key, without placeholders.
func (a *Agent) Instances() []Instance {
	a.mu.Lock()
	defer a.mu.Unlock()
	var all []Instance
	for _, l := range a.leases {
		if !l.instance.Starting {
			all = append(all, l.instance)
		}
	}
	slices.SortFunc(all, func(x, y Instance) int { return cmp.Compare(x.Key(), y.Key()) })
	return all
}

// Starting reports whether a route has a placeholder.
func (a *Agent) Starting(routeID string) bool {
	return slices.ContainsFunc(a.of(routeID), func(l *lease) bool { return l.instance.Starting })
}

// Wait waits until the announced instances satisfy a condition.
func (a *Agent) Wait(ctx context.Context, wanted func([]Instance) bool) error {
	for {
		a.mu.Lock()
		changed := a.changed
		a.mu.Unlock()
		all := a.Instances()
		if wanted(all) {
			return nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return fmt.Errorf("%w: the announced instances are %+v", context.Cause(ctx), all)
		}
	}
}

// Drains returns how many instances of a route were drained.
func (a *Agent) Drains(routeID string) int {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.drains[routeID]
}

// Refuse rejects all further announcements with p. If p is nil, they are accepted again.
func (a *Agent) Refuse(p *Problem) {
	a.change(func() { a.refusal = p })
}

// Straggle sets the gateways that never confirm a drain.
func (a *Agent) Straggle(s ...Straggler) {
	a.change(func() { a.stragglers = s })
}

// Mute stops the keep-alive lines, or continues them if mute is false.
func (a *Agent) Mute(mute bool) {
	a.change(func() { a.mute = mute })
}

// Send sends an event to each instance of a route. After superseded, withdrawn and restarting, the connection is
// closed, as by a real agent.
func (a *Agent) Send(routeID, event, reason string) {
	for _, l := range a.of(routeID) {
		l.send(line{"event": event, "reason": reason})
	}
}

// Raw sends bytes to each instance of a route.
func (a *Agent) Raw(routeID, text string) {
	for _, l := range a.of(routeID) {
		l.out <- []byte(text)
	}
}

// Cut closes the connections of a route's instances, like a crash of the agent.
func (a *Agent) Cut(routeID string) {
	for _, l := range a.of(routeID) {
		l.cut()
	}
}

func (a *Agent) of(routeID string) []*lease {
	a.mu.Lock()
	defer a.mu.Unlock()
	var all []*lease
	for _, l := range a.leases {
		if l.instance.RouteID == routeID {
			all = append(all, l)
		}
	}
	return all
}

func (a *Agent) change(f func()) {
	a.mu.Lock()
	defer a.mu.Unlock()
	f()
	close(a.changed)
	a.changed = make(chan struct{})
}

type line map[string]any

func (e line) encode() []byte {
	data, err := json.Marshal(e)
	if err != nil {
		panic(err) // strings and numbers can always be encoded
	}
	return append(data, '\n')
}
