package backends_test

import (
	"context"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/net/http2"

	"grapevine/gateway/gatewaytest"
	"grapevine/gateway/tunnel"
	"grapevine/internal/testing/testutil"
)

// tunnelTo returns a dialer for a server that accepts 100 streams on each connection.
func tunnelTo(t *testing.T, handler http.HandlerFunc) gatewaytest.DialFunc {
	s := httptest.NewUnstartedServer(handler)
	s.Config.Protocols, s.Config.HTTP2 = new(http.Protocols), &http.HTTP2Config{MaxConcurrentStreams: 100}
	s.Config.Protocols.SetHTTP1(true)
	s.Config.Protocols.SetUnencryptedHTTP2(true)
	s.Start()
	t.Cleanup(s.Close)
	return func() (net.Conn, error) { return net.Dial("tcp", s.Listener.Addr().String()) }
}

// The instance refuses a request with GOAWAY, and then has no tunnel for a while. The request keeps its body.
func TestRequestWaitsForTunnel(t *testing.T) {
	leaving := gatewaytest.TCP(t, func(c net.Conn) {
		io.CopyN(io.Discard, c, int64(len(http2.ClientPreface)))
		frames := http2.NewFramer(c, c)
		frames.WriteSettings()
		for frame, err := frames.ReadFrame(); err == nil; frame, err = frames.ReadFrame() {
			if data, ok := frame.(*http2.DataFrame); ok && data.StreamEnded() {
				frames.WriteGoAway(0, http2.ErrCodeNo, nil)
			}
		}
	})
	echo := tunnelTo(t, func(w http.ResponseWriter, r *http.Request) { io.Copy(w, r.Body) })
	var dials atomic.Int32
	a := gatewaytest.StartWithTunnel(t, gatewaytest.DialFunc(func() (net.Conn, error) {
		switch dials.Add(1) {
		case 1:
			return net.Dial("tcp", strings.TrimPrefix(leaving, "http://"))
		case 2, 3:
			return nil, tunnel.ErrDisconnected
		}
		return echo()
	}))
	if got := a.Raw("POST /shop HTTP/1.1\nHost: x\nContent-Length: 5\n\nhello"); got.Body != "hello" {
		t.Errorf("got %d %q; want the request's body", got.StatusCode, got.Body)
	}
}

// instanceDialer is a tunneled.Dialer with a dialFunc for each instance.
type instanceDialer map[string]gatewaytest.DialFunc

func (d instanceDialer) Dial(ctx context.Context, instance string, p tunnel.Protocol) (net.Conn, context.Context, error) {
	return d[instance].Dial(ctx, instance, p)
}

// breaking returns a tunnel whose connection ends when a request arrives, as if its node had died or frozen.
func breaking(t *testing.T, requests *atomic.Int32) gatewaytest.DialFunc {
	address := gatewaytest.TCP(t, func(c net.Conn) {
		defer c.Close()
		io.CopyN(io.Discard, c, int64(len(http2.ClientPreface)))
		frames := http2.NewFramer(c, c)
		frames.WriteSettings()
		for frame, err := frames.ReadFrame(); err == nil; frame, err = frames.ReadFrame() {
			if _, ok := frame.(*http2.HeadersFrame); ok {
				requests.Add(1)
				return
			}
		}
	})
	return func() (net.Conn, error) { return net.Dial("tcp", strings.TrimPrefix(address, "http://")) }
}

// A request whose tunnel breaks before the response goes to another instance, if it can be repeated.
func TestRequestLeavesBrokenTunnel(t *testing.T) {
	for request, want := range map[string]int{
		"GET /shop HTTP/1.1\nHost: x\n\n":                      200,
		"DELETE /shop HTTP/1.1\nHost: x\n\n":                   200,
		"POST /shop HTTP/1.1\nHost: x\nContent-Length: 0\n\n":  502,
		"PUT /shop HTTP/1.1\nHost: x\nContent-Length: 2\n\nhi": 502,
	} {
		var lost atomic.Int32
		a := gatewaytest.StartWithTunnel(t, instanceDialer{"shop/t": breaking(t, &lost), "shop/u": tunnelTo(t, func(http.ResponseWriter, *http.Request) {})})
		a.Do(a.Own.Put(gatewaytest.InstanceKey("shop/u"), []byte(`{"path":"/shop","tunnel":true}`)))
		got := a.Raw(request)
		for lost.Load() == 0 && got.StatusCode == 200 {
			got = a.Raw(request)
		}
		if got.StatusCode != want || lost.Load() != 1 {
			t.Errorf("%q: got %d after %d lost attempts, want %d after one", request, got.StatusCode, lost.Load(), want)
		}
	}
}

// The only instance gets the request again when it has a new tunnel, but only once.
func TestRequestIsRepeatedOnNewTunnel(t *testing.T) {
	var lost, dials atomic.Int32
	broken, healthy := breaking(t, &lost), tunnelTo(t, func(http.ResponseWriter, *http.Request) {})
	a := gatewaytest.StartWithTunnel(t, gatewaytest.DialFunc(func() (net.Conn, error) {
		switch dials.Add(1) {
		case 1, 2, 3:
			return broken()
		case 4:
			return nil, tunnel.ErrDisconnected
		}
		return healthy()
	}))
	a.Get("/shop").WantProblem(t, 502, "bad_response")
	if got := a.Get("/shop"); got.StatusCode != 200 || lost.Load() != 3 {
		t.Errorf("got %d after %d lost attempts", got.StatusCode, lost.Load())
	}
}

// An instance that aborts a request has responded to it.
func TestAbortedRequestIsNotRepeated(t *testing.T) {
	var requests atomic.Int32
	a := gatewaytest.StartWithTunnel(t, tunnelTo(t, func(http.ResponseWriter, *http.Request) {
		requests.Add(1)
		panic(http.ErrAbortHandler)
	}))
	if a.Get("/shop").WantProblem(t, 502, "bad_response"); requests.Load() != 1 {
		t.Errorf("the instance got %d requests", requests.Load())
	}
}

func TestTunnelStaysDisconnected(t *testing.T) {
	a := gatewaytest.StartWithTunnel(t, gatewaytest.DialFunc(func() (net.Conn, error) { return nil, tunnel.ErrDisconnected }))
	a.Put("gateway/config/timeouts", `{"connect":"2m","timeout":"10ms"}`)
	for range 30 { // enough to open a breaker, if these requests counted as failures
		a.Get("/shop").WantProblem(t, 503, "tunnel_disconnected")
	}
}

func TestAddressIsPreferredToTunnel(t *testing.T) {
	a := gatewaytest.StartWithTunnel(t, tunnelTo(t, func(w http.ResponseWriter, r *http.Request) { io.WriteString(w, r.Proto) }))
	a.Announce("shop/d", "/shop", gatewaytest.Backend(t, "direct"))
	wantServed(a, "/shop", 4, "direct")
	a.Announce("shop/d", "/shop", testutil.RefusingURL())
	if got := a.Get("/shop"); got.Body != "HTTP/2.0" {
		t.Errorf("the address refuses connections: got %d %q from the tunnel", got.StatusCode, got.Body)
	}
}

func TestTunnelNeedsDialer(t *testing.T) {
	a := gatewaytest.StartWithTunnel(t, nil)
	a.Get("/shop").WantProblem(t, 503, "no_destination")
	if s := instance(a, "shop/t"); s.Use != "no" || !strings.Contains(s.Why, "gateways of agents") {
		t.Errorf("status: %+v", s)
	}
}

func TestHealthCheckThroughTunnel(t *testing.T) {
	checks := make(chan string, 1)
	a := gatewaytest.StartWithTunnel(t, tunnelTo(t, func(_ http.ResponseWriter, r *http.Request) {
		select {
		case checks <- r.Host + r.RequestURI:
		default:
		}
	}))
	a.Put("gateway/clusters/shop", `{"health":{"active":{"path":"/health","interval":"1s"}}}`)
	select {
	case got := <-checks:
		if got != "shop/health" {
			t.Errorf("the check requested %s", got)
		}
	case <-time.After(gatewaytest.WaitTimeout):
		t.Fatal("no health check has arrived")
	}
}

func TestTunnelAddsConnectionWhenFull(t *testing.T) {
	const requests = 130
	var arrived, dials atomic.Int32
	all := make(chan struct{})
	dial := tunnelTo(t, func(_ http.ResponseWriter, r *http.Request) {
		if arrived.Add(1) == requests {
			close(all)
		}
		select {
		case <-all:
		case <-r.Context().Done():
		}
	})
	a := gatewaytest.StartWithTunnel(t, gatewaytest.DialFunc(func() (net.Conn, error) { dials.Add(1); return dial() }))
	var clients sync.WaitGroup
	for range requests {
		clients.Go(func() {
			if got := a.Get("/shop"); got.StatusCode != 200 {
				t.Errorf("got %d %s", got.StatusCode, got.Body)
			}
		})
	}
	clients.Wait()
	if dials.Load() != 2 {
		t.Errorf("%d connections for %d requests; want 2", dials.Load(), requests)
	}
}
