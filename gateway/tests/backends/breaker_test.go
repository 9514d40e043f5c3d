package backends_test

import (
	"bufio"
	"fmt"
	"io"
	"math"
	"net"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	promtest "github.com/prometheus/client_golang/prometheus/testutil"

	"grapevine/gateway/gatewaytest"
	"grapevine/internal/testing/testutil"
)

// statusBackend is a backend that responds with a status that the test sets, and counts requests.
type statusBackend struct {
	status atomic.Int64
	calls  atomic.Int64
	url    string
}

func newStatusBackend(t *testing.T) *statusBackend {
	m := new(statusBackend)
	m.status.Store(200)
	m.url = gatewaytest.Serve(t, func(w http.ResponseWriter, r *http.Request) {
		m.calls.Add(1)
		w.WriteHeader(int(m.status.Load()))
	})
	return m
}

// briefBreak is how long a breaker stays open in tests that wait for it to become half-open.
const briefBreak = 50 * time.Millisecond

// clusterWithBriefBreak returns the value of a cluster whose breaker stays open for briefBreak.
func clusterWithBriefBreak(addresses ...string) string {
	return strings.Replace(gatewaytest.ClusterWithBreaker("", addresses...), "1h", briefBreak.String(), 1)
}

// A backend that hangs opens the breaker even if the request timeout is longer than the breaker's window, as
// with the defaults.
func TestBreakerOfAHangingBackend(t *testing.T) {
	f := gatewaytest.Start(t, "")
	hang := gatewaytest.Serve(t, func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() })
	f.Put("gateway/clusters/slow", fmt.Sprintf(`{"destinations":{"a":%q},"health":{"passive":{"enabled":false}},`+
		`"resilience":{"timeout":"100ms","circuitBreaker":{"failureThreshold":1,"minimumThroughput":1,"sampling":"10ms","breakDuration":"1h"}}}`, hang))
	f.Put("gateway/routes/slow", gatewaytest.OnCluster("/slow", "slow"))
	if got := f.Get("/slow"); got.StatusCode != 504 {
		t.Fatalf("got %d", got.StatusCode)
	}
	f.Get("/slow").WantProblem(t, 503, "circuit_open")
}

// A breaker counts some results as failures, and ignores others.
func TestBreakerCounts(t *testing.T) {
	t.Parallel()
	f := gatewaytest.Start(t, "")
	release := make(chan struct{})
	hang := gatewaytest.Serve(t, func(_ http.ResponseWriter, r *http.Request) {
		select {
		case <-release:
		case <-r.Context().Done():
		}
	})
	defer close(release)
	broken := func(bytes string) string {
		return gatewaytest.TCP(t, func(conn net.Conn) {
			defer conn.Close()
			if _, err := http.ReadRequest(bufio.NewReader(conn)); err == nil {
				io.WriteString(conn, bytes)
			}
		})
	}
	status := func(code int) string {
		return gatewaytest.Serve(t, func(w http.ResponseWriter, r *http.Request) { w.WriteHeader(code) })
	}
	for _, tt := range []struct {
		name, backend, more string
		opens               bool
	}{
		{"unreachable", testutil.RefusingURL(), "", true},
		{"hanging", hang, "", true},
		{"garbage", broken("nonsense\r\n\r\n"), "", true},
		{"halfbody", broken("HTTP/1.1 200 OK\r\nContent-Length: 100\r\n\r\nhalf"), "", true},
		{"halfchunk", broken("HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n4\r\nhalf\r\n"), "", true},
		{"s502", status(502), "", true},
		{"s504", status(504), "", true},
		{"s500", status(500), "", false},
		{"s404", status(404), "", false},
		{"s429", status(429), "", false},
		{"own", status(500), `,"failureStatus":["500"]`, true},
		{"notown", status(503), `,"failureStatus":["500"]`, false},
	} {
		cluster := gatewaytest.ClusterWithBreaker(tt.more, tt.backend)
		if tt.backend == hang {
			cluster = strings.Replace(cluster, `"resilience":{`, `"resilience":{"timeout":"30ms",`, 1)
		}
		f.Put("gateway/clusters/"+tt.name, cluster)
		f.Put("gateway/routes/"+tt.name, gatewaytest.OnCluster("/"+tt.name, tt.name))
		for range 6 {
			response, err := http.Get("http://" + f.Address + "/" + tt.name)
			if err == nil {
				io.Copy(io.Discard, response.Body)
				response.Body.Close()
			}
		}
		got := f.Get("/" + tt.name)
		if opened := strings.Contains(got.Body, "circuit_open"); opened != tt.opens {
			t.Errorf("%s: got %d %q; want an open breaker: %v", tt.name, got.StatusCode, got.Body, tt.opens)
		}
	}
	http.DefaultTransport.(*http.Transport).CloseIdleConnections()
}

// Requests whose clients leave don't count for the breaker, not even as its half-open probe.
func TestBreakerIgnoresClientsThatLeave(t *testing.T) {
	t.Parallel()
	f := gatewaytest.Start(t, "")
	began, left := make(chan struct{}, 100), make(chan struct{}, 100)
	var slow atomic.Bool
	slow.Store(true)
	var status atomic.Int64
	status.Store(200)
	backend := gatewaytest.Serve(t, func(w http.ResponseWriter, r *http.Request) {
		if slow.Load() {
			began <- struct{}{}
			<-r.Context().Done()
			left <- struct{}{}
		}
		w.WriteHeader(int(status.Load()))
	})
	f.Put("gateway/clusters/c", clusterWithBriefBreak(backend))
	f.Put("gateway/routes/c", gatewaytest.OnCluster("/c", "c"))
	leave := func() {
		t.Helper()
		conn, err := net.Dial("tcp", f.Address)
		if err != nil {
			t.Fatal(err)
		}
		io.WriteString(conn, "GET /c HTTP/1.1\r\nHost: x\r\n\r\n")
		<-began
		conn.Close()
		<-left
	}
	for range 10 {
		leave()
	}
	slow.Store(false)
	idle(f, "/c") // an exchange ends shortly after its client has left
	if got := f.Get("/c"); got.StatusCode != 200 {
		t.Fatalf("got %d %q after clients left", got.StatusCode, got.Body)
	}
	status.Store(503)
	for range 3 {
		f.Get("/c")
	}
	<-time.After(briefBreak)
	f.WantMetric(`grapevine_breaker_transitions_total{cluster="c",to="open"}`, 1)
	slow.Store(true)
	status.Store(200)
	leave() // this was the probe
	slow.Store(false)
	deadline := time.Now().Add(gatewaytest.WaitTimeout)
	for f.Get("/c").StatusCode != 200 { // no other probe starts until the gateway notices that the client left
		if time.Now().After(deadline) {
			t.Fatal("the breaker stays half-open after the probe's client left")
		}
	}
}

// A long-lived stream doesn't block the half-open probe, and its silence is not a failure.
func TestStreamIsNotHalfOpenProbe(t *testing.T) {
	t.Parallel()
	f := gatewaytest.Start(t, "")
	m := newStatusBackend(t)
	m.status.Store(503)
	release := make(chan struct{})
	stream := gatewaytest.Serve(t, func(w http.ResponseWriter, r *http.Request) {
		if m.calls.Add(1) <= 3 {
			w.WriteHeader(503)
			return
		}
		w.(http.Flusher).Flush()
		<-release
	})
	defer close(release)
	f.Put("gateway/clusters/c", clusterWithBriefBreak(stream))
	f.Put("gateway/routes/c", gatewaytest.OnCluster("/c", "c"))
	for range 3 {
		f.Get("/c")
	}
	<-time.After(briefBreak)
	f.WantMetric(`grapevine_breaker_transitions_total{cluster="c",to="open"}`, 1)
	var open []io.Closer
	for range 3 { // the probe, and two requests after its success
		response, err := http.Get("http://" + f.Address + "/c")
		if err != nil || response.StatusCode != 200 {
			t.Fatalf("got %v, %v", response, err)
		}
		open = append(open, response.Body)
	}
	for _, body := range open {
		body.Close()
	}
	http.DefaultTransport.(*http.Transport).CloseIdleConnections()
}

// Of a hundred concurrent requests to a half-open breaker, one is forwarded. The others are refused at once,
// even if the backend is slow (gobreaker#53).
func TestHalfOpenUnderLoad(t *testing.T) {
	t.Parallel()
	f := gatewaytest.Start(t, "")
	var calls, now, most atomic.Int64
	release := make(chan struct{})
	backend := gatewaytest.Serve(t, func(w http.ResponseWriter, r *http.Request) {
		if calls.Add(1) <= 3 {
			w.WriteHeader(503)
			return
		}
		if n := now.Add(1); n > most.Load() {
			most.Store(n)
		}
		<-release
		now.Add(-1)
	})
	// By default, a trial that outlasts the break makes room for another one.
	f.Put("gateway/clusters/c", strings.Replace(clusterWithBriefBreak(backend), `"breakDuration":`, `"nextTrialAfter":"1h","breakDuration":`, 1))
	f.Put("gateway/routes/c", gatewaytest.OnCluster("/c", "c"))
	for range 3 {
		f.Get("/c")
	}
	<-time.After(briefBreak)
	var refused, passed atomic.Int64
	var clients sync.WaitGroup
	for range 100 {
		clients.Go(func() {
			got := f.Get("/c")
			if got.StatusCode == 200 {
				passed.Add(1)
				return
			}
			if after := got.Header.Get("Retry-After"); after != "1" { // the breaker is half-open already, so clients may retry soon
				t.Errorf("Retry-After is %q", after)
			}
			if refused.Add(1) == 99 { // all others have a response while the probe is still active
				close(release)
			}
		})
	}
	clients.Wait()
	if passed.Load() != 1 || most.Load() != 1 {
		t.Errorf("%d requests were forwarded, %d concurrently; want one", passed.Load(), most.Load())
	}
	if got := f.Get("/c"); got.StatusCode != 200 {
		t.Errorf("got %d after the probe succeeded", got.StatusCode)
	}
}

// Refused clients get a Retry-After that matches the time until the breaker half-opens. A breaker with a changed
// policy starts from scratch.
func TestBreakerRetryAfterAndPolicyChange(t *testing.T) {
	f := gatewaytest.Start(t, "")
	m := newStatusBackend(t)
	m.status.Store(503)
	policy := func(duration string) string {
		return strings.Replace(gatewaytest.ClusterWithBreaker("", m.url), `"1h"`, fmt.Sprintf("%q", duration), 1)
	}
	f.Put("gateway/routes/c", gatewaytest.OnCluster("/c", "c"))
	for _, duration := range []time.Duration{time.Hour, 2 * time.Hour} {
		f.Put("gateway/clusters/c", policy(duration.String()))
		began := time.Now()
		for range 3 {
			if got := f.Get("/c"); got.Body != "" {
				t.Fatalf("got %q; want the backend's response", got.Body)
			}
		}
		got := f.Get("/c")
		got.WantProblem(t, 503, "circuit_open")
		after, err := strconv.Atoi(got.Header.Get("Retry-After"))
		if longest := int(duration / time.Second); err != nil || after > longest || after < int(math.Ceil((duration-time.Since(began)).Seconds())) {
			t.Errorf("Retry-After is %q with a break of %d s", got.Header.Get("Retry-After"), longest)
		}
	}
	if n := promtest.CollectAndCount(f.Gateway.Collector(), "grapevine_breaker_state"); n != 1 {
		t.Errorf("%d series of breaker states; want 1", n)
	}
}

// The following does not open a breaker: a cluster without destinations, destinations at their connection limit,
// a silent stream, and a response that began before the breaker's window and is then cut off.
func TestBreakerIsNotOpenedBy(t *testing.T) {
	t.Parallel()
	f := gatewaytest.Start(t, "")
	release, begun := make(chan struct{}), make(chan struct{}, 10)
	defer close(release)
	stream := gatewaytest.Serve(t, func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/late" {
			w.Header().Set("Content-Length", "100")
		}
		w.(http.Flusher).Flush()
		begun <- struct{}{}
		select {
		case <-release:
		case <-r.Context().Done():
		case <-time.After(map[bool]time.Duration{true: 200 * time.Millisecond, false: time.Hour}[r.URL.Path == "/late"]):
			panic(http.ErrAbortHandler)
		}
	})
	touchy := func(more, sampling string, destinations string) string {
		return fmt.Sprintf(`{"destinations":{%s}%s,"health":{"passive":{"enabled":false}},"resilience":{"circuitBreaker":`+
			`{"failureThreshold":1,"minimumThroughput":1,"breakDuration":"1h","sampling":%q}}}`, destinations, more, sampling)
	}
	isClosed := func(what string) {
		t.Helper()
		if n := promtest.CollectAndCount(f.Gateway.Collector(), "grapevine_breaker_transitions_total"); n != 0 {
			t.Errorf("%s: a breaker changed its state", what)
		}
	}
	at := fmt.Sprintf(`"a":%q`, stream)

	f.Put("gateway/clusters/none", touchy("", "10s", ""))
	f.Put("gateway/routes/none", gatewaytest.OnCluster("/none", "none"))
	for range 3 {
		f.Get("/none").WantProblem(t, 503, "no_destination")
	}
	isClosed("none")

	f.Put("gateway/clusters/full", touchy(`,"maxConnections":1`, "10s", at))
	f.Put("gateway/routes/full", gatewaytest.OnCluster("/full", "full"))
	full := open(f, "/full")
	<-begun
	for range 3 {
		f.Get("/full").WantProblem(t, 503, "overloaded")
	}
	isClosed("full")
	full.Close()

	f.Put("gateway/config/timeouts", `{"idleTimeout":"100ms"}`)
	f.Put("gateway/clusters/silent", touchy("", "10s", at))
	f.Put("gateway/routes/silent", gatewaytest.OnCluster("/silent", "silent"))
	readAll(f, "/silent") // until the idle timeout
	<-begun
	isClosed("silent")

	f.Put("gateway/config/timeouts", `{"idleTimeout":"10s"}`)
	f.Put("gateway/clusters/late", touchy("", "20ms", at))
	f.Put("gateway/routes/late", gatewaytest.OnCluster("/late", "late"))
	readAll(f, "/late")
	<-begun
	isClosed("late")
	f.Put("gateway/clusters/late", touchy("", "10s", at)) // within a longer window this is a failure
	readAll(f, "/late")
	<-begun
	f.Get("/late").WantProblem(t, 503, "circuit_open")
}

// readAll reads a response, which may be incomplete, until the connection closes.
func readAll(f *gatewaytest.Fixture, path string) {
	f.T.Helper()
	conn := open(f, path)
	conn.SetDeadline(time.Now().Add(gatewaytest.WaitTimeout))
	_, _ = io.Copy(io.Discard, conn)
}

// open sends a request and returns its connection. It doesn't read the response.
func open(f *gatewaytest.Fixture, path string) net.Conn {
	f.T.Helper()
	conn, err := net.Dial("tcp", f.Address)
	if err != nil {
		f.T.Fatal(err)
	}
	f.T.Cleanup(func() { conn.Close() })
	fmt.Fprintf(conn, "GET %s HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n", path)
	return conn
}

// If a client leaves during a response, that doesn't count as a failure of the destination.
func TestClientLeavesDuringResponse(t *testing.T) {
	t.Parallel()
	f := gatewaytest.Start(t, "")
	large := strings.Repeat("x", 8<<20)
	ended := make(chan struct{}, 10)
	f.Put("gateway/clusters/c", strings.NewReplacer(`Threshold":3`, `Threshold":1`, `Throughput":3`, `Throughput":1`).Replace(
		gatewaytest.ClusterWithBreaker("", gatewaytest.Serve(t, func(w http.ResponseWriter, r *http.Request) {
			io.WriteString(w, large)
			ended <- struct{}{}
		}))))
	f.Put("gateway/routes/c", gatewaytest.OnCluster("/c", "c"))
	for range 5 {
		conn := open(f, "/c")
		if _, err := io.ReadFull(conn, make([]byte, 1000)); err != nil {
			t.Fatal(err)
		}
		conn.(*net.TCPConn).SetLinger(0)
		conn.Close()
		<-ended
	}
	if got := f.Get("/c"); got.StatusCode != 200 || len(got.Body) != len(large) {
		t.Errorf("after clients left: %d, %d bytes", got.StatusCode, len(got.Body))
	}
	if n := promtest.CollectAndCount(f.Gateway.Collector(), "grapevine_breaker_transitions_total"); n != 0 {
		t.Error("the breaker changed its state")
	}
}
