package backends_test

import (
	"fmt"
	"net"
	"net/http"
	"testing"

	"grapevine/gateway/gatewaytest"
	"grapevine/internal/testing/porttest"
	"grapevine/internal/testing/testutil"
)

const retryOnce = `,"retry":{"attempts":1,"on":["503","reset"]}`

// The retry has failed at b, and waits for a. After each change, it goes to c, although b is free.
func TestWaitingRetryFollowsEachChange(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]string{
		"added":    `{"destinations":{"0":%[3]q,"a":%[1]q,"b":%[2]q},"maxConnections":1,"queue":{}}`,
		"replaced": `{"destinations":{"b":%[2]q,"c":%[3]q},"maxConnections":1,"queue":{}}`,
		"draining": `{"destinations":{"a":{"address":%[1]q,"status":"draining"},"b":%[2]q,"c":%[3]q},"maxConnections":1,"queue":{}}`,
		"no queue": `{"destinations":{"b":%[2]q,"c":%[3]q}}`,
	} {
		t.Run(name, func(t *testing.T) {
			s := newSlowBackends(t)
			a, b := s.start("a"), s.start("b")
			f := startQueue(t, oneAtATime(a, ""), retryOnce)
			first := f.Begin("/1")
			end := s.next("a/1")
			f.Put("gateway/clusters/c", fmt.Sprintf(`{"destinations":{"a":%q,"b":%q},"maxConnections":1,"queue":{}}`, a, b))
			second := f.Begin("/2")
			s.next("b/2") <- 503
			f.AwaitMetric(t, queueWaiting, 1)
			f.Put("gateway/clusters/c", fmt.Sprintf(change, a, b, s.start("c")))
			s.next("c/2") <- 200
			end <- 200
			wantStatuses(t, 200, first, second)
		})
	}
}

// The request is executed twice, wherever it begins.
func TestRetryBesideADestinationThatRefuses(t *testing.T) {
	t.Parallel()
	for _, hold := range []string{"", `,"hold":"200ms"`} {
		a := gatewaytest.NewRecorder(t, answering503)
		const cluster = `{"destinations":{"a":%q,"b":%q},"health":{"passive":{"enabled":false}}}`
		f := startQueue(t, fmt.Sprintf(cluster, a.URL, testutil.RefusingURL()), retryOnce+hold)
		for range 2 {
			f.WantStatus("/", 503)
			if got := take(a); len(got) != 2 {
				t.Errorf("with %q, the destination got %q", hold, got)
			}
		}
	}
}

// A request that crashes its backend doesn't receive further retries by being held.
func TestHoldKeepsTheCountOfRetries(t *testing.T) {
	t.Parallel()
	s := newSlowBackends(t)
	listener, err := net.Listen("tcp", porttest.Reserve(t))
	if err != nil {
		t.Fatal(err)
	}
	crashes := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		listener.Close()
		resets(0, w, r)
	})}
	go crashes.Serve(listener)
	defer crashes.Close()
	const cluster = `{"destinations":{"a":%q}}`
	f := startQueue(t, fmt.Sprintf(cluster, "http://"+listener.Addr().String()), retryOnce+`,"hold":"5m"`)
	request := f.Begin("/1")
	f.AwaitMetric(t, `grapevine_upstream_held_total{cluster="c"}`, 1)
	f.Put("gateway/clusters/c", fmt.Sprintf(cluster, s.start("a")))
	s.next("a/1") <- 503
	wantStatuses(t, 503, request)
}

// The TLS handshake with the silent destination never ends.
func TestConnectTimeoutMeansUnreached(t *testing.T) {
	t.Parallel()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	silent, good := "https://"+listener.Addr().String(), gatewaytest.Backend(t, "b")

	const one = `{"destinations":{"a":%q},"resilience":{"connectTimeout":"20ms"}}`
	f := startQueue(t, fmt.Sprintf(one, silent), `,"hold":"5m"`)
	request := f.Begin("/")
	f.AwaitMetric(t, `grapevine_upstream_held_total{cluster="c"}`, 1)
	f.Put("gateway/clusters/c", fmt.Sprintf(one, good))
	wantStatuses(t, 200, request)
}
