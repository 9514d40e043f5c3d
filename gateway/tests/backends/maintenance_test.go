package backends_test

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/coder/websocket"

	"grapevine/gateway/gatewaytest"
	"grapevine/gateway/spec"
	"grapevine/kv"
)

// startMaintained starts a gateway with a route to its own backends, a route to a named cluster, and two routes
// that respond without a backend.
func startMaintained(t *testing.T) *gatewaytest.Fixture {
	f := gatewaytest.Start(t, "")
	f.Put("gateway/routes/booking", gatewaytest.Route("/booking/{**r}", gatewaytest.Backend(t, "booking")))
	f.Put("gateway/clusters/shop-pool", `{"destinations":{"a":"`+gatewaytest.Backend(t, "shop")+`"}}`)
	f.Put("gateway/routes/shop", `{"path":"/shop/{**r}","cluster":"shop-pool"}`)
	f.Put("gateway/routes/hello", `{"path":"/hello","respond":{"status":200,"body":"hello"}}`)
	f.Put("gateway/routes/old", `{"path":"/old","redirect":{"to":"/hello"}}`)
	return f
}

func TestMaintenanceOfOneCluster(t *testing.T) {
	t.Parallel()
	f := startMaintained(t)
	for _, on := range []string{
		"on", "true", "enabled:true,reason:deploy", "enabled=true,reason=deploy", `{"enabled":true}`, `{"Enabled":true,"Reason":"deploy"}`,
	} {
		f.Maintain("booking", on)
		a := f.WantStatus("/booking/1", 503)
		a.WantProblem(t, 503, "maintenance")
		if got := a.Header.Get("Retry-After"); got != "30" {
			t.Errorf("%s: Retry-After %q", on, got)
		}
		if told := strings.Contains(a.Body, "deploy"); told != strings.Contains(on, "deploy") {
			t.Errorf("%s: answers %s", on, a.Body)
		}
		for _, other := range []string{"/shop/1", "/hello", "/alive", "/ready"} {
			f.WantStatus(other, 200)
		}
		for _, off := range []string{"off", "false", "enabled:false", `{"enabled":false}`} {
			f.Maintain("booking", off)
			f.WantStatus("/booking/1", 200)
			f.Maintain("booking", on)
			f.WantStatus("/booking/1", 503)
		}
		f.Delete("gateway/maintenance/booking")
		f.WantStatus("/booking/1", 200)
	}
	f.Maintain("shop-pool", "on")
	f.WantStatus("/shop/1", 503)
	f.WantStatus("/booking/1", 200)
	f.Maintain("shop", "on")
	f.Delete("gateway/maintenance/shop-pool")
	f.WantStatus("/shop/1", 503) // no cluster has that id
}

func TestMaintenanceOfTheGateway(t *testing.T) {
	f := startMaintained(t)
	f.Maintain("", "enabled:true,reason:moving house.,retryAfter:90s")
	for _, target := range []string{"/booking/1", "/shop/1", "/hello", "/old"} {
		a := f.WantStatus(target, 503)
		a.WantProblem(t, 503, "maintenance")
		if got := a.Header.Get("Retry-After"); got != "90" || !strings.Contains(a.Body, "under maintenance: moving house.\"") {
			t.Errorf("%s: Retry-After %q, %s", target, got, a.Body)
		}
	}
	for _, probe := range []string{"/alive", "/health", "/health/live", "/ready", "/health/ready", "/health/startup"} {
		f.WantStatus(probe, 200)
	}
	f.WantStatus("/nowhere", 404)
	f.Maintain("", "off")
	f.WantStatus("/old", 308)
	f.WantStatus("/booking/1", 200)
}

func TestMaintenanceLetsClientsThrough(t *testing.T) {
	f := startMaintained(t)
	f.Put("gateway/config/headers", `{"trustedProxies":["loopback"]}`)
	f.Maintain("", "enabled:true,allow:[10.0.0.0/8,2001:db8::/32]")
	for client, status := range map[string]int{
		"10.1.2.3": 200, "2001:db8::1": 200, "11.1.2.3": 503, "2001:db9::1": 503, "::ffff:10.1.2.3": 200,
	} {
		if a := f.Get("/booking/1", "Host: h", "X-Forwarded-For: "+client); a.StatusCode != status {
			t.Errorf("%s: %d", client, a.StatusCode)
		}
	}
	// Without a trusted proxy, the address of the connection is used.
	f.WantStatus("/booking/1", 503)
	f.Maintain("", "enabled:true,allow:127.0.0.1")
	f.WantStatus("/booking/1", 200)
	// If two maintenances apply, both must allow the client.
	f.Maintain("booking", "on")
	f.WantStatus("/booking/1", 503)
	f.WantStatus("/shop/1", 200)
}

// If a route sets response fields, its maintenance response has them too.
func TestMaintenanceKeepsTheRoutesFields(t *testing.T) {
	f := gatewaytest.Start(t, "")
	f.Put("gateway/routes/r", `{"path":"/r","backends":["`+gatewaytest.Backend(t, "r")+`"],"transforms":{"response":{"set":{"X-Frame-Options":"DENY"}}}}`)
	f.Maintain("r", "on")
	if got := f.WantStatus("/r", 503); got.Header.Get("X-Frame-Options") != "DENY" || got.Header.Get("Retry-After") != "30" {
		t.Errorf("got %v", got.Header)
	}
}

func TestMaintenanceBody(t *testing.T) {
	f := startMaintained(t)
	for body, media := range map[string]string{
		"<h1>Back soon</h1>":     "text/html; charset=utf-8",
		`{"back":"soon"}`:        "application/json",
		"Back soon, {promised}!": "text/plain; charset=utf-8",
	} {
		f.Maintain("booking", `{"enabled":true,"body":`+strconv.Quote(body)+`}`)
		a := f.WantStatus("/booking/1", 503)
		if a.Body != body || a.Header.Get("Content-Type") != media || a.Header.Get("Retry-After") != "30" {
			t.Errorf("got %v %q", a.Header, a.Body)
		}
	}
}

// If the new value is invalid, the previous one stays in effect. If there was none, requests are served.
func TestMaintenanceWithAFault(t *testing.T) {
	f := startMaintained(t)
	f.Put("gateway/maintenance/booking", `{"enabled":true,"fromTheFuture":1}`)
	f.WantStatus("/booking/1", 200)
	f.Maintain("booking", "on")
	f.Put("gateway/maintenance/booking", `{"enabled":false,"fromTheFuture":1}`)
	f.WantStatus("/booking/1", 503)
	if faults := f.Gateway.Table().Faults(); len(faults) != 1 || faults[0].Key != "gateway/maintenance/booking" {
		t.Errorf("%v", faults)
	}
	f.Maintain("booking", "off")
	f.WantStatus("/booking/1", 200)
}

func TestMaintenanceStatus(t *testing.T) {
	t.Parallel()
	f := startMaintained(t)
	if rows := f.Gateway.Table().Maintenance(); rows == nil || len(rows) != 0 {
		t.Errorf("got %v", rows)
	}
	f.Maintain("booking", "enabled:true,reason:deploy,until:2999-01-01T00:00:00Z,grace:5s,allow:10.0.0.0/8")
	f.Maintain("shop-pool", "enabled:true,until:2001-01-01T00:00:00Z")
	f.Maintain("", "on")
	f.WantStatus("/booking/1", 503)
	f.Maintain("", "off")
	f.WantStatus("/booking/1", 503)
	f.WantStatus("/booking/1", 503)
	f.WantStatus("/shop/1", 200)
	rows := f.Gateway.Table().Maintenance()
	if len(rows) != 2 {
		t.Fatalf("got %+v", rows)
	}
	for _, r := range f.Gateway.Table().Routes() {
		if r.Maintenance != (r.ID == "booking") {
			t.Errorf("route %s: under maintenance %v", r.ID, r.Maintenance)
		}
	}
	b := rows[0]
	if b.Cluster != "booking" || b.State != "on" || b.Scope != "all" || b.Reason != "deploy" || b.TurnedAway != 2 || b.Until.Year() != 2999 ||
		b.Grace != "5s" || !slices.Equal(b.Allow, []string{"10.0.0.0/8"}) || time.Since(b.Since) > time.Minute || b.Rev == "" {
		t.Errorf("got %+v", b)
	}
	if s := rows[1]; s.Cluster != "shop-pool" || s.State != "ended" {
		t.Errorf("got %+v", s)
	}
	// Its counters are kept when its value changes.
	f.Maintain("booking", "enabled:true,reason:longer")
	if b := f.Gateway.Table().Maintenance()[0]; b.TurnedAway != 2 || b.Reason != "longer" {
		t.Errorf("got %+v", b)
	}
	f.Maintain("nothing", "on")
	lint := f.Gateway.Table().Lint()
	if !slices.ContainsFunc(lint, func(l spec.Fault) bool { return l.Key == "gateway/maintenance/nothing" }) {
		t.Errorf("got %v", lint)
	}
}

// Switching maintenance on and off keeps the connections to backends and the cluster's counters.
func TestMaintenanceKeepsConnections(t *testing.T) {
	t.Parallel()
	var opened atomic.Int32
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, "x") }))
	server.Config.ConnState = func(_ net.Conn, state http.ConnState) {
		if state == http.StateNew {
			opened.Add(1)
		}
	}
	server.Start()
	defer server.Close()
	f := gatewaytest.Start(t, "")
	f.Put("gateway/routes/booking", gatewaytest.Route("/booking", server.URL))
	for range 5 {
		f.WantStatus("/booking", 200)
		f.Maintain("booking", "on")
		f.WantStatus("/booking", 503)
		f.Maintain("", "on")
		f.Delete("gateway/maintenance/booking")
		f.WantStatus("/booking", 503)
		f.Delete("gateway/maintenance")
	}
	if n := opened.Load(); n != 1 {
		t.Errorf("%d connections to the backend", n)
	}
}

// Active requests of the cluster may finish within the grace period, and are ended after it. Other requests are
// not affected.
func TestMaintenanceEndsActiveRequests(t *testing.T) {
	t.Parallel()
	waiting, release := make(chan string, 9), make(chan struct{})
	slow := gatewaytest.Serve(t, func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Query().Has("stream") {
			io.WriteString(w, "begun")
			w.(http.Flusher).Flush()
		}
		waiting <- r.URL.Path
		select {
		case <-release:
			io.WriteString(w, "done")
		case <-r.Context().Done():
		}
	})
	f := gatewaytest.Start(t, "")
	f.Put("gateway/config/headers", `{"trustedProxies":["loopback"]}`)
	f.Put("gateway/routes/booking", gatewaytest.Route("/booking/{**r}", slow))
	f.Put("gateway/routes/shop", gatewaytest.Route("/shop/{**r}", slow))

	ask := func(target string, fields ...string) chan string {
		answered := make(chan string, 1)
		go func() {
			request, _ := http.NewRequest("GET", "http://"+f.Address+target, nil)
			for _, field := range fields {
				name, value, _ := strings.Cut(field, ": ")
				request.Header.Set(name, value)
			}
			response, err := http.DefaultTransport.RoundTrip(request)
			if err != nil {
				answered <- err.Error()
				return
			}
			defer response.Body.Close()
			body, err := io.ReadAll(response.Body)
			answered <- fmt.Sprint(response.StatusCode, " ", string(body), " ", err)
		}()
		if strings.HasPrefix(target, "/booking") || strings.HasPrefix(target, "/shop") {
			<-waiting
		}
		return answered
	}
	headless, stream, tester := ask("/booking/1"), ask("/booking/2?stream"), ask("/booking/3", "X-Forwarded-For: 10.1.1.1")
	other := ask("/shop/1")

	began := time.Now()
	f.Maintain("booking", "enabled:true,grace:300ms,reason:deploy,allow:10.0.0.0/8")
	f.WantStatus("/booking/4", 503)
	if got := <-headless; !strings.HasPrefix(got, "503 ") || !strings.Contains(got, "under maintenance: deploy.") {
		t.Errorf("the waiting client got %s", got)
	}
	if took := time.Since(began); took < 300*time.Millisecond {
		t.Errorf("the request was ended after %s", took)
	}
	if got := <-stream; got != "200 begun unexpected EOF" {
		t.Errorf("the stream: %s", got)
	}
	if b := f.Gateway.Table().Maintenance()[0]; b.Ended != 2 || !b.GraceOver {
		t.Errorf("got %+v", b)
	}
	f.AwaitMetric(t, `grapevine_upstream_failures_total{cluster="booking",phase="recalled"}`, 1)
	f.AwaitMetric(t, `grapevine_upstream_failures_total{cluster="booking",phase="client_gone"}`, 0)
	close(release)
	for name, answered := range map[string]chan string{"tester": tester, "other cluster": other} {
		if got := <-answered; got != "200 done <nil>" {
			t.Errorf("%s: %s", name, got)
		}
	}
}

func TestMaintenanceEndsWebSockets(t *testing.T) {
	if gatewaytest.OverNetHTTP {
		t.Skip("net/http's server forwards no upgrades")
	}
	sockets, _ := gatewaytest.SocketServer(t)
	f := gatewaytest.Start(t, "")
	f.Put("gateway/clusters/chat", `{"destinations":{"a":"`+sockets+`"}}`)
	f.Put("gateway/routes/chat", `{"path":"/chat/{**r}","pathRemovePrefix":"/chat","cluster":"chat"}`)
	client, _, err := websocket.Dial(t.Context(), "ws://"+f.Address+"/chat/echo", nil)
	if err != nil {
		t.Fatal(err)
	}
	defer client.CloseNow()
	f.Maintain("chat", "enabled:true,grace:0s")
	if _, _, err := client.Read(t.Context()); websocket.CloseStatus(err) != websocket.StatusGoingAway {
		t.Errorf("the WebSocket ends with %v", err)
	}
}

// A local maintenance survives a restart, and ends when it is switched off on the same node.
func TestLocalMaintenance(t *testing.T) {
	path := filepath.Join(t.TempDir(), "kv.db")
	open := func() *kv.Store {
		store, err := kv.Open(kv.Options{Path: path})
		if err != nil {
			t.Fatal(err)
		}
		return store
	}
	store := open()
	f := gatewaytest.StartOn(t, store, "")
	f.Put("gateway/routes/booking", gatewaytest.Route("/booking", gatewaytest.Backend(t, "b")))
	rev := store.View().Rev()
	if err := f.Gateway.BeginLocal("booking", []byte(`{"enabled":true,"reason":"fire"}`), "alice"); err != nil {
		t.Fatal(err)
	}
	f.WantStatus("/booking", 503)
	if store.View().Rev() != rev {
		t.Error("the cluster's configuration has changed")
	}
	if err := f.Gateway.BeginLocal("booking", []byte(`{"enabled":true,"grace":"forever"}`), "alice"); err == nil {
		t.Error("an invalid value is accepted")
	}
	store.Close()

	store = open()
	t.Cleanup(func() { store.Close() })
	g := gatewaytest.StartOn(t, store, "")
	g.WantStatus("/booking", 503)
	row := g.Gateway.Table().Maintenance()[0]
	if row.Cluster != "booking" || row.Scope != "node" || row.By != "alice" || row.Reason != "fire" || row.Rev != "" || time.Since(row.Since) > time.Minute {
		t.Errorf("got %+v", row)
	}
	// The shared maintenance is independent of the local one and has its own counters.
	g.Maintain("booking", "on")
	for _, row := range g.Gateway.Table().Maintenance() {
		if want := map[string]int64{"node": 1, "all": 0}[row.Scope]; row.TurnedAway != want {
			t.Errorf("the maintenance with scope %s refused %d requests; want %d", row.Scope, row.TurnedAway, want)
		}
	}
	if was, err := g.Gateway.EndLocal("booking"); !was || err != nil {
		t.Error(was, err)
	}
	g.WantStatus("/booking", 503)
	g.Maintain("booking", "off")
	g.WantStatus("/booking", 200)
	if was, err := g.Gateway.EndLocal("booking"); was || err != nil {
		t.Error(was, err)
	}
	if err := g.Gateway.BeginLocal("", []byte(`{"enabled":true}`), "bob"); err != nil {
		t.Fatal(err)
	}
	g.WantStatus("/booking", 503)
	for name := range store.LocalUnder("maintenance") {
		if name != "maintenance" {
			t.Errorf("%s is kept", name)
		}
	}
}
