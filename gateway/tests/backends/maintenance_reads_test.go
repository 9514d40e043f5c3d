package backends_test

import (
	"io"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"grapevine/gateway/gatewaytest"
	"grapevine/gateway/maintenance"
	"grapevine/internal/testing/testutil"
)

const readOnly = `{"enabled":true,"allowReads":true}`

var webSocket = []string{"Connection: Upgrade", "Upgrade: websocket", "Sec-WebSocket-Version: 13", "Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ=="}

func TestAllowReadsServesOnlyReads(t *testing.T) {
	for _, id := range []string{"s", ""} {
		f := gatewaytest.Start(t, "")
		address, _ := gatewaytest.StreamBackend(t)
		f.Put("gateway/routes/s", gatewaytest.Route("/s", address))
		f.Maintain(id, readOnly)
		for method, want := range map[string]int{"GET": 200, "OPTIONS": 200, "POST": 503, "DELETE": 503, "PROPFIND": 503} {
			if got := f.Ask(method, "/s").StatusCode; got != want {
				t.Errorf("%q: %s got %d, want %d", id, method, got, want)
			}
		}
		if got := f.Head("/s").StatusCode; got != 200 {
			t.Errorf("%q: HEAD got %d", id, got)
		}
		f.AwaitMetric(t, `grapevine_requests_maintenance_total{route="s"}`, 3)
		if _, got := f.OpenStream(webSocket...); got != 503 && !gatewaytest.OverNetHTTP { // there, it is a plain GET
			t.Errorf("%q: a WebSocket got %d", id, got)
		}
		if f.Row(t, "s", "operator").Maintenance {
			t.Errorf("%q: the route's state would hide failing reads", id)
		}

		gatewaytest.MustSucceed(t, f.Gateway.BeginLocal("s", []byte(`{"enabled":true}`), "ann"))
		f.WantStatus("/s", 503) // the stricter window applies
	}
}

func TestAllowReadsUsesTheCacheWhileWritesAreHeld(t *testing.T) {
	f := gatewaytest.Start(t, "")
	var calls atomic.Int64
	address := gatewaytest.Serve(t, func(w http.ResponseWriter, _ *http.Request) {
		calls.Add(1)
		w.Header().Set("Cache-Control", "max-age=3600")
	})
	f.Put("gateway/routes/s", gatewaytest.Forwarding(`"path":"/s","cache":{}`, address))
	f.Maintain("s", `{"enabled":true,"allowReads":true,"hold":"5m"}`)
	status := make(chan int, 1)
	go func() { status <- f.Ask("POST", "/s").StatusCode }()
	testutil.Eventually(t, "the POST waits", func() bool { return f.Gateway.Table().Maintenance()[0].Waiting == 1 })
	f.WantStatus("/s", 200)
	f.WantStatus("/s", 200)
	if got := calls.Load(); got != 1 {
		t.Errorf("the backend got %d requests, want 1", got)
	}
	f.Maintain("s", "off")
	if got := <-status; got != 200 {
		t.Errorf("the held POST got %d", got)
	}
}

func TestAllowReadsNeitherCountsNorEndsReads(t *testing.T) {
	if gatewaytest.OverNetHTTP {
		t.Skip("net/http's server passes on no WebSockets")
	}
	f := gatewaytest.Start(t, "")
	streams, _ := gatewaytest.StreamBackend(t)
	f.Put("gateway/routes/s", gatewaytest.Route("/s", streams))
	held := gatewaytest.NewHeldBackend(t)
	f.Put("gateway/routes/plain", gatewaytest.Route("/plain", held.URL))
	f.Put("gateway/routes/cached", gatewaytest.Forwarding(`"path":"/cached","cache":{}`, held.URL))
	f.OpenStream("Accept: text/event-stream")
	socket, _ := f.OpenStream(webSocket...)
	reads := []<-chan int{f.Occupy(held, "/plain"), f.Occupy(held, "/cached")}
	write := make(chan int, 1)
	go func() { write <- f.Ask("POST", "/plain").StatusCode }()
	<-held.Began
	if table := f.Gateway.Table(); table.InFlight("") != 5 || table.NonReadsInFlight("") != 2 || table.ReadStreams("s") != 1 {
		t.Errorf("in flight: %d, of which %d are no reads and %d are event streams", table.InFlight(""), table.NonReadsInFlight(""), table.ReadStreams("s"))
	}

	f.Maintain("", `{"enabled":true,"allowReads":true,"grace":"0s","endStreams":true}`)
	if got := <-write; got != 503 {
		t.Errorf("the POST got %d", got)
	}
	io.CopyN(io.Discard, socket, 1) // the close frame
	socket.Close()
	testutil.Eventually(t, "only reads are in flight", func() bool { return f.Gateway.Table().NonReadsInFlight("") == 0 })
	close(held.Release)
	for _, status := range reads {
		if got := <-status; got != 200 {
			t.Errorf("a GET got %d", got)
		}
	}
	if table := f.Gateway.Table(); table.ReadStreams("s") != 1 || table.Maintenance()[0].Ended != 2 {
		t.Errorf("got %d event streams, and %+v", table.ReadStreams("s"), table.Maintenance())
	}
}

func TestServiceThatServesReadsIsNotIdle(t *testing.T) {
	f := gatewaytest.Start(t, "")
	gatewaytest.AnnounceTo(t, f).AnnounceShop("a", gatewaytest.Backend(t, "a"))
	for window, isIdle := range map[string]bool{readOnly: false, "on": true} {
		f.Maintain("shop", window)
		if r := f.Gateway.Table().ReportService(t.Context(), "shop"); (r.Idle != "") != isIdle || len(r.Instances) != 1 {
			t.Errorf("%s: got %+v", window, r)
		}
	}
}

func TestClusterThatServesReadsBypassesOnlyAStricterWindow(t *testing.T) {
	f := gatewaytest.Start(t, "")
	address := gatewaytest.Backend(t, "app")
	f.Put("gateway/routes/web", gatewaytest.Route("/web", address))
	f.Put("gateway/routes/api", gatewaytest.Route("/api", address))
	f.Maintain("api", readOnly)
	for window, isBypassed := range map[string]bool{readOnly: false, "on": true} {
		f.Maintain("web", window)
		keys := f.Gateway.Table().Bypasses("web", maintenance.ScopeAll, window == readOnly)
		isLinted := slices.ContainsFunc(f.Lint(), func(line string) bool { return strings.Contains(line, "whose maintenance doesn't apply") })
		if (len(keys) > 0) != isBypassed || isLinted != isBypassed {
			t.Errorf("%s: got %q and %q", window, keys, f.Lint())
		}
	}
}
