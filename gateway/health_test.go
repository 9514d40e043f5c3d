package gateway_test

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
	"sync/atomic"
	"testing"
	"time"

	"grapevine/gateway"
	"grapevine/internal/testing/testutil"
	"grapevine/kv"
)

// checkedBackend is a backend whose response status the test sets.
type checkedBackend struct {
	name   string
	status atomic.Int32 // 0 means an incomplete body
	asked  atomic.Int32 // requests other than health checks
	checks atomic.Int32
	url    string
}

func newCheckedBackend(t *testing.T, name string) *checkedBackend {
	m := &checkedBackend{name: name}
	m.status.Store(200)
	m.url = serve(t, func(w http.ResponseWriter, r *http.Request) {
		if r.UserAgent() == "grapevine-health" {
			m.checks.Add(1)
		} else {
			m.asked.Add(1)
		}
		status := int(m.status.Load())
		if status == 0 {
			w.Header().Set("Content-Length", "100")
			w.WriteHeader(200)
			io.WriteString(w, "half")
			http.NewResponseController(w).Flush()
			panic(http.ErrAbortHandler)
		}
		w.WriteHeader(status)
		io.WriteString(w, m.name)
	})
	return m
}

// requestUntil sends requests until done returns true.
func (f *fixture) requestUntil(target string, done func() bool) {
	f.t.Helper()
	for deadline := time.Now().Add(patience); !done(); {
		if time.Now().After(deadline) {
			f.t.Fatal("timeout while waiting for a condition")
		}
		if response, err := http.Get("http://" + f.address + target); err == nil {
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
			f := start(t, "")
			bad, good := newCheckedBackend(t, "bad"), newCheckedBackend(t, "good")
			cluster := `{"destinations":{"a":"` + bad.url + `","b":"` + good.url + `"}%s}`
			f.put("gateway/clusters/c", fmt.Sprintf(cluster, ""))
			f.put("gateway/routes/r", `{"path":"/r","cluster":"c"}`)
			f.put("gateway/routes/alone", route("/alone", bad.url))
			bad.status.Store(status)
			healthy := `grapevine_destination_healthy{cluster="c",destination="` + bad.url + `"}`
			f.requestUntil("/r", func() bool { return f.metricValue(t, healthy) == 0 })
			asked := bad.asked.Load()
			for i := range 20 {
				if i == 5 {
					f.put("gateway/routes/other", route("/other", good.url))
				}
				if i == 10 {
					f.put("gateway/clusters/c", fmt.Sprintf(cluster, `,"loadBalancing":"random"`))
				}
				if got := f.get("/r"); got.body != "good" {
					t.Errorf("answered %d %q", got.StatusCode, got.body)
				}
			}
			if n := bad.asked.Load() - asked; n != 0 {
				t.Errorf("the ejected destination got %d requests", n)
			}
			f.awaitMetric(t, `grapevine_destination_ejections_total{cluster="c",destination="`+bad.url+`"}`, 1)
			asked = bad.asked.Load()
			f.requestUntil("/alone", func() bool { return bad.asked.Load() == asked+20 })
			f.put("gateway/clusters/c", `{"destinations":{"b":"`+good.url+`"}}`)
			f.awaitMetric(t, healthy, -1)
		})
	}
}

// Clients that leave don't cause an ejection.
func TestLeavingClientsCauseNoEjection(t *testing.T) {
	t.Parallel()
	f := start(t, "")
	arrived := make(chan struct{}, 100)
	slow := serve(t, func(_ http.ResponseWriter, r *http.Request) {
		arrived <- struct{}{}
		<-r.Context().Done()
	})
	f.put("gateway/clusters/c", `{"destinations":{"a":"`+slow+`","b":"`+testutil.RefusingURL()+`"},"health":{"passive":{"consecutiveFailures":1,"maxEjectedPercent":100}}}`)
	f.put("gateway/routes/r", `{"path":"/r","cluster":"c"}`)
	for range 5 {
		conn, err := net.Dial("tcp", f.address)
		if err != nil {
			t.Fatal(err)
		}
		io.WriteString(conn, "GET /r HTTP/1.1\r\nHost: x\r\n\r\n")
		testutil.Receive(t, "the event", arrived)
		conn.Close()
	}
	f.awaitMetric(t, `grapevine_requests_total{class="499",route="r"}`, 5)
	f.awaitMetric(t, `grapevine_destination_healthy{cluster="c",destination="`+slow+`"}`, -1)
}

// A destination gets no requests while its health checks fail, and gets them again after they succeed. Checks
// stop when it is removed.
func TestActiveHealthChecks(t *testing.T) {
	t.Parallel()
	f := start(t, "")
	one, other := newCheckedBackend(t, "one"), newCheckedBackend(t, "other")
	f.put("gateway/clusters/c", `{"destinations":{"a":"`+one.url+`","b":"`+other.url+`"},"health":{"active":{"path":"/alive","interval":"200ms","unhealthyAfter":10}}}`) // allows for late responses on a busy machine
	f.put("gateway/routes/r", `{"path":"/r","cluster":"c"}`)
	healthy := `grapevine_destination_healthy{cluster="c",destination="` + one.url + `"}`
	f.awaitMetric(t, healthy, 1)
	one.status.Store(500)
	f.awaitMetric(t, healthy, 0)
	f.put("gateway/routes/other", route("/other", one.url))
	// On a busy machine, the checks of the other destination may fail too, because they time out. Then all
	// destinations are used, so don't count these requests.
	otherIsHealthy := func() bool {
		return f.metricValue(t, `grapevine_destination_healthy{cluster="c",destination="`+other.url+`"}`) == 1
	}
	for n := 0; n < 10; {
		if before, got := otherIsHealthy(), f.get("/r"); before && otherIsHealthy() {
			if n++; got.body != "other" {
				t.Errorf("answered %d %q", got.StatusCode, got.body)
			}
		}
	}
	other.status.Store(500)
	f.awaitMetric(t, `grapevine_cluster_panic{cluster="c"}`, 1)
	if f.get("/r").StatusCode != 500 {
		t.Error("no destination got requests during a panic")
	}
	one.status.Store(200)
	f.awaitMetric(t, healthy, 1)
	f.awaitMetric(t, `grapevine_cluster_panic{cluster="c"}`, 0)
	f.put("gateway/clusters/c", `{"destinations":{"b":"`+other.url+`"},"health":{"active":{"path":"/alive","interval":"200ms"}}}`)
	f.awaitMetric(t, healthy, -1)
	f.awaitMetric(t, `grapevine_health_checks_total{destination="`+one.url+`",result="good"}`, -1)
	checks, others := one.checks.Load(), other.checks.Load()
	testutil.Eventually(t, "three checks of the other destination", func() bool { return other.checks.Load() >= others+3 })
	if n := one.checks.Load() - checks; n > 1 { // one may have been in progress
		t.Errorf("%d health checks after the removal", n)
	}
}

// If no destination is healthy and the panic threshold doesn't apply, the response says so.
func TestNoHealthyDestination(t *testing.T) {
	f := start(t, "")
	f.put("gateway/clusters/c", `{"destinations":{"a":"`+testutil.RefusingURL()+`"},"panicPercent":0,"health":{"active":{"interval":"100ms"}}}`)
	f.put("gateway/routes/r", `{"path":"/r","cluster":"c"}`)
	f.awaitMetric(t, `grapevine_health_checks_total{destination="`+f.explain("/r").Forward.Destinations[0].Address+`",result="good"}`, 0)
	f.requestUntil("/r", func() bool { return strings.Contains(f.get("/r").body, "no_healthy_destination") })
	refused := f.get("/r")
	refused.wantProblem(t, 503, "no_healthy_destination")
	if refused.Header.Get("Retry-After") == "" {
		t.Error("503 without Retry-After")
	}
}

// The only destination goes down and returns, and then gets requests again (kong#5581).
func TestOnlyDestinationReturns(t *testing.T) {
	t.Parallel()
	f := start(t, "")
	up := newCheckedBackend(t, "up")
	with := `{"destinations":{"a":"` + up.url + `"},"health":{"active":{"path":"/alive","interval":"1s"}}}`
	f.put("gateway/clusters/c", with)
	f.put("gateway/routes/r", `{"path":"/r","cluster":"c"}`)
	for range 5 {
		if got := f.get("/r"); got.body != "up" {
			t.Errorf("answered %d %q", got.StatusCode, got.body)
		}
		f.put("gateway/clusters/c", `{"destinations":{}}`)
		f.get("/r").wantProblem(t, 503, "no_destination")
		f.put("gateway/clusters/c", with)
	}
	if got := f.get("/r"); got.body != "up" {
		t.Errorf("answered %d %q", got.StatusCode, got.body)
	}
}

// A node prefers destinations in its own region.
func TestRegion(t *testing.T) {
	store := storeOf(t)
	f, g := startWith(t, store, gateway.Options{Region: "eu"}), startWith(t, store, gateway.Options{Region: "us"})
	f.put("gateway/clusters/c", `{"destinations":{"a":{"address":"`+newCheckedBackend(t, "eu").url+`","region":"eu"},"b":{"address":"`+newCheckedBackend(t, "us").url+`","region":"us"}}}`)
	f.put("gateway/routes/r", `{"path":"/r","cluster":"c"}`)
	f.awaitGateway(g)
	for range 4 {
		if a, b := f.get("/r").body, g.get("/r").body; a != "eu" || b != "us" {
			t.Errorf("the node in eu got a response from %s, the node in us from %s", a, b)
		}
	}
}

func storeOf(t *testing.T) *kv.Store {
	store, err := kv.Open(kv.Options{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { store.Close() })
	return store
}

// awaitGateway waits until another gateway serves the store's current revision.
func (f *fixture) awaitGateway(g *fixture) {
	ctx, cancel := context.WithTimeout(f.t.Context(), patience)
	defer cancel()
	if err := g.gateway.Wait(ctx, f.store.View().Rev()); err != nil {
		f.t.Fatal(err)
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
	f := startWith(t, storeOf(t), gateway.Options{Resolver: z})
	f.put("gateway/routes/r", route("/r", "http://svc.example:"+port))
	conn, err := net.Dial("tcp", f.address)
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
	deadline := time.Now().Add(patience)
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
