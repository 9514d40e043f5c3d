package backends_test

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"grapevine/gateway/gatewaytest"
	"grapevine/internal/testing/testutil"
)

// Requests over the concurrency limit are refused at once and don't reach a backend. When a request ends,
// another one is accepted. Active requests still count after unrelated changes of the configuration.
func TestLimitsInFlight(t *testing.T) {
	t.Parallel()
	const ofRoute, ofCluster = `grapevine_route_shed_total{route="r"}`, `grapevine_upstream_shed_total{cluster="c"}`
	for name, keys := range map[string][3]string{
		"route":       {`{"path":"/r","cluster":"c","limits":{"maxConcurrent":2}}`, `{"destinations":{"a":"BACKEND"}}`, ofRoute},
		"cluster":     {gatewaytest.OnCluster("/r", "c"), `{"destinations":{"a":"BACKEND"},"maxConcurrent":2}`, ofCluster},
		"destination": {gatewaytest.OnCluster("/r", "c"), `{"destinations":{"a":"BACKEND"},"maxConnections":2}`, ofCluster},
	} {
		t.Run(name, func(t *testing.T) {
			f, h := gatewaytest.Start(t, ""), gatewaytest.NewHeldBackend(t)
			f.Put("gateway/clusters/c", strings.Replace(keys[1], "BACKEND", h.URL, 1))
			f.Put("gateway/routes/r", keys[0])
			first, second := f.Occupy(h, "/r"), f.Occupy(h, "/r")
			f.Put("gateway/routes/x", gatewaytest.OnCluster("/x", "c"))
			f.Put("gateway/routes/r", strings.Replace(keys[0], "{", `{"description":"changed",`, 1))
			before := h.Calls.Load()
			for range 3 {
				got := f.Get("/r")
				got.WantProblem(t, 503, "overloaded")
				if got.Header.Get("Retry-After") == "" {
					t.Error("503 without Retry-After")
				}
			}
			if h.Calls.Load() != before {
				t.Error("the backend got a refused request")
			}
			f.WantMetric(keys[2], 3)
			h.Release <- struct{}{}
			h.Release <- struct{}{}
			if a, b := <-first, <-second; a != 200 || b != 200 {
				t.Errorf("the active requests got %d and %d", a, b)
			}
			close(h.Release)
			if got := f.Get("/r"); got.StatusCode != 200 {
				t.Errorf("after the active requests ended, a request got %d", got.StatusCode)
			}
		})
	}
}

// Each request frees its slot exactly once: after many requests, the limit still holds.
func TestLimitSlotsAreFreedOnce(t *testing.T) {
	t.Parallel()
	f := gatewaytest.Start(t, "")
	began := make(chan struct{}, 10)
	url := gatewaytest.Serve(t, func(_ http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/held" {
			began <- struct{}{}
			<-r.Context().Done()
		}
	})
	for name, keys := range map[string][2]string{
		"route":       {`,"limits":{"maxConcurrent":1}`, ""},
		"cluster":     {"", `,"maxConcurrent":1`},
		"destination": {"", `,"maxConnections":1`},
	} {
		f.Put("gateway/clusters/c", fmt.Sprintf(`{"destinations":{"a":%q}%s}`, url, keys[1]))
		f.Put("gateway/routes/r", fmt.Sprintf(`{"path":"/{**rest}","cluster":"c"%s}`, keys[0]))
		for i := range 5 {
			if got := f.Get("/"); got.StatusCode != 200 {
				t.Fatalf("%s: sequential request %d got %d", name, i+1, got.StatusCode)
			}
		}
		held := open(f, "/held")
		testutil.Receive(t, "the event", began)
		f.Get("/").WantProblem(t, 503, "overloaded")
		held.Close()
		f.Unfinished.Wait(t, held)
		if got := f.Get("/"); got.StatusCode != 200 {
			t.Fatalf("%s: the slot of a client that left is not free: got %d", name, got.StatusCode)
		}
	}
}

// A destination at its connection limit is skipped if another one has room.
func TestFullDestinationIsSkipped(t *testing.T) {
	f := gatewaytest.Start(t, "")
	one, two := gatewaytest.NewHeldBackend(t), gatewaytest.NewHeldBackend(t)
	f.Put("gateway/clusters/c", fmt.Sprintf(`{"destinations":{"a":%q,"b":%q},"maxConnections":1,"loadBalancing":"hash","hashOn":"path"}`, one.URL, two.URL))
	f.Put("gateway/routes/r", gatewaytest.OnCluster("/r", "c")) // this cluster prefers the same destination for all these requests
	var results []<-chan int
	for range 2 {
		status := make(chan int, 1)
		go func() { status <- f.Get("/r").StatusCode }()
		results = append(results, status)
		select {
		case <-one.Began:
		case <-two.Began:
		}
	}
	if one.Calls.Load() != 1 || two.Calls.Load() != 1 {
		t.Errorf("the destinations got %d and %d requests; want one each", one.Calls.Load(), two.Calls.Load())
	}
	f.Get("/r").WantProblem(t, 503, "overloaded")
	close(one.Release)
	close(two.Release)
	for _, status := range results {
		if got := <-status; got != 200 {
			t.Errorf("got %d", got)
		}
	}
}

const bodyLimit = `{"path":"/r","backends":[%q],"limits":{"maxBodyBytes":"1KB"}}`

// If Content-Length exceeds the limit, the request is refused before anything is forwarded, even if the client
// waits for 100 Continue.
func TestBodyLimitByLength(t *testing.T) {
	f := gatewaytest.Start(t, "")
	m := newStatusBackend(t)
	f.Put("gateway/routes/r", fmt.Sprintf(bodyLimit, m.url))
	if got := f.Ask("POST", "/r", "Content-Length: 1000", "", strings.Repeat("x", 1000)); got.StatusCode != 200 {
		t.Errorf("1000 bytes: %d %q", got.StatusCode, got.Body)
	}
	f.Ask("POST", "/r", "Content-Length: 1001", "", strings.Repeat("x", 1001)).WantProblem(t, 413, "body_too_large")
	f.Ask("POST", "/r", "Content-Length: 9000000000", "Expect: 100-continue").WantProblem(t, 413, "body_too_large")
	if n := m.calls.Load(); n != 1 {
		t.Errorf("the backend got %d requests", n)
	}
}

// If a chunked body exceeds the limit while it is forwarded, the backend sees an incomplete request, and the
// client gets one response.
func TestBodyLimitInChunks(t *testing.T) {
	t.Parallel()
	f := gatewaytest.Start(t, "")
	type got struct {
		n   int64
		err error
	}
	half, received := make(chan struct{}, 10), make(chan got, 10) // half receives a value after the first 500 bytes of a body
	f.Put("gateway/routes/r", fmt.Sprintf(bodyLimit, gatewaytest.Serve(t, func(w http.ResponseWriter, r *http.Request) {
		n, err := io.CopyN(io.Discard, r.Body, 500)
		if err == nil {
			half <- struct{}{}
			var rest int64
			rest, err = io.Copy(io.Discard, r.Body)
			n += rest
		}
		received <- got{n, err}
	})))
	chunks := func(sizes ...int) (body string) {
		for _, size := range sizes {
			body += fmt.Sprintf("%x\n%s\n", size, strings.Repeat("x", size))
		}
		return body
	}
	fits := f.Ask("POST", "/r", "Transfer-Encoding: chunked", "", chunks(400, 600)+"0\n")
	<-half
	if at := <-received; fits.StatusCode != 200 || at.n != 1000 || at.err != nil {
		t.Errorf("1000 bytes: %d, and the backend had %+v", fits.StatusCode, at)
	}
	conn, err := net.Dial("tcp", f.Address)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	conn.SetDeadline(time.Now().Add(gatewaytest.WaitTimeout))
	io.WriteString(conn, "POST /r HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n\r\n"+strings.ReplaceAll(chunks(500), "\n", "\r\n"))
	<-half
	io.WriteString(conn, strings.ReplaceAll(chunks(500, 500), "\n", "\r\n"))
	all, err := io.ReadAll(conn)
	if errors.Is(err, os.ErrDeadlineExceeded) {
		t.Error("the connection was not closed")
	}
	if n := strings.Count(string(all), "HTTP/1.1 "); n != 1 || !strings.HasPrefix(string(all), "HTTP/1.1 413 ") {
		t.Errorf("got %d answers: %q", n, all)
	}
	if at := <-received; at.err == nil || at.n > 1000 {
		t.Errorf("the backend got an incomplete body of %d bytes that looked complete, %v", at.n, at.err)
	}
	whole := f.Ask("POST", "/r", "Transfer-Encoding: chunked", "", chunks(1001)+"0\n") // completely in memory
	whole.WantProblem(t, 413, "body_too_large")
	select {
	case at := <-received:
		if at.err == nil {
			t.Errorf("the backend got an incomplete body of %d bytes that looked complete", at.n)
		}
	case <-time.After(50 * time.Millisecond): // the backend received nothing
	}
}

// If a body exceeds the limit after the response has begun, the request and the response are both cut off. There
// is no second response.
func TestBodyLimitAfterResponseHead(t *testing.T) {
	f := gatewaytest.Start(t, "")
	f.Put("gateway/routes/r", fmt.Sprintf(bodyLimit, gatewaytest.Serve(t, func(w http.ResponseWriter, r *http.Request) {
		http.NewResponseController(w).EnableFullDuplex()
		w.Write([]byte("early"))
		w.(http.Flusher).Flush()
		io.Copy(io.Discard, r.Body)
	})))
	conn, err := net.Dial("tcp", f.Address)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	conn.SetDeadline(time.Now().Add(gatewaytest.WaitTimeout))
	io.WriteString(conn, "POST /r HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n\r\n1\r\nx\r\n")
	reader := bufio.NewReader(conn)
	response, err := http.ReadResponse(reader, nil)
	if err != nil || response.StatusCode != 200 {
		t.Fatalf("got %v, %v", response, err)
	}
	io.WriteString(conn, "400\r\n"+strings.Repeat("x", 1024)+"\r\n0\r\n\r\n")
	body, err := io.ReadAll(response.Body)
	if err == nil || string(body) != "early" {
		t.Errorf("the incomplete response %q looks complete, %v", body, err)
	}
}
