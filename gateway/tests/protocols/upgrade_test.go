package protocols_test

import (
	"bufio"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"grapevine/gateway/gatewaytest"
	"grapevine/internal/testing/testutil"
	"grapevine/kv"
)

// startUpgradeBackend starts a backend that sends response after each request's head, and then echoes what it
// receives.
func startUpgradeBackend(t *testing.T, response string) string {
	return gatewaytest.TCP(t, func(conn net.Conn) {
		defer conn.Close()
		reader := bufio.NewReader(conn)
		if _, err := http.ReadRequest(reader); err != nil {
			return
		}
		io.WriteString(conn, strings.ReplaceAll(response, "\n", "\r\n"))
		io.Copy(conn, reader)
	})
}

const asksForWebSocket = "GET /ws HTTP/1.1\r\nHost: x\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n"

// A WebSocket keeps the bytes that arrived with the handshake, survives changes of other routes, and counts as
// an active request until it ends.
func TestWebSocket(t *testing.T) {
	if gatewaytest.OverNetHTTP {
		t.Skip("net/http's server forwards no upgrades")
	}
	f := gatewaytest.Start(t, "")
	f.Put("gateway/routes/ws", gatewaytest.Route("/ws", startUpgradeBackend(t, "HTTP/1.1 101 Switching Protocols\nConnection: Upgrade\nUpgrade: websocket\n\nearly")))
	conn, err := net.Dial("tcp", f.Address)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	conn.SetDeadline(time.Now().Add(gatewaytest.WaitTimeout))
	io.WriteString(conn, asksForWebSocket+"first")
	reader := bufio.NewReader(conn)
	response, err := http.ReadResponse(reader, nil)
	if err != nil || response.StatusCode != 101 || response.Header.Get("Upgrade") != "websocket" || response.Header.Get("X-Correlation-Id") == "" {
		t.Fatalf("%v, %v", response, err)
	}
	expect := func(want string) {
		t.Helper()
		got := make([]byte, len(want))
		if _, err := io.ReadFull(reader, got); err != nil || string(got) != want {
			t.Fatalf("got %q, %v; want %q", got, err, want)
		}
	}
	expect("earlyfirst")
	f.AwaitMetric(t, `grapevine_upstream_in_flight{cluster="ws"}`, 1)
	f.Put("gateway/routes/other", gatewaytest.Route("/other", testutil.RefusingURL()))
	io.WriteString(conn, "again")
	expect("again")
	conn.Close()
	f.AwaitMetric(t, `grapevine_upstream_in_flight{cluster="ws"}`, 0)
}

// The gateway opens a tunnel only if the client requested an upgrade to websocket and the backend accepted
// exactly that.
func TestOnlyRequestedUpgrades(t *testing.T) {
	if gatewaytest.OverNetHTTP {
		t.Skip("net/http's server forwards no upgrades")
	}
	f := gatewaytest.Start(t, "")
	for _, tt := range []struct{ name, response, want string }{
		{"another protocol", "HTTP/1.1 101 Switching Protocols\nConnection: Upgrade\nUpgrade: foo\n\n", "502"},
		{"no protocol", "HTTP/1.1 101 Switching Protocols\n\n", "502"},
		{"refused", "HTTP/1.1 403 Forbidden\nContent-Length: 0\n\n", "403"},
	} {
		f.Put("gateway/routes/ws", gatewaytest.Route("/ws", startUpgradeBackend(t, tt.response)))
		if got := f.Raw(strings.TrimSuffix(strings.ReplaceAll(asksForWebSocket, "\r\n", "\n"), "\n") + "\n"); !strings.HasPrefix(got.Status, tt.want) {
			t.Errorf("%s: %s %s; want %s", tt.name, got.Status, got.Body, tt.want)
		}
	}
	f.Put("gateway/routes/b", gatewaytest.Route("/b", gatewaytest.Backend(t, "b")))
	got := f.Raw("GET /b HTTP/1.1\nHost: x\nConnection: Upgrade, HTTP2-Settings, close\nUpgrade: h2c\nHTTP2-Settings: AAMAAABkAAQAoAAAAAIAAAAA\n\n").Seen(t)
	if got.Header["Upgrade"] != nil || got.Header["Http2-Settings"] != nil {
		t.Errorf("the backend got %v", got.Header)
	}
}

// The response to an invalid request has a correlation id and is counted, like any other.
func TestRefusedRequests(t *testing.T) {
	if gatewaytest.OverNetHTTP {
		t.Skip("net/http's server responds to these itself")
	}
	f := gatewaytest.Start(t, "")
	f.Raw("GET / HTTP/1.1\nHost: x\nContent-Length: 3\nTransfer-Encoding: chunked\n\n0\n\n").WantProblem(t, 400, "length_and_coding")
	f.AwaitMetric(t, `grapevine_requests_total{class="4xx",route=""}`, 1)
}

func TestOtherUpgrades(t *testing.T) {
	if gatewaytest.OverNetHTTP {
		t.Skip("net/http's server forwards no upgrades")
	}
	f := gatewaytest.Start(t, "")
	switched := make(chan struct{}, 1)
	exec := gatewaytest.TCP(t, func(conn net.Conn) {
		defer conn.Close()
		reader := bufio.NewReader(conn)
		http.ReadRequest(reader)
		io.WriteString(conn, "HTTP/1.1 101 OK\r\nConnection: Upgrade\r\nUpgrade: TCP\r\n\r\n")
		switched <- struct{}{}
		io.Copy(conn, reader)
	})
	f.Routes(map[string]string{
		"exec":  gatewaytest.Forwarding(`"path":"/exec","upgrades":["tcp"]`, exec),
		"other": gatewaytest.Forwarding(`"path":"/other","upgrades":["tcp"]`, startUpgradeBackend(t, "HTTP/1.1 101 OK\nConnection: Upgrade\nUpgrade: h2c\n\n")),
		"plain": gatewaytest.Route("/plain", gatewaytest.Backend(t, "b")),
	})
	asks := func(path string) gatewaytest.Answer {
		return f.Raw("GET " + path + " HTTP/1.1\nHost: x\nConnection: Upgrade\nUpgrade: tcp\n\n")
	}
	if got := asks("/plain").Seen(t); got.Header["Upgrade"] != nil {
		t.Error("a route without upgrades forwarded the header")
	}
	if got := asks("/other"); got.StatusCode != 502 {
		t.Errorf("a switch to another protocol: got %d, want 502", got.StatusCode)
	}
	f.Put("gateway/config/edge", `{"maxLongLived":1}`)
	f.Put("gateway/config/timeouts", `{"clientBody":"1h"}`)

	// The backend switches before it has the body, which must still precede the bytes of the new protocol.
	conn, err := net.Dial("tcp", f.Address)
	gatewaytest.MustSucceed(t, err)
	defer conn.Close()
	conn.SetDeadline(time.Now().Add(gatewaytest.WaitTimeout))
	io.WriteString(conn, "POST /exec HTTP/1.1\r\nHost: x\r\nConnection: Upgrade\r\nUpgrade: tcp\r\nContent-Length: 2\r\n\r\n\x81")
	<-switched
	io.WriteString(conn, "\x00\x82\x00") // these would be whole frames of a WebSocket
	reader := bufio.NewReader(conn)
	if response, err := http.ReadResponse(reader, nil); err != nil || response.StatusCode != 101 || response.Header.Get("Upgrade") != "tcp" {
		t.Fatalf("%v, %v", response, err)
	}
	if got, err := reader.Peek(4); string(got) != "\x81\x00\x82\x00" {
		t.Fatalf("got %q, %v", got, err)
	}
	asks("/exec").WantProblem(t, 503, "too_many_connections")
	f.Put("gateway/maintenance", `{"enabled":true,"grace":"0s"}`)
	if got, _ := io.ReadAll(reader); len(got) != 4 {
		t.Errorf("got %q; want no close frame", got)
	}

	for _, protocol := range []string{"h2c", "H2C", "h2c-14", "h2", "HTTP/2.0", "TLS/1.2", "tcp, h2c", ""} {
		if f.Check(kv.Put("gateway/routes/r", []byte(gatewaytest.Forwarding(`"path":"/r","upgrades":["`+protocol+`"]`, testutil.RefusingURL())))) == nil {
			t.Errorf("%q was accepted", protocol)
		}
	}
}
