package backends_test

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	promtest "github.com/prometheus/client_golang/prometheus/testutil"

	"grapevine/gateway/gatewaytest"
	"grapevine/internal/testing/testutil"
)

func take(r *gatewaytest.Recorder) []string {
	r.Mu.Lock()
	defer r.Mu.Unlock()
	list := r.List
	r.List = nil
	return list
}

func answering503(_ int, w http.ResponseWriter, _ *http.Request) { w.WriteHeader(503) }
func answering200(_ int, _ http.ResponseWriter, _ *http.Request) {}
func hangs(_ int, _ http.ResponseWriter, r *http.Request)        { <-r.Context().Done() }
func resets(_ int, w http.ResponseWriter, r *http.Request) {
	conn, _, err := http.NewResponseController(w).Hijack()
	if err == nil {
		conn.(*net.TCPConn).SetLinger(0)
		conn.Close()
	}
}

func retrying(retry string, backends ...string) string {
	list := `"` + strings.Join(backends, `","`) + `"`
	return fmt.Sprintf(`{"path":"/r","timeout":"5m","backends":[%s],"retry":%s}`, list, retry)
}

const retryAll = `{"attempts":1,"on":["connect","reset","timeout","503"],"perTryTimeout":"1m"}`

// attempts describes what the two destinations received, and the response status.
type attempts struct {
	first, second string
	status        int
}

// askFor sends a request and returns the response status. It supports HEAD.
func askFor(f *gatewaytest.Fixture, method, path string, fields ...string) int {
	f.T.Helper()
	if method != "HEAD" {
		return f.Ask(method, path, fields...).StatusCode
	}
	response, err := http.Head("http://" + f.Address + path)
	if err != nil {
		f.T.Fatal(err)
	}
	return response.StatusCode
}

// putStartingAt puts a route whose id and path are path, anew until its rotation starts at the address.
func putStartingAt(f *gatewaytest.Fixture, address, path, route string) {
	f.T.Helper()
	for range 100 {
		if f.Put("gateway/routes"+path, route); f.Explain(path).Forward.Chosen == address {
			return
		}
		f.Delete("gateway/routes" + path)
	}
	f.T.Fatalf("the rotation of %s never starts at %s", path, address)
}

// The first destination fails in different ways. A POST is executed at most once (traefik#3285). Idempotent requests are
// sent to the other destination as well, with their body.
func TestRetry(t *testing.T) {
	t.Parallel()
	for name, fails := range map[string]func(int, http.ResponseWriter, *http.Request){
		"503": answering503, "hangs": hangs, "resets": resets,
	} {
		t.Run(name, func(t *testing.T) {
			f := gatewaytest.Start(t, "")
			bad, good := gatewaytest.NewRecorder(t, fails), gatewaytest.NewRecorder(t, answering200)
			status := map[string]int{"503": 503, "hangs": 504, "resets": 502}[name]
			routes := 0
			for _, tt := range []struct {
				method, body, field string
				again               bool
			}{
				{"GET", "", "", true},
				{"DELETE", "", "", true},
				{"HEAD", "", "", true},
				{"PUT", "hello", "Content-Length: 5", true},
				{"PUT", "5\nhello\n0\n", "Transfer-Encoding: chunked", true},
				{"POST", "hello", "Content-Length: 5", false},
				{"POST", "hello", "Content-Length: 5\nIdempotency-Key: k", false},
				{"POST", "", "Content-Length: 0", false},
				{"PATCH", "", "", false},
				{"LOCK", "", "", false},
			} {
				fields := []string{"X-Gateway-Attempt: 7", "x_gateway_attempt: 7"}
				if tt.field != "" {
					fields = append(fields, tt.field)
				}
				sent := ""
				if tt.body != "" {
					sent = "hello"
					fields = append(fields, "", strings.TrimSuffix(tt.body, "\n"))
					if strings.Contains(tt.field, "chunked") {
						fields[len(fields)-1] += "\n"
					}
				}
				want := attempts{fmt.Sprintf("%s %s ", tt.method, sent), "", status}
				if tt.again {
					want.second, want.status = fmt.Sprintf("%s %s 2", tt.method, sent), 200
				}
				for within := 100 * time.Millisecond; ; within *= 4 {
					path := fmt.Sprint("/r", routes)
					routes++
					policy := strings.Replace(retryAll, "1m", within.String(), 1)
					putStartingAt(f, bad.URL, path, strings.Replace(retrying(policy, bad.URL, good.URL), "/r", path, 1))
					response := askFor(f, tt.method, path, fields...)
					got := attempts{strings.Join(take(bad), ","), strings.Join(take(good), ","), response}
					if got == want {
						break
					}
					if within > 5*time.Second { // a short timeout may be too short for the healthy destination on a busy machine
						t.Errorf("%s %q: %+v; want %+v", tt.method, tt.field, got, want)
						break
					}
				}
			}
		})
	}
	http.DefaultTransport.(*http.Transport).CloseIdleConnections()
}

// lateBodyIsRetried sends a body only after the head has been forwarded. last is X-Gateway-Attempt of the last attempt.
func lateBodyIsRetried(size int, last string) func(*trial) {
	return func(t *trial) {
		t.route = `"retry":{"attempts":2,"on":["503"]}`
		t.serve(func(w http.ResponseWriter, r *http.Request) {
			body, _ := io.ReadAll(r.Body)
			w.WriteHeader(503)
			fmt.Fprintf(w, "%s %s", r.Header.Get("X-Gateway-Attempt"), body)
		})
		body := strings.Repeat("abcdefg", size)[:size]
		withoutLength := io.MultiReader(strings.NewReader(body))
		t.want(t.do(t.request("PUT", "/", withoutLength, "Expect: 100-continue")), 503, last+" "+body)
	}
}

func TestRetryOfABodyInPieces(t *testing.T) {
	f := gatewaytest.Start(t, "")
	bad, good := gatewaytest.NewRecorder(t, answering503), gatewaytest.NewRecorder(t, answering200)
	putStartingAt(f, bad.URL, "/r", retrying(retryAll, bad.URL, good.URL))
	conn, err := net.Dial("tcp", f.Address)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	conn.SetDeadline(time.Now().Add(gatewaytest.WaitTimeout))
	io.WriteString(conn, "PUT /r HTTP/1.1\r\nHost: x\r\nContent-Length: 6\r\n\r\nhel")
	testutil.Eventually(t, "the request is forwarded", func() bool { return inFlight(f, "/r")[bad.URL] == 1 })
	io.WriteString(conn, "lo!")
	response, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if err != nil || response.StatusCode != 200 {
		t.Fatalf("got %v, %v; want the second destination's 200", response, err)
	}
	if first, second := take(bad), take(good); !slices.Equal(first, []string{"PUT hello! "}) || !slices.Equal(second, []string{"PUT hello! 2"}) {
		t.Errorf("the destinations got %q and %q", first, second)
	}
}

// Without a retry policy, nothing is sent twice. If there is no other destination, the same one is tried again
// after a pause.
func TestRetryDestinations(t *testing.T) {
	t.Parallel()
	f := gatewaytest.Start(t, "")
	only := gatewaytest.NewRecorder(t, func(n int, w http.ResponseWriter, _ *http.Request) {
		if n < 3 {
			w.WriteHeader(503)
		}
	})
	f.Put("gateway/routes/r", gatewaytest.Route("/r", only.URL))
	if got := f.Get("/r"); got.StatusCode != 503 || len(take(only)) != 1 {
		t.Errorf("without a policy: %d", got.StatusCode)
	}
	f.Put("gateway/routes/r", retrying(`{"attempts":5,"on":["503"]}`, only.URL))
	if got, had := f.Get("/r"), take(only); got.StatusCode != 200 || !slices.Equal(had, []string{"GET  ", "GET  2", "GET  3"}) {
		t.Errorf("got %d after %q", got.StatusCode, had)
	}
	dead := testutil.RefusingURL()
	f.Put("gateway/routes/r", retrying(`{"attempts":2}`, dead))
	f.Get("/r").WantProblem(t, 503, "no_healthy_destination")
	f.Ask("POST", "/r", "Content-Length: 1", "", "x").WantProblem(t, 503, "no_healthy_destination") // this request reached no backend either
	want := `# HELP grapevine_upstream_retries_total Retries by a route's retry policy, by the failure that caused them: connect, reset, timeout or status.
# TYPE grapevine_upstream_retries_total counter
grapevine_upstream_retries_total{cluster="r",reason="connect"} 4
grapevine_upstream_retries_total{cluster="r",reason="status"} 2
`
	if err := promtest.CollectAndCompare(f.Gateway.Collector(), strings.NewReader(want), "grapevine_upstream_retries_total"); err != nil {
		t.Error(err)
	}
}

// If all requests fail, retries increase the load only slightly.
func TestRetryBudget(t *testing.T) {
	t.Parallel()
	f := gatewaytest.Start(t, "")
	var calls, now, most, ended atomic.Int64
	const clients = 50
	arrived, decided := make(chan struct{}), make(chan struct{})
	backend := gatewaytest.Serve(t, func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("X-Gateway-Attempt") == "" {
			if calls.Add(1) == clients {
				close(arrived) // all requests are active, so they fail together
			}
			<-arrived
		} else {
			if n := now.Add(1); n > most.Load() {
				most.Store(n)
			}
			<-decided
			now.Add(-1)
		}
		w.WriteHeader(503)
	})
	f.Put("gateway/routes/r", retrying(`{"attempts":3,"on":["503"],"budgetPercent":10}`, backend))
	var all sync.WaitGroup
	for range clients {
		all.Go(func() {
			if got := f.Get("/r"); got.StatusCode != 503 {
				t.Errorf("got %d", got.StatusCode)
			}
			ended.Add(1)
		})
	}
	testutil.Eventually(t, "each request is retried or has ended", func() bool { return now.Load()+ended.Load() == clients })
	close(decided)
	all.Wait()
	if n := most.Load(); n == 0 || n > clients/10 {
		t.Errorf("%d concurrent retries of %d requests", n, clients)
	}
	if n := promtest.CollectAndCount(f.Gateway.Collector(), "grapevine_upstream_retries_denied_total"); n != 1 {
		t.Error("no retry was denied")
	}
}

// When a retry ends, it frees its slot in the retry budget, and its connection slot at the destination whose
// response was dropped.
func TestRetryReleasesBudgetAndConnection(t *testing.T) {
	t.Parallel()
	f := gatewaytest.Start(t, "")
	only := gatewaytest.NewRecorder(t, func(n int, w http.ResponseWriter, _ *http.Request) {
		if n%2 == 1 {
			w.WriteHeader(503)
		}
	})
	f.Put("gateway/clusters/c", fmt.Sprintf(`{"destinations":{"a":%q},"maxConnections":1}`, only.URL))
	f.Put("gateway/routes/r", `{"path":"/r","cluster":"c","retry":{"attempts":1,"on":["503"]}}`)
	for n := range 2 * 3 { // twice the minimum budget
		deadline := time.Now().Add(gatewaytest.WaitTimeout)
		got := f.Get("/r")
		for ; got.StatusCode == 503 && strings.Contains(got.Body, "overloaded") && time.Now().Before(deadline); got = f.Get("/r") {
			// The slot of an earlier request may be freed shortly after its client got the response.
			if n == 0 {
				t.Fatal("the first request was refused")
			}
			<-time.After(5 * time.Millisecond)
		}
		if got.StatusCode != 200 {
			t.Fatalf("request %d: %d %s", n, got.StatusCode, got.Body)
		}
	}
}

// A request is not retried if its cluster's breaker has opened, because the breaker applies to all destinations
// of the cluster.
func TestRetryStopsAtTheBreaker(t *testing.T) {
	f := gatewaytest.Start(t, "")
	one, two := gatewaytest.NewRecorder(t, answering503), gatewaytest.NewRecorder(t, answering503)
	f.Put("gateway/clusters/c", gatewaytest.ClusterWithBreaker("", one.URL, two.URL))
	f.Put("gateway/routes/r", `{"path":"/r","cluster":"c","retry":{"attempts":1,"on":["503"]}}`)
	for range 3 {
		if got := f.Get("/r"); got.StatusCode != 503 || got.Body != "" {
			t.Errorf("got %d %q", got.StatusCode, got.Body)
		}
	}
	if n := len(take(one)) + len(take(two)); n != 6 {
		t.Errorf("%d attempts for three requests; want two each", n)
	}
	f.Get("/r").WantProblem(t, 503, "circuit_open")
	if n := len(take(one)) + len(take(two)); n != 0 {
		t.Errorf("%d attempts while the breaker is open", n)
	}
}

// A request is not retried either if other requests opened the breaker during the first attempt.
func TestRetrySeesTheBreakerOpen(t *testing.T) {
	f := gatewaytest.Start(t, "")
	began, release := make(chan struct{}), make(chan struct{})
	bad := gatewaytest.NewRecorder(t, func(n int, w http.ResponseWriter, r *http.Request) {
		if n == 1 {
			close(began)
			<-release
		}
		w.WriteHeader(503)
	})
	f.Put("gateway/clusters/c", gatewaytest.ClusterWithBreaker("", bad.URL))
	f.Put("gateway/routes/r", `{"path":"/r","cluster":"c","retry":{"attempts":1,"on":["503"]}}`)
	f.Put("gateway/routes/once", gatewaytest.OnCluster("/once", "c"))
	ended := make(chan int)
	go func() { ended <- f.Get("/r").StatusCode }()
	<-began
	for range 3 {
		f.Get("/once")
	}
	f.Get("/once").WantProblem(t, 503, "circuit_open")
	close(release)
	if status := <-ended; status != 503 {
		t.Errorf("got %d", status)
	}
	if n := len(take(bad)); n != 4 {
		t.Errorf("%d attempts for four requests; want one each", n)
	}
}

// The breaker counts each request once, by its final result. If one destination is down and another one
// responds, the breaker stays closed.
func TestBreakerCountsRequests(t *testing.T) {
	f := gatewaytest.Start(t, "")
	f.Put("gateway/clusters/c", gatewaytest.ClusterWithBreaker("", testutil.RefusingURL(), newStatusBackend(t).url))
	f.Put("gateway/routes/r", gatewaytest.OnCluster("/r", "c"))
	for range 12 {
		if got := f.Get("/r"); got.StatusCode != 200 {
			t.Fatalf("got %d %q", got.StatusCode, got.Body)
		}
	}
}

func TestGetGoesToAnotherInstanceOnlyIfNothingWasAnswered(t *testing.T) {
	for answer, want := range map[string]int64{"": 2, "HTTP/1.1 200 OK\r\n": 1, "not HTTP\r\n\r\n": 1} {
		var executions atomic.Int64
		breaks := func(w http.ResponseWriter, _ *http.Request) {
			executions.Add(1)
			conn, _, err := http.NewResponseController(w).Hijack()
			if err != nil {
				t.Error(err)
				return
			}
			io.WriteString(conn, answer)
			conn.Close()
		}
		f := gatewaytest.Start(t, "")
		f.Put("gateway/routes/r", gatewaytest.Route("/r", gatewaytest.Serve(t, breaks), gatewaytest.Serve(t, breaks), gatewaytest.Serve(t, breaks)))
		f.WantStatus("/r", http.StatusBadGateway)
		if got := executions.Load(); got != want {
			t.Errorf("after %q: got %d executions, want %d", answer, got, want)
		}
	}
}
