package backends_test

import (
	"io"
	"net"
	"net/http"
	"strings"
	"testing"

	"grapevine/gateway"
	"grapevine/gateway/exchange"
	"grapevine/gateway/gatewaytest"
	"grapevine/internal/testing/testutil"
)

// If a client leaves at any point, the backend's request is canceled, and the exchange counts as ended by the
// client. It is neither a backend failure nor an invalid request.
func TestClientLeavesAtAnyPoint(t *testing.T) {
	t.Parallel()
	if gatewaytest.OverNetHTTP {
		t.Skip("net/http's server doesn't notice a half-closed connection")
	}
	ended := make(gatewaytest.Ends, 1)
	f := gatewaytest.Start(t, "", func(g *gateway.Gateway) {
		g.Use(func(next exchange.Handler) exchange.Handler {
			return exchange.HandlerFunc(func(x *exchange.Exchange) {
				x.OnFinish(ended)
				next.Serve(x)
			})
		})
	})
	arrived, cancelled := make(chan struct{}, 1), make(chan struct{}, 1)
	f.Put("gateway/routes/r", gatewaytest.Route("/{**r}", gatewaytest.Serve(t, func(w http.ResponseWriter, r *http.Request) {
		defer func() { cancelled <- struct{}{} }()
		if r.URL.Path == "/download" {
			w.WriteHeader(200)
			http.NewResponseController(w).Flush()
		}
		var piece [1]byte
		if r.ContentLength != 0 {
			r.Body.Read(piece[:])
		}
		arrived <- struct{}{}
		if r.ContentLength != 0 {
			io.Copy(io.Discard, r.Body)
			return
		}
		<-r.Context().Done()
	})))
	for _, row := range []struct {
		name, request string
		status        int // 0 if the client left
	}{
		{"waiting", "GET /wait HTTP/1.1\nHost: x\n\n", 0},
		{"uploading", "POST /upload HTTP/1.1\nHost: x\nContent-Length: 100\n\nabc", 0},
		{"uploading chunks", "POST /upload HTTP/1.1\nHost: x\nTransfer-Encoding: chunked\n\n3\nabc\n", 0},
		{"uploading half a chunk", "POST /upload HTTP/1.1\nHost: x\nTransfer-Encoding: chunked\n\n30\nabc", 0},
		{"downloading", "GET /download HTTP/1.1\nHost: x\n\n", 200},
	} {
		for how, leave := range map[string]func(*net.TCPConn) error{
			"closes":      (*net.TCPConn).Close,
			"half closes": (*net.TCPConn).CloseWrite,
			"is cut off":  func(c *net.TCPConn) error { c.SetLinger(0); return c.Close() },
		} {
			conn, err := net.Dial("tcp", f.Address)
			if err != nil {
				t.Fatal(err)
			}
			defer conn.Close()
			io.WriteString(conn, strings.ReplaceAll(row.request, "\n", "\r\n"))
			testutil.Receive(t, "the event", arrived)
			if row.status != 0 { // here the client leaves after the response's head
				if _, err := conn.Read(make([]byte, 1)); err != nil {
					t.Fatal(err)
				}
			}
			if err := leave(conn.(*net.TCPConn)); err != nil {
				t.Fatal(err)
			}
			testutil.Receive(t, "the event", cancelled)
			if got := <-ended; got.Status != row.status || got.Err == nil || row.status == 0 && got.Reason != "client_gone" {
				t.Errorf("%s, %s: ended with %d %q, %v", row.name, how, got.Status, got.Reason, got.Err)
			}
		}
	}
	f.AwaitMetric(t, `grapevine_requests_total{class="499",route="r"}`, 12)
	f.AwaitMetric(t, `grapevine_requests_total{class="4xx",route="r"}`, 0)
	f.AwaitMetric(t, `grapevine_upstream_failures_total{cluster="r",phase="exchange"}`, 0)
}

// A malformed body gets a response with the client's error.
func TestMalformedUpload(t *testing.T) {
	f := gatewaytest.Start(t, "")
	f.Put("gateway/routes/r", gatewaytest.Route("/r", gatewaytest.Backend(t, "b")))
	f.Raw("POST /r HTTP/1.1\nHost: x\nTransfer-Encoding: chunked\n\n3\nabcd\n0\n\n").WantProblem(t, 400, "bad_request_body")
}
