package routing_test

import (
	"errors"
	"net"
	"os"
	"strings"
	"testing"
	"time"

	"grapevine/gateway/gatewaytest"
)

func TestKeepAliveOfClients(t *testing.T) {
	f := gatewaytest.Start(t, "")
	if got := f.Gateway.KeepAlive(); got != 620*time.Second {
		t.Errorf("default keep-alive is %v", got)
	}
	f.Put("gateway/config/timeouts", `{"keepAlive":"90s"}`)
	if got := f.Gateway.KeepAlive(); got != 90*time.Second {
		t.Errorf("got %v, want 90s", got)
	}
}

// The limits for clients also apply to existing connections.
func TestClientLimits(t *testing.T) {
	f := gatewaytest.Start(t, "")
	f.Put("gateway/routes/r", `{"path":"/r","respond":{"body":"hello"}}`)
	long := "X-Long: " + strings.Repeat("x", 3000)
	if got := f.Get("/r", long); got.StatusCode != 200 {
		t.Errorf("with the defaults: %d", got.StatusCode)
	}
	f.Put("gateway/config/timeouts", `{"maxHeadBytes":"2KiB","clientHead":"3s"}`)
	if gatewaytest.OverNetHTTP {
		return
	}
	f.Get("/r", long).WantProblem(t, 431, "head_too_large")
	if got := f.Get("/r"); got.StatusCode != 200 {
		t.Errorf("a short head: %d", got.StatusCode)
	}
	if got := f.Gateway.Limits(); got.HeadTimeout != 3*time.Second || got.BodyTimeout != 0 {
		t.Errorf("limits: %+v", got)
	}
}

// At the limit, idle connections are closed for new ones, and active connections stay.
func TestMaxConnections(t *testing.T) {
	if gatewaytest.OverNetHTTP {
		t.Skip("only package http1 limits connections")
	}
	f, h := gatewaytest.Start(t, ""), gatewaytest.NewHeldBackend(t)
	f.Put("gateway/routes/slow", `{"path":"/slow","backends":["`+h.URL+`"]}`)
	f.Put("gateway/routes/r", `{"path":"/r","respond":{}}`)
	f.Put("gateway/config/edge", `{"maxConnections":2}`)
	first, second := f.Occupy(h, "/slow"), f.Occupy(h, "/slow")
	refused, err := net.Dial("tcp", f.Address)
	if err != nil {
		t.Fatal(err)
	}
	defer refused.Close()
	refused.SetReadDeadline(time.Now().Add(gatewaytest.WaitTimeout))
	if n, err := refused.Read(make([]byte, 1)); n > 0 || errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("a connection above the limit: read %d bytes, %v", n, err)
	}
	h.Release <- struct{}{}
	h.Release <- struct{}{}
	if a, b := <-first, <-second; a != 200 || b != 200 {
		t.Errorf("the active requests got %d and %d", a, b)
	}
}
