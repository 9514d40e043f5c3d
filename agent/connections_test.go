package agent_test

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/quic-go/quic-go/http3"

	"grapevine/gateway/certs"
	"grapevine/gateway/certs/certstest"
	"grapevine/internal/base/systemd"
	"grapevine/internal/testing/testutil"
)

// connectionKind is a way to keep an exchange open. Its backend sends "first", and "last" when it is released.
type connectionKind struct {
	name, method, upgrade, contentType string
	protocols                          string // the major versions of HTTP that have it
	subscribes                         bool
}

var connectionKinds = []connectionKind{
	{name: "websocket", method: "GET", upgrade: "websocket", protocols: "12", subscribes: true},
	{name: "feed", method: "GET", contentType: "text/event-stream", protocols: "123", subscribes: true},
	{name: "answer", method: "POST", contentType: "text/event-stream", protocols: "123"},
	{name: "exec", method: "GET", upgrade: "SPDY/3.1", protocols: "1"},
	{name: "download", method: "GET", contentType: "text/plain", protocols: "123"},
	{name: "grpc", method: "POST", contentType: "application/grpc", protocols: "23"},
}

// firstPart is also a WebSocket frame, so that a close frame can follow it.
const firstPart, closeFrame = "\x81\x05first", "\x88\x02\x03\xe9"

func startStreamBackend(t *testing.T, release <-chan struct{}) string {
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var out io.Writer = w
		left := r.Context().Done()
		if upgrade := r.Header.Get("Upgrade"); upgrade != "" {
			conn, _, err := http.NewResponseController(w).Hijack()
			if err != nil {
				t.Error(err)
				return
			}
			defer conn.Close()
			fmt.Fprintf(conn, "HTTP/1.1 101 OK\r\nUpgrade: %s\r\nConnection: Upgrade\r\n\r\n%s", upgrade, firstPart)
			out, left = conn, t.Context().Done()
		} else {
			w.Header().Set("Content-Type", r.URL.Query().Get("type"))
			io.WriteString(w, firstPart)
			w.(http.Flusher).Flush()
		}
		select {
		case <-release:
			io.WriteString(out, "last")
		case <-left:
		}
	}))
	server.Config.Protocols = new(http.Protocols)
	server.Config.Protocols.SetHTTP1(true)
	server.Config.Protocols.SetUnencryptedHTTP2(true)
	server.Start()
	t.Cleanup(server.Close)
	return server.URL
}

// open begins an exchange on a connection of its own, and reads the first part. rest waits for the end.
func (k connectionKind) open(t *testing.T, protocol rune, address string) (rest func() string) {
	t.Helper()
	request, err := http.NewRequestWithContext(t.Context(), k.method, "http://"+address+"/?type="+k.contentType, nil)
	if err != nil {
		t.Fatal(err)
	}
	request.Header.Set("Content-Type", k.contentType)
	var transport http.RoundTripper = &http.Transport{DisableKeepAlives: k.upgrade == ""}
	switch protocol {
	case '2':
		protocols := new(http.Protocols)
		protocols.SetUnencryptedHTTP2(true)
		transport = &http.Transport{Protocols: protocols, DialContext: func(ctx context.Context, network, address string) (net.Conn, error) {
			conn, err := new(net.Dialer).DialContext(ctx, network, address)
			if err == nil {
				t.Cleanup(func() { conn.Close() })
			}
			return conn, err
		}}
	case '3':
		quic := &http3.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true, ServerName: "shop.example.com"}}
		t.Cleanup(func() { quic.Close() })
		transport, request.URL.Scheme = quic, "https"
	}
	if k.upgrade != "" && protocol == '2' {
		transport = extendedConnect(k.upgrade)
	} else if k.upgrade != "" {
		request.Header = http.Header{"Connection": {"Upgrade"}, "Upgrade": {k.upgrade}, "Sec-Websocket-Version": {"13"}, "Sec-Websocket-Key": {"dGhlIHNhbXBsZSBub25jZQ=="}}
	}
	response, err := transport.RoundTrip(request)
	if err != nil {
		t.Fatalf("%s in HTTP/%c: %v", k.name, protocol, err)
	}
	t.Cleanup(func() { response.Body.Close() })
	first := make([]byte, len(firstPart))
	if _, err := io.ReadFull(response.Body, first); string(first) != firstPart {
		t.Fatalf("%s in HTTP/%c: %d %q, %v", k.name, protocol, response.StatusCode, first, err)
	}
	return func() string {
		defer response.Body.Close()
		got, err := io.ReadAll(response.Body)
		if err != nil || response.Trailer.Get("Grpc-Status") != "" {
			return "cut off"
		}
		return string(got)
	}
}

// Subscriptions end cleanly while requests go on. Only a maintenance ends both.
func TestEachKindOfConnectionThroughEachEnd(t *testing.T) {
	const routes = `routes: {all: {path: /, listeners: [http, https, other], upgrades: [SPDY/3.1], backends: [%q]}}`
	pair := certstest.NewAuthority(t, "Test Root").Issue(t, "shop.example.com")
	for _, event := range []string{"stop", "restart", "removal", "maintenance"} {
		t.Run(event, func(t *testing.T) {
			t.Parallel()
			release := make(chan struct{})
			without := fmt.Sprintf(routes, startStreamBackend(t, release))
			c := config(t)
			c.Drain, c.HTTPS, c.HTTP3 = time.Hour, "127.0.0.1:0", "127.0.0.1:0"
			c.Certificates = []certs.Location{{Cert: file(t, "shop.pem", string(pair.CertPEM())+string(pair.KeyPEM()))}}
			c.ConfigFiles = []string{file(t, "gateway.yaml", without+"\nlisteners: {other: 'http://127.0.0.1:0'}")}
			if event == "restart" {
				c.Manager = systemd.New("", 0)
			}
			n := start(t, c)
			if event == "stop" {
				n.KeepSubscriptions(time.Second)
			}
			listeners := map[rune]string{'1': "other", '2': "other", '3': "http3"}
			var early, late []func()
			for _, k := range connectionKinds {
				for _, protocol := range k.protocols {
					if event == "removal" && protocol == '3' {
						continue
					}
					rest, want := k.open(t, protocol, n.Addresses()[listeners[protocol]]), k.end(event)
					check := func() {
						if got := rest(); got != want {
							t.Errorf("%s in HTTP/%c ended with %q, want %q", k.name, protocol, got, want)
						}
					}
					if want == "last" {
						late = append(late, check)
					} else {
						early = append(early, check)
					}
				}
			}
			switch event {
			case "removal":
				write(t, c.ConfigFiles[0], strings.Replace(without, ", other", "", 1))
				if err := n.Reload(); err != nil {
					t.Fatal(err)
				}
			case "maintenance":
				n.set("gateway/maintenance", `{"enabled":true,"grace":"0s"}`)
			default:
				n.stop()
			}
			for _, check := range early {
				check()
			}
			close(release)
			for _, check := range late {
				check()
			}
			if event == "removal" {
				testutil.Contains(t, n.get("admin", "/metrics").body, `grapevine_requests_unserved_total{outcome="refused",route="all"} 0`)
			}
			if err := n.stopped(); err != nil || strings.Contains(n.log.String(), "aborted") {
				t.Errorf("the agent stopped with %v; its log:\n%s", err, n.log)
			}
		})
	}
}

// end returns what the client reads after the first part.
func (k connectionKind) end(event string) string {
	switch {
	case k.upgrade == "websocket":
		return closeFrame
	case event == "maintenance" && k.upgrade != "":
		return ""
	case event == "maintenance":
		return "cut off"
	case k.subscribes:
		return ""
	}
	return "last"
}

// The requests that a restarting node has accepted meanwhile can finish too.
func TestStandInFinishesItsRequests(t *testing.T) {
	first, second := make(chan struct{}), make(chan struct{})
	c := config(t)
	c.Manager, c.Drain = systemd.New("", 0), time.Hour
	c.ConfigFiles = []string{file(t, "gateway.yaml", fmt.Sprintf("routes: {a: {path: /, methods: [GET], backends: [%q]}, b: {path: /, methods: [POST], backends: [%q]}}",
		startStreamBackend(t, first), startStreamBackend(t, second)))}
	n := start(t, c)
	address := n.Addresses()["http"]
	download := connectionKind{method: "GET"}.open(t, '1', address)
	n.stop()
	n.log.Await(t, "serving new connections")
	answer := connectionKind{method: "POST"}.open(t, '1', address)
	close(first)
	download()
	for strings.Count(n.log.String(), "serving new connections") < 2 && len(n.done) == 0 {
		n.ask("http", "GET", "/alive", "") // waits for the second stand-in
	}
	close(second)
	if got := answer(); got != "last" {
		t.Errorf("the answer ended with %q", got)
	}
	if err := n.wait(); err != nil {
		t.Error(err)
	}
}
