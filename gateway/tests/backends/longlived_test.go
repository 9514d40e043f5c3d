package backends_test

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"grapevine/gateway/gatewaytest"
)

const (
	asSocket = "Connection: Upgrade\nUpgrade: websocket\nSec-WebSocket-Version: 13\nSec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ=="
	asEvents = "Accept: application/json, Text/Event-Stream;q=0.9"
)

// wantStream opens a stream as soon as the limit allows it. It must retry, because the gateway may still count an
// earlier stream for a short time after the client has closed it.
func wantStream(f *gatewaytest.Fixture, fields ...string) {
	f.T.Helper()
	for deadline := time.Now().Add(gatewaytest.WaitTimeout); ; time.Sleep(5 * time.Millisecond) {
		conn, status := f.OpenStream(fields...)
		if status < 300 {
			return
		}
		conn.Close()
		if time.Now().After(deadline) {
			f.T.Fatalf("got %d", status)
		}
	}
}

// WebSockets and event streams over a limit are refused before they reach a backend. Other requests are not
// limited. Open streams count until they end, also after changes of the configuration.
func TestLongLivedLimits(t *testing.T) {
	if gatewaytest.OverNetHTTP {
		t.Skip("net/http's server forwards no upgrades")
	}
	t.Parallel()
	for name, tt := range map[string]struct{ key, value, metric string }{
		"route":   {"gateway/routes/r", `{"path":"/s","cluster":"c","limits":{"maxLongLived":2}}`, `grapevine_route_shed_total{route="r"}`},
		"cluster": {"gateway/clusters/c", `{"destinations":{"a":"BACKEND"},"maxLongLived":2}`, `grapevine_upstream_shed_total{cluster="c"}`},
		"tenant":  {"gateway/tenants/acme", `{"limits":{"maxLongLived":2}}`, `grapevine_tenant_shed_total{}`},
		"node":    {"gateway/config/edge", `{"maxLongLived":2,"bypassPathPrefixes":["/s"]}`, `grapevine_edge_shed_total{reason="long-lived"}`},
		"client":  {"gateway/config/edge", `{"maxLongLivedPerClient":2}`, `grapevine_edge_shed_total{reason="long-lived"}`},
	} {
		t.Run(name, func(t *testing.T) {
			f := gatewaytest.Start(t, "")
			address, calls := gatewaytest.StreamBackend(t)
			f.Put("gateway/config/tenancy", `{"domain":"example.com"}`)
			f.Put("gateway/tenants/acme", `{}`)
			f.Put("gateway/clusters/c", `{"destinations":{"a":"`+address+`"}}`)
			f.Put("gateway/routes/r", gatewaytest.OnCluster("/s", "c"))
			value := strings.Replace(tt.value, "BACKEND", address, 1)
			f.Put(tt.key, value)

			first, status := f.OpenStream(asSocket)
			_, second := f.OpenStream(asEvents)
			if status != 101 || second != 200 {
				t.Fatalf("the first two got %d and %d", status, second)
			}
			f.Put("gateway/routes/other", gatewaytest.OnCluster("/other", "c"))
			f.Put(tt.key, strings.Replace(value, "{", `{"description":"changed",`, 1))
			before := calls.Load()
			for _, kind := range []string{asSocket, asEvents} {
				refused := f.Raw("GET /s HTTP/1.1\nHost: acme.example.com\n" + kind + "\n\n")
				refused.WantProblem(t, 503, "too_many_connections")
				if refused.Header.Get("Retry-After") != "10" {
					t.Errorf("Retry-After: %q", refused.Header.Get("Retry-After"))
				}
			}
			if calls.Load() != before {
				t.Error("the backend got a refused request")
			}
			f.WantMetric(tt.metric, 2)
			if got := f.Get("/s", "Host: acme.example.com", "Accept: */*"); got.StatusCode != 200 {
				t.Errorf("another request got %d", got.StatusCode)
			}
			first.Close()
			wantStream(f, asSocket)
			f.Raw("GET /s HTTP/1.1\nHost: acme.example.com\n"+asEvents+"\n\n").WantProblem(t, 503, "too_many_connections")
		})
	}
}

// The IPv6 addresses of a /64 network are one client. Connections still count if the section is removed for a while.
func TestLongLivedLimitOfClients(t *testing.T) {
	t.Parallel()
	f := gatewaytest.Start(t, "")
	address, _ := gatewaytest.StreamBackend(t)
	f.Put("gateway/config/headers", `{"trustedProxies":["127.0.0.0/8"]}`)
	f.Put("gateway/routes/r", gatewaytest.Route("/s", address))
	f.Put("gateway/config/edge", `{"maxLongLivedPerClient":1}`)
	from := func(client string) string { return fmt.Sprintf("X-Forwarded-For: %s", client) }
	for i, tt := range []struct {
		client string
		want   int
	}{
		{"2001:db8::1", 200},
		{"2001:db8::2", 503},
		{"2001:db8:0:1::1", 200},
		{"192.0.2.1", 200},
		{"192.0.2.2", 200},
		{"192.0.2.1", 503},
	} {
		if _, got := f.OpenStream(asEvents, from(tt.client)); got != tt.want {
			t.Errorf("stream %d, of %s: got %d, want %d", i, tt.client, got, tt.want)
		}
	}
	f.Delete("gateway/config/edge")
	f.Put("gateway/config/edge", `{"maxLongLivedPerClient":1}`)
	if _, got := f.OpenStream(asEvents, from("192.0.2.2")); got != 503 {
		t.Errorf("after the section was removed and set again: got %d", got)
	}
}

// Concurrent requests never exceed a limit, and use all of it.
func TestLongLivedLimitsAreExact(t *testing.T) {
	t.Parallel()
	f := gatewaytest.Start(t, "")
	address, calls := gatewaytest.StreamBackend(t)
	f.Put("gateway/routes/r", gatewaytest.Route("/s", address))
	f.Put("gateway/config/edge", `{"maxLongLived":5,"maxLongLivedPerClient":5}`)
	statuses := make(chan int)
	for range 30 {
		go func() {
			_, status := f.OpenStream(asEvents)
			statuses <- status
		}()
	}
	count := map[int]int{}
	for range 30 {
		count[<-statuses]++
	}
	if count[200] != 5 || count[503] != 25 || calls.Load() != 5 {
		t.Errorf("statuses %v, and %d requests at the backend", count, calls.Load())
	}
}

// The open WebSockets and event streams of a route are counted without a limit, and other requests are not.
func TestLongLivedConnectionsAreCounted(t *testing.T) {
	if gatewaytest.OverNetHTTP {
		t.Skip("net/http's server forwards no upgrades")
	}
	t.Parallel()
	f := gatewaytest.Start(t, "")
	address, _ := gatewaytest.StreamBackend(t)
	f.Put("gateway/routes/r", gatewaytest.Route("/s", address))
	f.Get("/s")
	const open = `grapevine_long_lived_connections{route="r"}`
	if n, there := f.Metric(open); there {
		t.Errorf("%v before the first one", n)
	}
	first, _ := f.OpenStream(asSocket)
	f.OpenStream(asEvents)
	f.Get("/s")
	f.WantMetric(open, 2)
	if clusters := f.Gateway.Table().Clusters(); len(clusters) != 1 || clusters[0].LongLived != 2 {
		t.Errorf("clusters: %+v", clusters)
	}
	if steps := f.Explain("/s").Steps; steps[len(steps)-1].Note != "2 WebSockets and event streams open" {
		t.Errorf("explained as %+v", steps)
	}
	first.Close()
	f.AwaitMetric(t, open, 1)
}

// drainPerSecond is the number of WebSockets and event streams that a maintenance ends each second. Other requests
// are ended at once.
func TestMaintenanceDrainsSlowly(t *testing.T) {
	if gatewaytest.OverNetHTTP {
		t.Skip("net/http's server forwards no upgrades")
	}
	t.Parallel()
	f, held := gatewaytest.Start(t, ""), gatewaytest.NewHeldBackend(t)
	address, _ := gatewaytest.StreamBackend(t)
	f.Put("gateway/clusters/c", `{"destinations":{"a":"`+address+`"}}`)
	f.Put("gateway/clusters/held", `{"destinations":{"a":"`+held.URL+`"}}`)
	f.Put("gateway/routes/r", gatewaytest.OnCluster("/s", "c"))
	f.Put("gateway/routes/held", gatewaytest.OnCluster("/held", "held"))
	var requests []<-chan int
	for range 5 {
		requests = append(requests, f.Occupy(held, "/held"))
	}
	const streams = 5
	ended := make(chan time.Time, streams)
	for i := range streams {
		conn, _ := f.OpenStream([]string{asSocket, asEvents}[i%2])
		go func() {
			io.Copy(io.Discard, conn)
			ended <- time.Now()
		}()
	}
	began := time.Now()
	f.Put("gateway/maintenance", `{"enabled":true,"grace":"0s","drainPerSecond":2}`)
	for _, status := range requests {
		if got := <-status; got != 503 {
			t.Errorf("a request in flight got %d", got)
		}
	}
	for i := range streams {
		// The first two end at once, and each further two a second later.
		if after := (<-ended).Sub(began); after < time.Duration(i/2)*time.Second {
			t.Errorf("stream %d ended after %s", i, after)
		}
	}
}

// A quiet event stream gets comments, from backends with and without TLS. If the client leaves, the request ends.
func TestKeepAliveComments(t *testing.T) {
	t.Parallel()
	next, left := make(chan struct{}), make(chan struct{}, 1)
	handler := func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "text/event-stream")
		io.WriteString(w, "data: 1\n\n")
		w.(http.Flusher).Flush()
		select {
		case <-next:
			io.WriteString(w, "data: 2\n\n")
		case <-r.Context().Done():
			left <- struct{}{}
		}
	}
	f, secure := gatewaytest.Start(t, ""), gatewaytest.NewTLSBackend(t, handler)
	f.Put("gateway/routes/r", `{"path":"/s","cluster":"c","keepAliveComments":"1s"}`)
	for name, cluster := range map[string]string{
		"http":  `{"destinations":{"a":"` + gatewaytest.Serve(t, handler) + `"}}`,
		"https": secure.Cluster(secure.Pinned()),
	} {
		f.Put("gateway/clusters/c", cluster)
		for _, leaves := range []bool{false, true} {
			response, err := http.Get("http://" + f.Address + "/s")
			if err != nil {
				t.Fatal(err)
			}
			const quiet = "data: 1\n\n:\n\n"
			got := make([]byte, len(quiet))
			if _, err := io.ReadFull(response.Body, got); err != nil || string(got) != quiet {
				t.Errorf("%s: got %q, %v", name, got, err)
			}
			if leaves {
				response.Body.Close()
				<-left
				continue
			}
			next <- struct{}{}
			rest, err := io.ReadAll(response.Body)
			if last, ended := strings.CutSuffix(string(rest), "data: 2\n\n"); !ended || strings.Trim(last, ":\n") != "" || err != nil {
				t.Errorf("%s: then got %q, %v", name, rest, err)
			}
			response.Body.Close()
		}
	}
}

// Established WebSockets and event streams leave room for requests. A request that only asks for one does not.
func TestLongLivedConnectionsAreNoRequests(t *testing.T) {
	if gatewaytest.OverNetHTTP {
		t.Skip("net/http's server forwards no upgrades")
	}
	t.Parallel()
	for name, tt := range map[string]struct{ key, value string }{
		"route":   {"gateway/routes/r", `{"path":"/s","cluster":"c","limits":{"maxConcurrent":1}}`},
		"cluster": {"gateway/clusters/c", `{"destinations":{"a":"BACKEND"},"maxConcurrent":1}`},
		"tenant":  {"gateway/tenants/acme", `{"limits":{"maxConcurrent":1}}`},
		"node":    {"gateway/config/edge", `{"profile":"ui","globalConcurrencyLimit":1}`},
	} {
		for kind, pretends := range map[string]string{"socket": asSocket, "events": asEvents} {
			t.Run(name+" "+kind, func(t *testing.T) {
				f := gatewaytest.Start(t, "")
				address, _ := gatewaytest.StreamBackend(t)
				f.Put("gateway/config/tenancy", `{"domain":"example.com"}`)
				f.Put("gateway/tenants/acme", `{}`)
				f.Put("gateway/clusters/c", `{"destinations":{"a":"`+address+`"}}`)
				f.Put("gateway/routes/r", gatewaytest.OnCluster("/s", "c"))
				f.Put(tt.key, strings.Replace(tt.value, "BACKEND", address, 1))
				for _, kind := range []string{asSocket, asEvents, asSocket, asEvents} {
					conn, status := f.OpenStream(kind)
					if status >= 300 {
						t.Fatalf("beside other streams, a stream got %d", status)
					}
					if kind == asSocket { // its end must not free the place of a request again
						conn.Close()
					}
				}
				if _, status := f.OpenStream(pretends, "X-Hang: 1"); status != 200 {
					t.Fatalf("beside the streams, a request got %d", status)
				}
				f.Get("/s", "Host: acme.example.com").WantProblem(t, 503, "overloaded")
			})
		}
	}
}
