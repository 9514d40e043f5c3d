package backends_test

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"time"

	"grapevine/gateway"
	"grapevine/gateway/gatewaytest"
	"grapevine/internal/testing/testutil"
)

// requestUntil sends requests until done returns true.
func requestUntil(f *gatewaytest.Fixture, target string, done func() bool) {
	f.T.Helper()
	for deadline := time.Now().Add(gatewaytest.WaitTimeout); !done(); {
		if time.Now().After(deadline) {
			f.T.Fatal("timeout while waiting for a condition")
		}
		if response, err := http.Get("http://" + f.Address + target); err == nil {
			io.Copy(io.Discard, response.Body)
			response.Body.Close()
		}
	}
	http.DefaultTransport.(*http.Transport).CloseIdleConnections()
}

// A destination that fails several times in a row gets no more requests, whatever else changes. A cluster's only
// destination is never ejected.
func TestEjection(t *testing.T) {
	t.Parallel()
	for how, status := range map[string]int32{"unavailable": 503, "half bodies": 0} {
		t.Run(how, func(t *testing.T) {
			f := gatewaytest.Start(t, "")
			bad, good := gatewaytest.NewCheckedBackend(t, "bad"), gatewaytest.NewCheckedBackend(t, "good")
			cluster := `{"destinations":{"a":"` + bad.URL + `","b":"` + good.URL + `"}%s}`
			f.Put("gateway/clusters/c", fmt.Sprintf(cluster, `,"loadBalancing":"roundRobin"`)) // auto would send it hardly any request
			f.Put("gateway/routes/r", `{"path":"/r","cluster":"c"}`)
			f.Put("gateway/routes/alone", gatewaytest.Route("/alone", bad.URL))
			bad.Status.Store(status)
			healthy := `grapevine_destination_healthy{cluster="c",destination="` + bad.URL + `"}`
			requestUntil(f, "/r", func() bool { return f.MetricValue(t, healthy) == 0 })
			asked := bad.Asked.Load()
			for i := range 20 {
				if i == 5 {
					f.Put("gateway/routes/other", gatewaytest.Route("/other", good.URL))
				}
				if i == 10 {
					f.Put("gateway/clusters/c", fmt.Sprintf(cluster, `,"loadBalancing":"random"`))
				}
				if got := f.Get("/r"); got.Body != "good" {
					t.Errorf("answered %d %q", got.StatusCode, got.Body)
				}
			}
			if n := bad.Asked.Load() - asked; n != 0 {
				t.Errorf("the ejected destination got %d requests", n)
			}
			f.AwaitMetric(t, `grapevine_destination_ejections_total{cluster="c",destination="`+bad.URL+`"}`, 1)
			asked = bad.Asked.Load()
			requestUntil(f, "/alone", func() bool { return bad.Asked.Load() == asked+20 })
			f.Put("gateway/clusters/c", `{"destinations":{"b":"`+good.URL+`"}}`)
			f.AwaitMetric(t, healthy, -1)
		})
	}
}

// Clients that leave don't cause an ejection.
func TestLeavingClientsCauseNoEjection(t *testing.T) {
	t.Parallel()
	f := gatewaytest.Start(t, "")
	arrived := make(chan struct{}, 100)
	slow := gatewaytest.Serve(t, func(_ http.ResponseWriter, r *http.Request) {
		arrived <- struct{}{}
		<-r.Context().Done()
	})
	f.Put("gateway/clusters/c", `{"destinations":{"a":"`+slow+`","b":"`+testutil.RefusingURL()+`"},"health":{"passive":{"consecutiveFailures":1,"maxEjectedPercent":100}}}`)
	f.Put("gateway/routes/r", `{"path":"/r","cluster":"c"}`)
	for range 5 {
		conn, err := net.Dial("tcp", f.Address)
		if err != nil {
			t.Fatal(err)
		}
		io.WriteString(conn, "GET /r HTTP/1.1\r\nHost: x\r\n\r\n")
		testutil.Receive(t, "the event", arrived)
		conn.Close()
	}
	f.AwaitMetric(t, `grapevine_requests_total{class="499",route="r"}`, 5)
	f.AwaitMetric(t, `grapevine_destination_healthy{cluster="c",destination="`+slow+`"}`, -1)
}

// A destination gets no requests while its health checks fail, and gets them again after they succeed. Checks
// stop when it is removed.
func TestActiveHealthChecks(t *testing.T) {
	t.Parallel()
	f := gatewaytest.Start(t, "")
	one, other := gatewaytest.NewCheckedBackend(t, "one"), gatewaytest.NewCheckedBackend(t, "other")
	f.Put("gateway/clusters/c", `{"destinations":{"a":"`+one.URL+`","b":"`+other.URL+`"},"health":{"active":{"path":"/alive","interval":"200ms","unhealthyAfter":10}}}`) // allows for late responses on a busy machine
	f.Put("gateway/routes/r", `{"path":"/r","cluster":"c"}`)
	healthy := `grapevine_destination_healthy{cluster="c",destination="` + one.URL + `"}`
	f.AwaitMetric(t, healthy, 1)
	one.Status.Store(500)
	f.AwaitMetric(t, healthy, 0)
	f.Put("gateway/routes/other", gatewaytest.Route("/other", one.URL))
	// On a busy machine, the checks of the other destination may fail too, because they time out. Then all
	// destinations are used, so don't count these requests.
	otherIsHealthy := func() bool {
		return f.MetricValue(t, `grapevine_destination_healthy{cluster="c",destination="`+other.URL+`"}`) == 1
	}
	for n := 0; n < 10; {
		if before, got := otherIsHealthy(), f.Get("/r"); before && otherIsHealthy() {
			if n++; got.Body != "other" {
				t.Errorf("answered %d %q", got.StatusCode, got.Body)
			}
		}
	}
	other.Status.Store(500)
	f.AwaitMetric(t, `grapevine_cluster_panic{cluster="c"}`, 1)
	if f.Get("/r").StatusCode != 500 {
		t.Error("no destination got requests during a panic")
	}
	one.Status.Store(200)
	f.AwaitMetric(t, healthy, 1)
	f.AwaitMetric(t, `grapevine_cluster_panic{cluster="c"}`, 0)
	f.Put("gateway/clusters/c", `{"destinations":{"b":"`+other.URL+`"},"health":{"active":{"path":"/alive","interval":"200ms"}}}`)
	f.AwaitMetric(t, healthy, -1)
	f.AwaitMetric(t, `grapevine_health_checks_total{destination="`+one.URL+`",result="good"}`, -1)
	checks, others := one.Checks.Load(), other.Checks.Load()
	testutil.Eventually(t, "three checks of the other destination", func() bool { return other.Checks.Load() >= others+3 })
	if n := one.Checks.Load() - checks; n > 1 { // one may have been in progress
		t.Errorf("%d health checks after the removal", n)
	}
}

// If no destination is healthy and the panic threshold doesn't apply, the response says so.
func TestNoHealthyDestination(t *testing.T) {
	f := gatewaytest.Start(t, "")
	f.Put("gateway/clusters/c", `{"destinations":{"a":"`+testutil.RefusingURL()+`"},"panicPercent":0,"health":{"active":{"interval":"100ms"}}}`)
	f.Put("gateway/routes/r", `{"path":"/r","cluster":"c"}`)
	f.AwaitMetric(t, `grapevine_health_checks_total{destination="`+f.Explain("/r").Forward.Destinations[0].Address+`",result="good"}`, 0)
	requestUntil(f, "/r", func() bool { return strings.Contains(f.Get("/r").Body, "no_healthy_destination") })
	refused := f.Get("/r")
	refused.WantProblem(t, 503, "no_healthy_destination")
	if refused.Header.Get("Retry-After") == "" {
		t.Error("503 without Retry-After")
	}
}

// The only destination goes down and returns, and then gets requests again (kong#5581).
func TestOnlyDestinationReturns(t *testing.T) {
	t.Parallel()
	f := gatewaytest.Start(t, "")
	up := gatewaytest.NewCheckedBackend(t, "up")
	with := `{"destinations":{"a":"` + up.URL + `"},"health":{"active":{"path":"/alive","interval":"1s"}}}`
	f.Put("gateway/clusters/c", with)
	f.Put("gateway/routes/r", `{"path":"/r","cluster":"c"}`)
	for range 5 {
		if got := f.Get("/r"); got.Body != "up" {
			t.Errorf("answered %d %q", got.StatusCode, got.Body)
		}
		f.Put("gateway/clusters/c", `{"destinations":{}}`)
		f.Get("/r").WantProblem(t, 503, "no_destination")
		f.Put("gateway/clusters/c", with)
	}
	if got := f.Get("/r"); got.Body != "up" {
		t.Errorf("answered %d %q", got.StatusCode, got.Body)
	}
}

// A node prefers destinations in its own region.
func TestRegion(t *testing.T) {
	store := gatewaytest.StoreOf(t)
	f, g := gatewaytest.StartWith(t, store, gateway.Options{Region: "eu"}), gatewaytest.StartWith(t, store, gateway.Options{Region: "us"})
	f.Put("gateway/clusters/c", `{"destinations":{"a":{"address":"`+gatewaytest.NewCheckedBackend(t, "eu").URL+`","region":"eu"},"b":{"address":"`+gatewaytest.NewCheckedBackend(t, "us").URL+`","region":"us"}}}`)
	f.Put("gateway/routes/r", `{"path":"/r","cluster":"c"}`)
	awaitGateway(f, g)
	for range 4 {
		if a, b := f.Get("/r").Body, g.Get("/r").Body; a != "eu" || b != "us" {
			t.Errorf("the node in eu got a response from %s, the node in us from %s", a, b)
		}
	}
}

// awaitGateway waits until another gateway serves the store's current revision.
func awaitGateway(f *gatewaytest.Fixture, g *gatewaytest.Fixture) {
	ctx, cancel := context.WithTimeout(f.T.Context(), gatewaytest.WaitTimeout)
	defer cancel()
	if err := g.Gateway.Wait(ctx, f.Store.View().Rev()); err != nil {
		f.T.Fatal(err)
	}
}

// zone is a resolver for a single name, whose addresses the test sets.
type zone struct {
	// mu guards what follows.
	mu      sync.Mutex
	address string
}

func (z *zone) Lookup(_ context.Context, host string) ([]netip.Addr, time.Duration, error) {
	z.mu.Lock()
	defer z.mu.Unlock()
	if host != "svc.example" {
		return nil, 0, fmt.Errorf("no host %s", host)
	}
	return []netip.Addr{netip.MustParseAddr(z.address)}, time.Second, nil
}

// A hostname is resolved again from time to time. Connections to its old address are closed without losing a
// request.
func TestHostname(t *testing.T) {
	testutil.NeedsLoopbackNetwork(t)
	t.Parallel() // DNS answers are cached for at least five seconds
	var ends sync.Map
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	_, port, _ := net.SplitHostPort(listener.Addr().String())
	second, err := net.Listen("tcp", net.JoinHostPort("127.0.0.2", port))
	if err != nil {
		t.Fatal(err)
	}
	for _, l := range []net.Listener{listener, second} {
		server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, l.Addr().String()) })}
		server.ConnState = func(conn net.Conn, state http.ConnState) { ends.Store(conn.LocalAddr().String(), state) }
		go server.Serve(l)
		t.Cleanup(func() { server.Close() })
	}
	z := &zone{address: "127.0.0.1"}
	f := gatewaytest.StartWith(t, gatewaytest.StoreOf(t), gateway.Options{Resolver: z})
	f.Put("gateway/routes/r", gatewaytest.Route("/r", "http://svc.example:"+port))
	conn, err := net.Dial("tcp", f.Address)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	reader := bufio.NewReader(conn)
	ask := func() string {
		io.WriteString(conn, "GET /r HTTP/1.1\r\nHost: x\r\n\r\n")
		response, err := http.ReadResponse(reader, nil)
		if err != nil || response.StatusCode != 200 {
			t.Fatalf("got %v, %v", response, err)
		}
		body, _ := io.ReadAll(response.Body)
		response.Body.Close()
		return string(body)
	}
	if got := ask(); got != listener.Addr().String() {
		t.Errorf("answered by %s", got)
	}
	z.mu.Lock()
	z.address = "127.0.0.2"
	z.mu.Unlock()
	deadline := time.Now().Add(gatewaytest.WaitTimeout)
	for ask() != second.Addr().String() {
		if time.Now().After(deadline) {
			t.Fatal("the new address is not used")
		}
		<-time.After(10 * time.Millisecond)
	}
	for {
		if state, _ := ends.Load(listener.Addr().String()); state == http.StateClosed {
			return
		}
		if time.Now().After(deadline) {
			t.Fatal("the connection to the old address is still open")
		}
		<-time.After(10 * time.Millisecond)
	}
}
