package protocols_test

import (
	"context"
	"go/version"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"runtime"
	"slices"
	"testing"
	"time"

	"github.com/coder/websocket"
	"golang.org/x/net/http2"

	"grapevine/gateway"
	"grapevine/gateway/exchange"
	"grapevine/gateway/gatewaytest"
	"grapevine/internal/testing/badhttp"
	"grapevine/internal/testing/testutil"
)

// Requests over HTTP/2 behave like others: maintenance ends them after the grace period, and a backend's request
// is canceled if the client leaves.
func TestActiveHTTP2Requests(t *testing.T) {
	ended := make(gatewaytest.Ends, 9)
	f := gatewaytest.Start(t, "", func(g *gateway.Gateway) {
		g.Use(func(next exchange.Handler) exchange.Handler {
			return exchange.HandlerFunc(func(x *exchange.Exchange) {
				x.OnFinish(ended)
				next.Serve(x)
			})
		})
	})
	server := httptest.NewUnstartedServer(f.Gateway)
	server.EnableHTTP2 = true
	server.StartTLS()
	defer server.Close()
	overdue, stop := context.WithCancel(t.Context())
	stopped := make(chan error, 1)
	go func() { stopped <- f.Gateway.EndOverdue(overdue, nil) }()
	defer func() {
		stop()
		if err := <-stopped; err != nil {
			t.Error(err)
		}
	}()

	arrived, left := make(chan struct{}, 1), make(chan struct{}, 1)
	f.Put("gateway/routes/r", gatewaytest.Route("/{**r}", gatewaytest.Serve(t, func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/stream" {
			http.NewResponseController(w).Flush()
		}
		arrived <- struct{}{}
		<-r.Context().Done()
		left <- struct{}{}
	})))
	type result struct {
		response *http.Response
		err      error
	}
	ask := func(path string) (answered chan result, leave func()) {
		ctx, cancel := context.WithCancel(t.Context())
		request, err := http.NewRequestWithContext(ctx, "GET", server.URL+path, nil)
		if err != nil {
			t.Fatal(err)
		}
		answered = make(chan result, 1)
		go func() {
			response, err := server.Client().Do(request)
			answered <- result{response, err}
		}()
		testutil.Receive(t, "the event", arrived)
		return answered, cancel
	}

	answered, leave := ask("/wait")
	leave()
	testutil.Receive(t, "the event", left)
	if got := <-ended; got.Status != 0 || got.Reason != "client_gone" || got.Err == nil {
		t.Errorf("a client that left before the response: %d %q, %v", got.Status, got.Reason, got.Err)
	}
	<-answered

	answered, leave = ask("/stream")
	got := <-answered
	if got.err != nil || got.response.ProtoMajor != 2 {
		t.Fatalf("%+v", got)
	}
	leave()
	got.response.Body.Close()
	testutil.Receive(t, "the event", left)
	if got := <-ended; got.Status != 200 || got.Err == nil {
		t.Errorf("a client that left during the response: %d %q, %v", got.Status, got.Reason, got.Err)
	}

	waits, leave := ask("/wait")
	defer leave()
	streams, leave := ask("/stream")
	defer leave()
	begun := <-streams
	if begun.err != nil {
		t.Fatal(begun.err)
	}
	defer begun.response.Body.Close()
	f.Maintain("r", "enabled:true,grace:0s")
	got = <-waits
	if got.err != nil || got.response.StatusCode != 503 {
		t.Errorf("the waiting client got %+v", got)
	} else {
		got.response.Body.Close()
	}
	if _, err := io.ReadAll(begun.response.Body); err == nil {
		t.Error("an incomplete response looks complete")
	}
	testutil.Receive(t, "the event", left)
	testutil.Receive(t, "the event", left)
	<-ended
	<-ended
}

// Programs that embed the gateway use the HTTP/2 server of net/http. This test sends the same invalid requests to
// this server as the tests of package http2. net/http accepts some of these requests. They are harmless, because the
// gateway itself writes the host and the length of the forwarded request.
func TestHostileHTTP2OverNetHTTP(t *testing.T) {
	harmless := []string{
		"space before value", "space after value", "two lengths", "list of lengths", "signed length", "empty length",
		"path above 8 KiB", "no host", "two different hosts", "long method", "unknown expectation", "101 fields", "head above 64 KiB",
		"101 announced trailers", "query above 8 KiB", "port too large",
	}
	if version.Compare(runtime.Version(), "go1.27") < 0 { // later versions reset these streams
		harmless = append(harmless, "length of a missing body", "URI in the path")
	}
	f := gatewaytest.Start(t, "routes: {r: {path: '/{**r}', respond: {body: served}}}")
	for _, request := range badhttp.HTTP2Requests() {
		c := gatewaytest.DialHTTP2(t, f)
		c.Write(1, true, request.Fields)
		got := c.Read(1)
		if served := got.StatusCode == 200; served != slices.Contains(harmless, request.Name) {
			t.Errorf("%s: got %d %s", request.Name, got.StatusCode, got.Body)
		}
	}
}

// If a response from the backend is incomplete, the circuit breaker counts a failure, also if the client uses
// HTTP/2.
func TestBrokenResponsesOverHTTP2(t *testing.T) {
	t.Parallel()
	if gatewaytest.OverNetHTTP {
		t.Skip("net/http's server has no HTTP/2 without TLS")
	}
	f := gatewaytest.Start(t, "")
	f.Put("gateway/clusters/c", gatewaytest.ClusterWithBreaker("", gatewaytest.Serve(t, func(w http.ResponseWriter, r *http.Request) {
		io.WriteString(w, "part")
		http.NewResponseController(w).Flush()
		panic(http.ErrAbortHandler)
	})))
	f.Put("gateway/routes/c", gatewaytest.OnCluster("/c", "c"))
	client := gatewaytest.GrpcClient(t)
	for i, want := range []int{200, 200, 200, 503} {
		if want == 503 { // the failure is counted after the stream has been reset
			f.AwaitMetric(t, `grapevine_breaker_transitions_total{cluster="c",to="open"}`, 1)
		}
		response, err := client.Get("http://" + f.Address + "/c")
		if err != nil {
			t.Fatal(err)
		}
		_, err = io.ReadAll(response.Body)
		response.Body.Close()
		if response.StatusCode != want || (err == nil) != (want == 503) {
			t.Errorf("request %d: got %d, %v", i+1, response.StatusCode, err)
		}
	}
}

// A gRPC client gets the status UNAVAILABLE if the backend is killed during a call.
func TestKilledBackendOfCall(t *testing.T) {
	t.Parallel()
	if gatewaytest.OverNetHTTP {
		t.Skip("net/http's server has no HTTP/2 without TLS")
	}
	f := gatewaytest.Start(t, "")
	backend := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/grpc")
		io.WriteString(w, "part")
		http.NewResponseController(w).Flush()
		<-r.Context().Done()
	}))
	backend.Config.Protocols = gatewaytest.OnlyHTTP2()
	backend.Start()
	defer backend.Close()
	f.Put("gateway/routes/r", gatewaytest.Route("/{**r}", backend.URL))
	response, err := f.Call(t.Context(), gatewaytest.GrpcClient(t), "/a.B/C", nil)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	if _, err := io.ReadFull(response.Body, make([]byte, len("part"))); err != nil {
		t.Fatal(err)
	}
	backend.CloseClientConnections()
	rest, err := io.ReadAll(response.Body)
	if got := response.Trailer.Get("Grpc-Status"); err != nil || len(rest) > 0 || got != "14" {
		t.Errorf("got status %q, %q, %v", got, rest, err)
	}
}

// If a client uses a WebSocket over HTTP/2 and the backend closes it, the metric of long-lived connections goes
// down.
func TestBackendEndsWebSocketOverHTTP2(t *testing.T) {
	t.Parallel()
	if gatewaytest.OverNetHTTP {
		t.Skip("net/http's server forwards no upgrades")
	}
	f := gatewaytest.Start(t, "")
	f.Put("gateway/routes/r", gatewaytest.Route("/s", gatewaytest.Serve(t, func(w http.ResponseWriter, r *http.Request) {
		if c, err := websocket.Accept(w, r, nil); err == nil {
			c.CloseNow()
		}
	})))
	conn, err := net.Dial("tcp", f.Address)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	conn.SetDeadline(time.Now().Add(gatewaytest.WaitTimeout))
	c := &gatewaytest.HTTP2Client{T: t, Framer: http2.NewFramer(conn, conn)}
	io.WriteString(conn, http2.ClientPreface)
	c.Framer.WriteSettings()
	c.Write(1, false, []string{":method: CONNECT", ":protocol: websocket", ":scheme: http", ":path: /s", ":authority: a.example", "sec-websocket-version: 13"})
	for ended := false; !ended; {
		frame, err := c.Framer.ReadFrame()
		if err != nil {
			t.Fatal(err)
		}
		ended = frame.Header().StreamID == 1 && frame.Header().Flags.Has(http2.FlagDataEndStream)
	}
	f.AwaitMetric(t, `grapevine_long_lived_connections{route="r"}`, 0)
}
