package protocols_test

import (
	"bufio"
	"bytes"
	"crypto/rand"
	"fmt"
	"io"
	"net"
	"net/http"
	"strconv"
	"strings"
	"testing"

	"grapevine/gateway/gatewaytest"
)

// An event stream to an HTTP/2 client changes to another way of reading after a few events. Each event must still arrive
// before the next one is sent, and only a complete stream may look complete.
func TestEventStreamOverHTTP2(t *testing.T) {
	for name, c := range map[string]struct {
		last, want string
		reset, ok  bool
	}{
		"complete":      {last: "3\r\nend\r\n0\r\n\r\n", want: "end", ok: true},
		"a large event": {last: "9000\r\n" + strings.Repeat("a", 0x9000) + "\r\n0\r\n\r\n", want: strings.Repeat("a", 0x9000), ok: true},
		"closed":        {last: "3\r\nend\r\n"},
		"reset":         {last: "3\r\nend\r\n", reset: true},
		"malformed":     {last: "3\r\nend\r\nx\r\n"},
	} {
		t.Run(name, func(t *testing.T) {
			accepted := make(chan net.Conn, 1)
			backend := gatewaytest.TCP(t, func(conn net.Conn) {
				http.ReadRequest(bufio.NewReader(conn))
				io.WriteString(conn, "HTTP/1.1 200 OK\r\nContent-Type: text/event-stream\r\nTransfer-Encoding: chunked\r\n\r\n")
				accepted <- conn
			})
			f := gatewaytest.Start(t, "")
			f.Put("gateway/routes/r", gatewaytest.Route("/events", backend))
			response, err := gatewaytest.GrpcClient(t).Get("http://" + f.Address + "/events")
			gatewaytest.MustSucceed(t, err)
			defer response.Body.Close()
			conn := (<-accepted).(*net.TCPConn)
			for i := range 10 {
				want := fmt.Sprintf("data: %d\n\n", i)
				fmt.Fprintf(conn, "%x\r\n%s\r\n", len(want), want)
				got := make([]byte, len(want))
				if _, err := io.ReadFull(response.Body, got); err != nil || string(got) != want {
					t.Fatalf("got %q, %v; want %q", got, err, want)
				}
			}
			io.WriteString(conn, c.last)
			if c.reset {
				conn.SetLinger(0)
			}
			conn.Close()
			if rest, err := io.ReadAll(response.Body); (err == nil) != c.ok || c.ok && string(rest) != c.want {
				t.Errorf("the stream ended with %d bytes and %v", len(rest), err)
			}
		})
	}
}

// The kernel moves the part of such a body that has arrived with its head.
func TestBodiesOfMiddleSize(t *testing.T) {
	body := make([]byte, 900<<10)
	rand.Read(body)
	backend := gatewaytest.Serve(t, func(w http.ResponseWriter, r *http.Request) {
		size, _ := strconv.Atoi(r.URL.RawQuery)
		w.Header().Set("Content-Length", r.URL.RawQuery)
		w.Write(body[:size])
	})
	f := gatewaytest.Start(t, "")
	f.Put("gateway/routes/r", gatewaytest.Route("/body", backend))
	client := &http.Client{Transport: new(http.Transport)}
	defer client.CloseIdleConnections()
	for size := 20 << 10; size < len(body); size += size / 5 {
		response, err := client.Get(fmt.Sprintf("http://%s/body?%d", f.Address, size))
		gatewaytest.MustSucceed(t, err)
		if got, err := io.ReadAll(response.Body); err != nil || !bytes.Equal(got, body[:size]) {
			t.Errorf("got %d of %d bytes, or other ones: %v", len(got), size, err)
		}
	}
}
