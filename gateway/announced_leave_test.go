package gateway_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"grapevine/gateway"
	"grapevine/gateway/exchange"
	"grapevine/internal/testing/testutil"
	"grapevine/kv"
)

func (a *announcer) drained(ctx context.Context, name string) error {
	return a.gateway.Drained(ctx, instanceKey(name), ownNode, a.own.Mark())
}

// slowBackend is a backend that holds requests for /r/wait until the test releases them. open is the number of
// its connections.
type slowBackend struct {
	url           string
	entered, free chan struct{}
	open          atomic.Int32
}

func newSlowBackend(t *testing.T, name string) *slowBackend {
	s := &slowBackend{entered: make(chan struct{}, 1), free: make(chan struct{})}
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/r/wait" {
			s.entered <- struct{}{}
			<-s.free
		}
		json.NewEncoder(w).Encode(seen{Backend: name})
	}))
	server.Config.ConnState = func(_ net.Conn, state http.ConnState) {
		switch state {
		case http.StateNew:
			s.open.Add(1)
		case http.StateClosed, http.StateHijacked:
			s.open.Add(-1)
		}
	}
	server.Start()
	t.Cleanup(func() {
		server.CloseClientConnections()
		server.Close()
	})
	s.url = server.URL
	return s
}

// An instance is drained when no requests can reach it any more.
func TestDrained(t *testing.T) {
	a := announceTo(t, start(t, ""))
	s := newSlowBackend(t, "slow")
	a.announce("r/slow", "/r/{**rest}", s.url)
	a.wantServed("/r/x", 1, "slow")
	if err := a.drained(t.Context(), "r/slow"); err == nil || !strings.Contains(err.Error(), "is not draining") {
		t.Errorf("drained: %v", err)
	}
	var waiting sync.WaitGroup
	waiting.Go(func() {
		if got := a.get("/r/wait"); got.StatusCode != 200 {
			t.Errorf("the active request got %d %s", got.StatusCode, got.body)
		}
	})
	<-s.entered
	a.drain("r/slow")
	a.wantServed("/r/x", 2, "slow") // no other instance exists, and this is better than 503
	a.announce("r/b", "/r/{**rest}", backend(t, "b"))
	a.wantServed("/r/x", 4, "b")
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Millisecond)
	defer cancel()
	if err := a.drained(ctx, "r/slow"); !errors.Is(err, context.DeadlineExceeded) || !strings.Contains(err.Error(), "1 requests") {
		t.Errorf("drained: %v; want an error about an active request", err)
	}
	close(s.free)
	waiting.Wait()
	if err := a.drained(t.Context(), "r/slow"); err != nil {
		t.Error(err)
	}
	for deadline := time.After(patience); s.open.Load() > 0; {
		select {
		case <-deadline:
			t.Fatalf("%d connections are open", s.open.Load())
		case <-time.After(time.Millisecond):
		}
	}
	a.withdraw("r/b")
	a.get("/r/x").wantProblem(t, 503, "no_destination") // after Drained, the instance's process may have ended
	a.announce("r/slow", "/r/{**rest}", s.url)
	a.wantServed("/r/x", 1, "slow")
	a.withdraw("r/slow")
	for _, gone := range []string{"r/slow", "r/never"} {
		if err := a.drained(t.Context(), gone); err != nil {
			t.Errorf("%s: %v; want nil for a removed instance", gone, err)
		}
	}
	future := a.own.Mark()
	future.Seq++
	ctx, cancel = context.WithTimeout(t.Context(), time.Millisecond)
	defer cancel()
	if err := a.gateway.Drained(ctx, instanceKey("r/slow"), ownNode, future); err == nil || !strings.Contains(err.Error(), "are not live yet") {
		t.Errorf("drained: %v; want an error that the revision is not live", err)
	}
}

// A request that began with an older table doesn't reach an instance that has drained since. It goes to another
// one.
func TestLateRequestAvoidsDrainedInstance(t *testing.T) {
	parked, release := make(chan struct{}), make(chan struct{})
	park := func(next exchange.Handler) exchange.Handler {
		return exchange.HandlerFunc(func(x *exchange.Exchange) {
			if string(x.Request.Target) == "/r/late" {
				parked <- struct{}{}
				<-release
			}
			next.Serve(x)
		})
	}
	a := announceTo(t, start(t, "", func(g *gateway.Gateway) { g.Use(park) }))
	a.announce("r/a", "/r/{**rest}", backend(t, "a"))
	var waiting sync.WaitGroup
	waiting.Go(func() {
		if got := a.get("/r/late"); got.StatusCode != 200 || !strings.Contains(got.body, `"Backend":"b"`) {
			t.Errorf("got %d %s; want b's answer", got.StatusCode, got.body)
		}
	})
	<-parked
	a.announce("r/b", "/r/{**rest}", backend(t, "b"))
	a.drain("r/a")
	if err := a.drained(t.Context(), "r/a"); err != nil {
		t.Error(err)
	}
	close(release)
	waiting.Wait()
}

// Draining an instance doesn't close the connections of another destination with the same address.
func TestDrainKeepsOtherConnections(t *testing.T) {
	a := announceTo(t, start(t, ""))
	s := newSlowBackend(t, "slow")
	a.put("gateway/routes/o", route("/o", s.url))
	a.announce("r/slow", "/r/{**rest}", s.url)
	a.wantServed("/o", 1, "slow")
	a.drain("r/slow")
	if err := a.drained(t.Context(), "r/slow"); err != nil {
		t.Error(err)
	}
	a.wantServed("/o", 1, "slow")
	if n := s.open.Load(); n != 1 {
		t.Errorf("%d connections; want the existing one", n)
	}
}

// A route without instances responds with 503 for a while (the linger time), then with 404.
func TestLingerEnds(t *testing.T) {
	t.Parallel()
	a := announceTo(t, start(t, ""))
	a.put("gateway/config/announce", `{"linger":"300ms"}`)
	a.announce("r/1", "/r", backend(t, "a"))
	a.withdraw("r/1")
	a.get("/r").wantProblem(t, 503, "no_destination")
	for deadline := time.After(patience); a.get("/r").StatusCode != 404; {
		select {
		case <-deadline:
			t.Fatal("the route is never removed")
		case <-time.After(5 * time.Millisecond):
		}
	}
	if _, found := a.gateway.Table().Cluster("r"); found {
		t.Error("its cluster still exists")
	}
}

// The metric series of removed instances are deleted, however many there were (traefik#9836).
func TestSeriesOfInstances(t *testing.T) {
	testutil.NeedsLoopbackNetwork(t)
	t.Parallel()
	a := announceTo(t, start(t, ""))
	a.put("gateway/config/announce", `{"linger":"1ms"}`)
	before := a.gathered(t)
	for i := range 5000 {
		value := values(fmt.Sprintf("/many%d/{**rest}", i%500), fmt.Sprintf("http://127.1.%d.%d:1", i/250, i%250+1)) // nothing listens at these addresses
		if err := a.own.Put(instanceKey(fmt.Sprintf("many%d/%d", i%500, i)), []byte(value)); err != nil {
			t.Fatal(err)
		}
	}
	a.settle()
	a.awaitMetric(t, `grapevine_announced_instances{state="serving"}`, 5000)
	a.get("/many0/x").wantProblem(t, 503, "no_healthy_destination")
	if err := a.own.WithdrawAll(); err != nil {
		t.Fatal(err)
	}
	for deadline := time.After(patience); a.get("/many0/x").StatusCode != 404; {
		select {
		case <-deadline:
			t.Fatal("the route is never removed")
		case <-time.After(5 * time.Millisecond):
		}
	}
	const stray = 40 // metric series of requests without a route
	if after := a.gathered(t); after > before+stray {
		t.Errorf("%d series; %d before", after, before)
	}
}

// gathered returns the number of metric series.
func (f *fixture) gathered(t *testing.T) (n int) {
	t.Helper()
	registry := prometheus.NewPedanticRegistry()
	registry.MustRegister(f.gateway.Collector())
	families, err := registry.Gather()
	if err != nil {
		t.Fatal(err)
	}
	for _, family := range families {
		n += len(family.GetMetric())
	}
	return n
}

// Answers uses the health checks of an orphaned instance's cluster. Without health checks, it opens a
// connection.
func TestOrphanProbe(t *testing.T) {
	a := announceTo(t, start(t, ""))
	entry := func(name, address string) kv.Entry {
		return kv.Entry{Key: instanceKey(name), Value: []byte(values("/r", address)), Own: &kv.Ownership{Owner: "node2"}}
	}
	if !a.gateway.Answers(entry("r/1", backend(t, "a"))) || a.gateway.Answers(entry("r/1", testutil.RefusingURL())) {
		t.Error("without health checks, the result must depend on opening a connection")
	}
	if a.gateway.Answers(kv.Entry{Key: instanceKey("r/1"), Value: []byte("x"), Own: &kv.Ownership{}}) {
		t.Error("an invalid instance counts as reachable")
	}
	if !a.gateway.Answers(kv.Entry{Key: "gateway/nodes/x", Own: &kv.Ownership{}}) {
		t.Error("a key of another kind counts as unreachable")
	}
}
