package routing_test

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"grapevine/gateway"
	"grapevine/gateway/gatewaytest"
	"grapevine/gateway/spec"
	"grapevine/internal/testing/testutil"
	"grapevine/kv"
)

// An operator's route overrides a static one, which is live again when the operator's key is deleted.
func TestPrecedence(t *testing.T) {
	f := gatewaytest.Start(t, gatewaytest.Static("r", "/r", gatewaytest.Backend(t, "static")))
	want := func(name string) {
		t.Helper()
		if got := f.Get("/r").Seen(t).Backend; got != name {
			t.Errorf("served by %s; want %s", got, name)
		}
	}
	want("static")
	f.Put("gateway/routes/r", gatewaytest.Route("/r", gatewaytest.Backend(t, "operator")))
	want("operator")
	if row := f.Row(t, "r", "static"); row.State != "shadowed" {
		t.Errorf("static row %+v; want shadowed", row)
	}
	f.Put("gateway/routes/r", `{"enabled":false,"path":"/r","backends":["http://127.0.0.1:1"]}`)
	f.Get("/r").WantProblem(t, 404, "no_route")
	f.Delete("gateway/routes/r")
	want("static")
}

func TestInvalidFilePreventsStart(t *testing.T) {
	store, err := kv.Open(kv.Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer store.Close()
	file := gatewaytest.Parse(t, "routes:\n  a: {path: /a, cluster: gone}\n  b: {path: /b, backends: ['http://h:1'], requireAuth: true}\n")
	err = gateway.New(gateway.Options{Source: store, Keeper: store, Static: file}).Load()
	var faults spec.Faults
	if !errors.As(err, &faults) || len(faults) != 2 {
		t.Fatalf("Load: %v; want two faults", err)
	}
	for i, key := range []string{"gateway/routes/a", "gateway/routes/b"} {
		if faults[i].Key != key || faults[i].File != "gateway.yaml" || faults[i].Line != i+2 {
			t.Errorf("fault %+v; want %s on line %d", faults[i], key, i+2)
		}
	}
}

func TestSetStatic(t *testing.T) {
	f := gatewaytest.Start(t, gatewaytest.Static("r", "/r", gatewaytest.Backend(t, "old")))
	if err := f.Gateway.SetStatic(gatewaytest.Parse(t, "routes: {r: {path: /r, cluster: gone}}")); err == nil {
		t.Error("an invalid file was accepted")
	}
	if got := f.Get("/r").Seen(t).Backend; got != "old" {
		t.Errorf("served by %s after a refused reload", got)
	}
	if err := f.Gateway.SetStatic(gatewaytest.Parse(t, gatewaytest.Static("r", "/r", gatewaytest.Backend(t, "new")))); err != nil {
		t.Error(err)
	}
	if got := f.Get("/r").Seen(t).Backend; got != "new" {
		t.Errorf("served by %s; want new", got)
	}
}

// If a key becomes invalid, its last good version stays live, even across a restart. Other keys are not
// affected. A valid value ends the quarantine (contour#2019).
func TestQuarantine(t *testing.T) {
	store, err := kv.Open(kv.Options{Path: t.TempDir() + "/kv.db"})
	if err != nil {
		t.Fatal(err)
	}
	defer store.Close()
	f := gatewaytest.StartOn(t, store, gatewaytest.Static("r", "/r", gatewaytest.Backend(t, "static")))
	f.Put("gateway/routes/r", gatewaytest.Route("/r", gatewaytest.Backend(t, "good")))
	f.Put("gateway/routes/r", `{"path":"/r","backends":["http://127.0.0.1:1"],"fromTheFuture":1}`)
	f.Put("gateway/routes/other", gatewaytest.Route("/other", gatewaytest.Backend(t, "other")))
	restarted := gatewaytest.StartOn(t, store, gatewaytest.Static("r", "/r", gatewaytest.Backend(t, "static")))
	for _, node := range []*gatewaytest.Fixture{f, restarted} {
		if got := node.Get("/r").Seen(t).Backend; got != "good" {
			t.Errorf("served by %s; want the last good version", got)
		}
		if got := node.Get("/other").Seen(t).Backend; got != "other" {
			t.Errorf("served by %s; want other", got)
		}
		if row := node.Row(t, "r", "operator"); row.State != "invalid" || !strings.Contains(row.Problem, "fromTheFuture") || row.ServingRev != "1.1" || row.Rev != "1.2" {
			t.Errorf("row %+v; want invalid, serving 1.1 of 1.2", row)
		}
		node.AwaitMetric(t, "grapevine_table_quarantined_keys{}", 1)
	}
	f.Put("gateway/routes/r", gatewaytest.Route("/r", gatewaytest.Backend(t, "healed")))
	if got := f.Get("/r").Seen(t).Backend; got != "healed" {
		t.Errorf("served by %s; want healed", got)
	}
	f.AwaitMetric(t, "grapevine_table_quarantined_keys{}", 0)
	for name := range store.LocalUnder("quarantine/") {
		t.Errorf("%s is still stored", name)
	}
}

// Without a good version, the route responds with 503, and no lower layer takes over. After a fault in access
// rules, no older version is used.
func TestQuarantineFailsClosed(t *testing.T) {
	f := gatewaytest.Start(t, gatewaytest.Static("r", "/r", gatewaytest.Backend(t, "static")))
	f.Put("gateway/routes/r", `{"path":"/r","fromTheFuture":1}`)
	f.Get("/r").WantProblem(t, 503, "route_quarantined")
	f.Put("gateway/routes/r", `not even json`)
	f.Get("/r").WantProblem(t, 503, "route_quarantined")
	f.Put("gateway/routes/r", gatewaytest.Route("/r", gatewaytest.Backend(t, "open")))
	f.Get("/r").Seen(t)
	f.Put("gateway/routes/r", `{"path":"/r","backends":["`+gatewaytest.Backend(t, "guarded")+`"],"requireAuth":true}`)
	f.Get("/r").WantProblem(t, 503, "route_quarantined")
	f.Put("gateway/routes/only", `{"path":"/only","backends":["http://127.0.0.1:1"],"fromTheFuture":1}`)
	f.Get("/only").WantProblem(t, 503, "route_quarantined")
	f.Put("gateway/routes/q", gatewaytest.Route("/q", gatewaytest.Backend(t, "open")))
	f.Put("gateway/routes/q", `{"path":"/q","backends":["http://127.0.0.1:1"],"requireAuth":true,"fromTheFuture":1}`)
	f.Get("/q").WantProblem(t, 503, "route_quarantined")
	f.Put("gateway/clusters/c", `{"destinations":{"a":"nonsense"}}`)
	f.Put("gateway/routes/c", `{"path":"/c","cluster":"c"}`)
	f.Get("/c").WantProblem(t, 503, "route_quarantined")
}

// If a static route's cluster is deleted, only that route is invalid.
func TestStaticRouteLosesItsCluster(t *testing.T) {
	store, err := kv.Open(kv.Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer store.Close()
	commit, _, err := store.View().Resolve(kv.Txn{Then: []kv.Op{kv.Put("gateway/clusters/c", []byte(`{"destinations":{"a":"`+gatewaytest.Backend(t, "c")+`"}}`))}})
	if err != nil {
		t.Fatal(err)
	}
	if err := store.Merge(commit); err != nil {
		t.Fatal(err)
	}
	f := gatewaytest.StartOn(t, store, "routes: {s: {path: /s, cluster: c}}")
	f.Get("/s").Seen(t)
	if err := f.Check(kv.Delete("gateway/clusters/c")); err == nil {
		t.Error("a cluster in use may be deleted")
	}
	f.Delete("gateway/clusters/c")
	f.Get("/s").WantProblem(t, 503, "route_quarantined")
	f.Put("gateway/routes/other", gatewaytest.Route("/other", gatewaytest.Backend(t, "other")))
	f.Get("/other").Seen(t)
}

// A write is validated before it is accepted, and refused only for faults that it causes.
func TestCheck(t *testing.T) {
	f := gatewaytest.Start(t, "")
	f.Put("gateway/routes/broken", `{"fromTheFuture":1}`)
	f.Put("gateway/clusters/c", `{"destinations":{"a":"http://127.0.0.1:1"}}`)
	f.Put("gateway/routes/c", `{"path":"/c","cluster":"c"}`)
	f.Put("gateway/routes/dangling", `{"path":"/d","cluster":"gone"}`)
	f.Put("gateway/clusters/only", `{"destinations":{"a":"http://127.0.0.1:1"}}`)
	f.Put("gateway/routes/older", `{"path":"/o","cluster":"only"}`)
	f.Put("gateway/routes/older", `{"path":"/o","cluster":"only","fromTheFuture":1}`)
	put := func(key, value string) kv.Op { return kv.Put(kv.Key(key), []byte(value)) }
	for _, tt := range []struct {
		name string
		ops  []kv.Op
		want string // key: problem; empty if accepted
	}{
		{"fine", []kv.Op{put("gateway/routes/a", gatewaytest.Route("/a", "http://h:1"))}, ""},
		{"unknown cluster", []kv.Op{put("gateway/routes/a", `{"path":"/a","cluster":"d"}`)}, `gateway/routes/a: cluster "d": no such cluster; existing: c, only`},
		{"with its cluster", []kv.Op{put("gateway/routes/a", `{"path":"/a","cluster":"d"}`), put("gateway/clusters/d", `{"destinations":{"a":"http://h:1"}}`)}, ""},
		{"cluster in use", []kv.Op{kv.Delete("gateway/clusters/c")}, `gateway/routes/c: cluster "c": no such cluster`},
		{"cluster of a last good version", []kv.Op{kv.Delete("gateway/clusters/only")}, "gateway/routes/older: would no longer be served"},
		{"both go", []kv.Op{kv.Delete("gateway/clusters/c"), kv.Delete("gateway/routes/c")}, ""},
		{"clash", []kv.Op{put("gateway/routes/c", gatewaytest.Route("/c", "http://h:1"))}, `gateway/clusters/c lists destinations too`},
		{"broken again", []kv.Op{put("gateway/routes/broken", `{"fromTheFuture":1}`)}, "fromTheFuture"},
		{"not built", []kv.Op{put("gateway/config/later", `{}`)}, `gateway/config/later`},
		{"unrelated cluster", []kv.Op{put("gateway/clusters/new", `{"destinations":{"a":"http://h:1"}}`)}, ""},
		{"free key", []kv.Op{put("app/x", "anything")}, ""},
	} {
		err := f.Check(tt.ops...)
		if tt.want == "" && err != nil || tt.want != "" && (err == nil || !strings.Contains(err.Error(), tt.want)) {
			t.Errorf("%s: %v; want %q", tt.name, err, tt.want)
		}
	}
}

// A configuration change closes only the connections to removed destinations.
func TestConnectionsAcrossSwaps(t *testing.T) {
	t.Parallel()
	f := gatewaytest.Start(t, "")
	var opened, closed atomic.Int32
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, "x") }))
	server.Config.ConnState = func(_ net.Conn, state http.ConnState) {
		switch state {
		case http.StateNew:
			opened.Add(1)
		case http.StateClosed:
			closed.Add(1)
		}
	}
	server.Start()
	t.Cleanup(server.Close)
	f.Put("gateway/routes/r", gatewaytest.Route("/r", server.URL))
	for range 5 {
		f.Get("/r")
		f.Put("gateway/routes/other", gatewaytest.Route("/other", gatewaytest.Backend(t, "b")))
		f.Put("gateway/routes/r", gatewaytest.Route("/r", server.URL))
	}
	if opened.Load() != 1 || closed.Load() != 0 {
		t.Errorf("%d connections opened, %d closed over 10 changes; want 1 and 0", opened.Load(), closed.Load())
	}
	f.AwaitMetric(t, `grapevine_upstream_attempts_total{cluster="r"}`, 5)
	f.Delete("gateway/routes/r")
	testutil.Eventually(t, "the connection of the removed destination is closed", func() bool { return closed.Load() == 1 })
	f.AwaitMetric(t, `grapevine_upstream_attempts_total{cluster="r"}`, -1)
	f.AwaitMetric(t, `grapevine_requests_total{class="2xx",route="r"}`, -1)
}

// A request in progress keeps using the table with which it began, even if its route is deleted.
func TestRequestOutlivesItsRoute(t *testing.T) {
	f := gatewaytest.Start(t, "")
	arrived, release := make(chan struct{}), make(chan struct{})
	f.Put("gateway/routes/r", gatewaytest.Route("/r", gatewaytest.Serve(t, func(w http.ResponseWriter, _ *http.Request) {
		close(arrived)
		<-release
		io.WriteString(w, "whole")
	})))
	answered := make(chan string, 1)
	go func() {
		response, err := http.Get("http://" + f.Address + "/r")
		if err != nil {
			answered <- err.Error()
			return
		}
		body, _ := io.ReadAll(response.Body)
		response.Body.Close()
		answered <- string(body)
	}()
	testutil.Receive(t, "the event", arrived)
	f.Delete("gateway/routes/r")
	f.Get("/r").WantProblem(t, 404, "no_route")
	close(release)
	if got := <-answered; got != "whole" {
		t.Errorf("got %q", got)
	}
	http.DefaultTransport.(*http.Transport).CloseIdleConnections()
}

func TestProbes(t *testing.T) {
	f := gatewaytest.Start(t, "")
	for _, path := range []string{"/health", "/ready", "/alive", "/health/ready", "/health/live", "/health/startup", "/HEALTH", "/Alive/", "/ready?x", "/%68ealth", "//health", "/x/../ready"} {
		if got := f.Get(path); got.StatusCode != 200 {
			t.Errorf("%s: %d %s", path, got.StatusCode, got.Body)
		}
	}
	f.Get("/healthy").WantProblem(t, 404, "no_route")
	f.Ask("POST", "/health", "Content-Length: 0").WantProblem(t, 405, "method_not_allowed")
	f.Put("gateway/config/ready", `{"require":["c"],"paths":{"live":["/livez"],"startup":[]}}`)
	f.Get("/alive").WantProblem(t, 404, "no_route")
	f.Get("/health/startup").WantProblem(t, 404, "no_route")
	f.Get("/ready").WantProblem(t, 503, "not_ready")
	f.Put("gateway/routes/c", gatewaytest.Route("/c", gatewaytest.Backend(t, "b")))
	if got := f.Get("/ready"); got.StatusCode != 200 {
		t.Errorf("/ready with its cluster: %d %s", got.StatusCode, got.Body)
	}
	f.Gateway.Drain()
	f.Get("/ready").WantProblem(t, 503, "not_ready")
	if got := f.Get("/livez"); got.StatusCode != 200 {
		t.Errorf("a draining node fails its liveness probe: %d", got.StatusCode)
	}
}

func TestNotReadyBeforeLoad(t *testing.T) {
	store, _ := kv.Open(kv.Options{})
	defer store.Close()
	g := gateway.New(gateway.Options{Source: store, Keeper: store})
	if ok, reason := g.Ready(); ok || reason == "" {
		t.Errorf("Ready() = %v, %q before Load", ok, reason)
	}
	recorder := httptest.NewRecorder()
	g.ServeHTTP(recorder, httptest.NewRequest("GET", "/ready", nil))
	if recorder.Code != 503 {
		t.Errorf("/ready before Load: %d", recorder.Code)
	}
}

// The hash depends only on what is served, not on the order of changes.
func TestHash(t *testing.T) {
	one, two := gatewaytest.Start(t, ""), gatewaytest.Start(t, "")
	one.Put("gateway/routes/a", gatewaytest.Route("/a", "http://h:1"))
	one.Put("gateway/routes/b", gatewaytest.Route("/b", "http://h:1"))
	two.Put("gateway/routes/b", gatewaytest.Route("/b", "http://h:2"))
	two.Put("gateway/routes/b", gatewaytest.Route("/b", "http://h:1"))
	if one.Gateway.Table().Hash() == two.Gateway.Table().Hash() {
		t.Error("different tables have the same hash")
	}
	two.Put("gateway/routes/a", gatewaytest.Route("/a", "http://h:1"))
	if a, b := one.Gateway.Table().Hash(), two.Gateway.Table().Hash(); a != b {
		t.Errorf("equal tables have hashes %s and %s", a, b)
	}
}

func TestWaitEndsWithItsContext(t *testing.T) {
	f := gatewaytest.Start(t, "")
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if err := f.Gateway.Wait(ctx, kv.Rev{Epoch: 1, Rev: 99}); !errors.Is(err, context.Canceled) {
		t.Errorf("Wait = %v", err)
	}
}

// Changes in quick succession cause only one new table.
func TestCoalescing(t *testing.T) {
	f := gatewaytest.Start(t, "")
	before := f.MetricValue(t, "grapevine_table_swaps_total{}")
	var last kv.Rev
	for range 200 {
		commit, result, err := f.Store.View().Resolve(kv.Txn{Then: []kv.Op{kv.Put("gateway/routes/r", []byte(gatewaytest.Route("/r", "http://h:1")))}})
		if err != nil {
			t.Fatal(err)
		}
		if err := f.Store.Merge(commit); err != nil {
			t.Fatal(err)
		}
		last = result.Rev
	}
	if err := f.Gateway.Wait(t.Context(), last); err != nil {
		t.Fatal(err)
	}
	if swaps := f.MetricValue(t, "grapevine_table_swaps_total{}") - before; swaps < 1 || swaps > 100 {
		t.Errorf("%v swaps for 200 changes", swaps)
	}
}

// If a route has its own backends, a cluster with the same id as the route does not affect them, even if another
// route uses that cluster.
func TestRouteAndClusterWithTheSameID(t *testing.T) {
	f := gatewaytest.Start(t, "clusters: {r: {destinations: {a: '"+gatewaytest.Backend(t, "named")+"'}}}")
	f.Put("gateway/routes/q", `{"path":"/q","cluster":"r"}`)
	f.Put("gateway/routes/r", gatewaytest.Route("/r", gatewaytest.Backend(t, "own")))
	f.Put("gateway/routes/z", `{"path":"/z","cluster":"r"}`)
	for path, want := range map[string]string{"/q": "named", "/r": "own", "/z": "named"} {
		if got := f.Get(path).Seen(t).Backend; got != want {
			t.Errorf("%s went to %s; want %s", path, got, want)
		}
	}
}

// A new file is refused if it has faults, or if it removes a cluster that an operator's route needs.
func TestReloadKeepsOperatorsClusters(t *testing.T) {
	with := "clusters: {c: {destinations: {a: '" + gatewaytest.Backend(t, "c") + "'}}}"
	f := gatewaytest.Start(t, with)
	f.Put("gateway/routes/r", `{"path":"/r","cluster":"c"}`)
	if err := f.Gateway.SetStatic(gatewaytest.Parse(t, "clusters: {other: {destinations: {}}}")); err == nil || !strings.Contains(err.Error(), "gateway/routes/r") {
		t.Errorf("SetStatic: %v; want the route that would lose its cluster", err)
	}
	f.Get("/r").Seen(t)
	if err := f.Gateway.SetStatic(gatewaytest.Parse(t, with)); err != nil {
		t.Error(err)
	}
}

// A disabled route has no effect, even if it is invalid.
func TestDisabledRouteBlocksNothing(t *testing.T) {
	f := gatewaytest.Start(t, "")
	f.Put("gateway/routes/all", gatewaytest.Route("/{**rest}", gatewaytest.Backend(t, "all")))
	f.Put("gateway/routes/off", `{"path":"/api/{**rest}","enabled":false,"fromTheFuture":1}`)
	f.Get("/api/x").Seen(t)
}

// failingKeeper is a Keeper whose writes fail while broken is set.
type failingKeeper struct {
	gateway.Keeper
	broken atomic.Bool
}

func (k *failingKeeper) SetLocal(name string, value []byte) error {
	if k.broken.Load() {
		return errors.New("disk is full")
	}
	return k.Keeper.SetLocal(name, value)
}

// If a last good version could not be saved, it is saved with the next table.
func TestSavingLastGoodVersionIsRetried(t *testing.T) {
	store, err := kv.Open(kv.Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer store.Close()
	keeper := &failingKeeper{Keeper: store}
	f := &gatewaytest.Fixture{T: t, Store: store, Gateway: gateway.New(gateway.Options{Source: store, Keeper: keeper})}
	if err := f.Gateway.Load(); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- f.Gateway.Run(ctx) }()
	t.Cleanup(func() { cancel(); <-done; f.Gateway.Close() })
	f.Put("gateway/routes/r", gatewaytest.Route("/r", "http://h:1"))
	keeper.broken.Store(true)
	f.Put("gateway/routes/r", `{"path":"/r","fromTheFuture":1}`)
	keeper.broken.Store(false)
	f.Put("app/any", "change")
	testutil.Eventually(t, "the last good version is on disk", func() bool {
		_, kept := store.Local("quarantine/gateway/routes/r")
		return kept
	})
}
