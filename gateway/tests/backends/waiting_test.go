package backends_test

import (
	"bufio"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"testing"
	"time"

	"grapevine/gateway"
	"grapevine/gateway/gatewaytest"
	"grapevine/gateway/spec"
)

// oneAtATime returns a cluster with a queue for the destination a. more contains further fields.
func oneAtATime(address, more string) string {
	return fmt.Sprintf(`{"destinations":{"a":%q},"maxConnections":1,"queue":{"timeout":"1h"}%s}`, address, more)
}

// While a is busy, b takes a request only if it is as good.
func TestQueueWithEachStateOfADestination(t *testing.T) {
	t.Parallel()
	for state, takes := range map[string]bool{
		`"region":"near"`:                     true,
		`"region":"near","weight":5`:          true,
		`"region":"near","weight":0`:          false,
		`"region":"near","status":"degraded"`: false,
		`"region":"near","status":"draining"`: false,
		`"region":"far"`:                      false,
	} {
		t.Run(state, func(t *testing.T) {
			s := newSlowBackends(t)
			f := gatewaytest.StartWith(t, gatewaytest.NewStore(t), gateway.Options{Static: gatewaytest.Parse(t, ""), Region: "near"})
			const cluster = `{"destinations":{"a":{"address":%q,"region":"near"}%s},"maxConnections":1,"queue":{"timeout":"1h"}}`
			a := s.start("a")
			f.Put("gateway/clusters/c", fmt.Sprintf(cluster, a, ""))
			f.Put("gateway/routes/r", gatewaytest.OnCluster("/{**rest}", "c"))
			first := f.Begin("/1")
			end := s.next("a/1")
			f.Put("gateway/clusters/c", fmt.Sprintf(cluster, a, fmt.Sprintf(`,"b":{"address":%q,%s}`, s.start("b"), state)))
			second := f.Begin("/2")
			if takes {
				s.next("b/2") <- 200
				end <- 200
			} else {
				f.AwaitMetric(t, queueWaiting, 1)
				end <- 200
				s.next("a/2") <- 200
			}
			wantStatuses(t, 200, first, second)
		})
	}
}

func TestQueueUsesAStandbyForADestinationThatRefuses(t *testing.T) {
	t.Parallel()
	const cluster = `{"destinations":{"a":"http://127.0.0.1:1","b":{"address":%q,"status":"degraded"}},"maxConnections":1,"queue":{}}`
	f := startQueue(t, fmt.Sprintf(cluster, gatewaytest.Backend(t, "b")), "")
	for range 3 {
		f.WantStatus("/", 200)
	}
}

// One request is at the backend and one waits. Only the limits of their route and client count both.
func TestQueueWithEachOtherLimit(t *testing.T) {
	t.Parallel()
	const global = `{"globalConcurrencyLimit":2}`
	for name, test := range map[string]struct {
		edge, route string
		same, other int // the status of a third request to the same route, and to another; 0: none is sent
	}{
		"gateway":            {global, "", 0, 200},
		"gateway with cache": {global, `,"cache":{}`, 0, 200},
		"route":              {`{}`, `,"limits":{"maxConcurrent":2}`, 503, 200},
		"client":             {`{}`, `,"limits":{"maxConcurrentPerClient":2}`, 503, 200},
		"rate":               {`{"permitLimit":2,"window":"1h"}`, "", 429, 429},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSlowBackends(t)
			f := startQueue(t, oneAtATime(s.start("a"), ""), test.route)
			f.Put("gateway/routes/other", `{"path":"/other","respond":{}}`)
			f.Put("gateway/config/edge", test.edge)
			first := f.Begin("/1")
			end := s.next("a/1")
			second := f.Begin("/2")
			f.AwaitMetric(t, queueWaiting, 1)
			for start := time.Now(); f.Get("/other").StatusCode != test.other; { // the count of the queue rises first
				if time.Since(start) > gatewaytest.WaitTimeout {
					t.Fatalf("another route doesn't answer with %d", test.other)
				}
			}
			if test.same != 0 {
				f.WantStatus("/3", test.same)
			}
			end <- 200
			s.next("a/2") <- 200
			wantStatuses(t, 200, first, second)
		})
	}
}

// The timeouts of the gateway's own calls and gRPC deadlines end a wait. That of a route doesn't.
func TestQueueWithEachTimeout(t *testing.T) {
	t.Parallel()
	s := newSlowBackends(t)
	f := startQueue(t, oneAtATime(s.start("a"), ""), "")
	f.Put("gateway/routes/auth", `{"path":"/auth","respond":{},"forwardAuth":{"cluster":"c","timeout":"20ms"}}`)
	// After three times its timeout, a copy is canceled instead. A pause of the machine must not reach both limits.
	f.Put("gateway/routes/mirror", fmt.Sprintf(`{"path":"/mirror","backends":[%q],"mirror":{"cluster":"c","percent":100,"timeout":"2s"}}`, gatewaytest.Backend(t, "b")))
	f.Put("gateway/routes/short", `{"path":"/short","cluster":"c","timeout":"1ms"}`)
	first := f.Begin("/1")
	end := s.next("a/1")
	short := f.Begin("/short")
	f.AwaitMetric(t, queueWaiting, 1)
	f.Get("/auth").WantProblem(t, 503, "forward_auth_failed")
	f.WantStatus("/mirror", 200)
	f.AwaitMetric(t, `grapevine_mirror_dropped_total{reason="deadline_exceeded",route="mirror"}`, 1)
	if got := f.GrpcStatus("/call", nil, "Grpc-Timeout: 20m"); got[:1] != "4" {
		t.Errorf("a call with a deadline got %s", got)
	}
	f.WantMetric(queueWaiting, 1)
	end <- 200
	wantStatuses(t, 200, first)
	wantStatuses(t, 504, short)
}

func TestMaintenanceEndsAWait(t *testing.T) {
	t.Parallel()
	for _, cluster := range []string{"", "c"} {
		for _, route := range []string{"", `,"cache":{}`} {
			s := newSlowBackends(t)
			f := startQueue(t, oneAtATime(s.start("a"), ""), route)
			first := f.Begin("/1")
			end := s.next("a/1")
			second := f.Begin("/2")
			f.AwaitMetric(t, queueWaiting, 1)
			f.Maintain(cluster, `{"enabled":true,"grace":"1h"}`)
			second().WantProblem(t, 503, "maintenance")
			end <- 200
			wantStatuses(t, 200, first)
		}
		f := startQueue(t, `{"destinations":{"a":"http://127.0.0.1:1"}}`, `,"hold":"5m"`)
		held := f.Begin("/")
		f.AwaitMetric(t, `grapevine_upstream_held_total{cluster="c"}`, 1)
		f.Maintain(cluster, `{"enabled":true,"grace":"1h"}`)
		held().WantProblem(t, 503, "maintenance")
	}
}

// The mirror shows the signature from before the wait.
func TestIdentityIsSignedAfterTheWait(t *testing.T) {
	t.Parallel()
	signed, release := make(chan string, 4), make(chan struct{})
	record := func(_ http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/2" {
			signed <- r.Header.Get("X-Gw-Identity")
		} else {
			signed <- ""
			<-release
		}
	}
	f := gatewaytest.StartWith(t, gatewaytest.NewStore(t), gateway.Options{Static: gatewaytest.Parse(t, ""), Secrets: gatewaytest.PlainSecrets{}})
	f.Put("gateway/secrets/key", `{"value":"0123456789012345678901234567890123456789"}`)
	f.Put("gateway/config/identity", `{"signed":{"key":"secret:key"}}`)
	f.Put("gateway/consumers/ann", `{"keys":["`+gatewaytest.KeyHash("key")+`"]}`)
	f.Put("gateway/clusters/c", oneAtATime(gatewaytest.Serve(t, record), ""))
	f.Put("gateway/clusters/copies", fmt.Sprintf(`{"destinations":{"a":%q}}`, gatewaytest.Serve(t, record)))
	f.Put("gateway/routes/first", gatewaytest.OnCluster("/1", "c"))
	f.Put("gateway/routes/second", `{"path":"/2","cluster":"c","credentials":{"apiKey":{}},"mirror":{"cluster":"copies","percent":100}}`)
	first := f.Begin("/1")
	<-signed
	second := f.Begin("/2", "X-API-Key: key")
	before := <-signed
	f.AwaitMetric(t, queueWaiting, 1)
	close(release)
	if after := <-signed; after == before || after == "" || before == "" {
		t.Errorf("the identity was %q before the wait, and %q after it", before, after)
	}
	wantStatuses(t, 200, first, second)
}

func TestDownloadHoldsNoPlaceAtTheBackend(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	gatewaytest.MustSucceed(t, os.WriteFile(filepath.Join(dir, "big"), nil, 0o600))
	gatewaytest.MustSucceed(t, os.Truncate(filepath.Join(dir, "big"), 1<<30))
	backend := gatewaytest.Serve(t, func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Cache-Control", "no-store")
		if r.URL.Path == "/download" {
			w.Header().Set("X-Accel-Redirect", "/in/big")
		}
	})
	for _, limit := range []string{`"maxConnections":1`, `"maxConcurrent":1`, `"maxConnections":1,"queue":{}`, `"maxConcurrent":1,"queue":{}`} {
		for _, cache := range []string{"", `,"cache":{}`} {
			if cache != "" && limit[len(limit)-1] != '}' { // the fetch gives up its place a moment later
				continue
			}
			f := gatewaytest.Start(t, fmt.Sprintf(`{"clusters":{"c":{"destinations":{"a":%q},%s}},
				"routes":{"r":{"path":"/{**rest}","cluster":"c","sendFile":{"directories":{"/in":%q}}%s}}}`, backend, limit, dir, cache))
			conn, err := net.Dial("tcp", f.Address)
			gatewaytest.MustSucceed(t, err)
			fmt.Fprint(conn, "GET /download HTTP/1.1\r\nHost: x\r\n\r\n")
			download, err := http.ReadResponse(bufio.NewReader(conn), nil)
			gatewaytest.MustSucceed(t, err)
			if got := f.Get("/").StatusCode; got != 200 || download.ContentLength != 1<<30 {
				t.Errorf("%s%s: got %d during a download of %d bytes", limit, cache, got, download.ContentLength)
			}
			conn.Close()
			download.Body.Close()
		}
	}
}

func TestAbandonedRequestKeepsItsPlace(t *testing.T) {
	t.Parallel()
	for _, route := range []string{"", `,"cache":{}`, `,"retry":{"attempts":1,"on":["502"]}`} {
		s := newSlowBackends(t)
		f := startQueue(t, oneAtATime(s.start("a"), `,"finishAbandoned":true`), `,"timeout":"1h"`+route)
		var conns [2]net.Conn
		for i := range conns {
			var err error
			conns[i], err = net.Dial("tcp", f.Address)
			gatewaytest.MustSucceed(t, err)
		}
		fmt.Fprint(conns[0], "GET /1 HTTP/1.1\r\nHost: x\r\n\r\n")
		end := s.next("a/1")
		conns[0].Close()
		// A second client leaves later, so the gateway has noticed the first when that is out of the queue.
		fmt.Fprint(conns[1], "GET /2 HTTP/1.1\r\nHost: x\r\n\r\n")
		f.AwaitMetric(t, queueWaiting, 1)
		conns[1].Close()
		f.AwaitMetric(t, `grapevine_queue_rejected_total{cluster="c",reason="canceled"}`, 1)
		third := f.Begin("/3")
		f.AwaitMetric(t, queueWaiting, 1)
		end <- 502
		s.next("a/3") <- 200
		wantStatuses(t, 200, third)
	}
}

func TestStopDoesNotWaitForAnAbandonedRequest(t *testing.T) {
	t.Parallel()
	s := newSlowBackends(t)
	f := startQueue(t, oneAtATime(s.start("a"), `,"finishAbandoned":true`), `,"timeout":"1h"`)
	conn, err := net.Dial("tcp", f.Address)
	gatewaytest.MustSucceed(t, err)
	fmt.Fprint(conn, "GET /1 HTTP/1.1\r\nHost: x\r\n\r\n")
	s.next("a/1")
	conn.Close()
	f.Gateway.Drain()
	f.AwaitMetric(t, `grapevine_requests_unserved_total{outcome="abandoned",route="r"}`, 1)
}

func TestQueueWithHashHasANotice(t *testing.T) {
	t.Parallel()
	for more, want := range map[string]int{"": 0, `,"loadBalancing":"hash"`: 1} {
		decoded, err := spec.Decode("gateway/clusters/c", []byte(oneAtATime("http://127.0.0.1:1", more)), spec.FormJSON)
		if err != nil || len(decoded.Notices) != want {
			t.Errorf("with %q, the notices are %v, %v", more, decoded.Notices, err)
		}
	}
}
