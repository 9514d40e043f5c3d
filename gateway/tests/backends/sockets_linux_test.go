//go:build !portable

package backends_test

import (
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/coder/websocket"

	"grapevine/gateway"
	"grapevine/gateway/gatewaytest"
	"grapevine/internal/testing/testutil"
	"grapevine/kv"
	"grapevine/kv/ephemeral"
)

// socketDir returns a directory whose path is short enough for sockets.
func socketDir(t *testing.T) string {
	dir, err := os.MkdirTemp("", "s")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	return dir
}

// serveSocket starts a backend for HTTP/1.1 and HTTP/2 on a unix socket.
func serveSocket(t *testing.T, path string, handler http.HandlerFunc) (address string, server *http.Server) {
	t.Helper()
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		t.Fatal(err)
	}
	l, err := net.Listen("unix", path)
	if err != nil {
		t.Fatal(err)
	}
	server = &http.Server{Handler: handler, Protocols: gatewaytest.OnlyHTTP2()}
	server.Protocols.SetHTTP1(true)
	go server.Serve(l)
	t.Cleanup(func() { server.Close() })
	return "unix://" + path, server
}

func sayProtocol(w http.ResponseWriter, r *http.Request) { fmt.Fprint(w, r.Proto, " ", r.Host) }

// quietPeers is a cluster in which OwnNode has a neighbor that reports nothing.
type quietPeers struct{}

func (quietPeers) CutOff() bool { return true }

func (quietPeers) Gateways() (string, []string, <-chan struct{}) {
	return gatewaytest.OwnNode, []string{gatewaytest.OwnNode, "node2"}, nil
}
func (quietPeers) Put(kv.Key, []byte) error { return nil }
func (quietPeers) Withdraw(...kv.Key) error { return nil }

func TestSocketBackend(t *testing.T) {
	t.Parallel()
	dir := socketDir(t)
	large := strings.Repeat("0123456789", 100_000)
	address, _ := serveSocket(t, dir+"/s", func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/ws":
			if c, err := websocket.Accept(w, r, nil); err == nil {
				gatewaytest.EchoSocket(t.Context(), c)
				c.CloseNow()
			}
		case "/large":
			w.Header().Set("Content-Length", fmt.Sprint(len(large)))
			io.WriteString(w, large)
		default:
			sayProtocol(w, r)
		}
	})
	f := gatewaytest.StartWith(t, gatewaytest.NewStore(t), gateway.Options{SocketRoots: []string{dir}})
	f.Put("gateway/routes/r", `{"path":"/app/{**r}","pathRemovePrefix":"/app","cluster":"c"}`)
	for mode, protocol := range map[string]string{"auto": "HTTP/1.1", "on": "HTTP/2.0"} {
		f.Put("gateway/clusters/c", `{"destinations":{"a":"`+address+`"},"http2":"`+mode+`"}`)
		if got := f.Raw("GET /app/ HTTP/1.1\nHost: shop.test\n\n").Body; got != protocol+" shop.test" {
			t.Errorf("%s: got %q", mode, got)
		}
		if got := f.Raw("GET /app/ HTTP/1.0\n\n").Body; got != protocol+" localhost" {
			t.Errorf("%s, without a host: got %q", mode, got)
		}
		if got := f.Get("/app/large").Body; got != large {
			t.Errorf("%s: got %d of %d bytes", mode, len(got), len(large))
		}
		if _, got := f.MustCall(gatewaytest.GrpcClient(t), "/app/call", strings.NewReader("x")); !strings.HasPrefix(got, "HTTP/2.0") {
			t.Errorf("%s, gRPC: got %q", mode, got)
		}
		if gatewaytest.OverNetHTTP { // it forwards no upgrades
			continue
		}
		c, _, err := websocket.Dial(t.Context(), "ws://"+f.Address+"/app/ws", nil)
		if err != nil {
			t.Fatal(err)
		}
		c.Write(t.Context(), websocket.MessageText, []byte("hello"))
		if _, got, err := c.Read(t.Context()); string(got) != "hello" {
			t.Errorf("%s, WebSocket: got %q, %v", mode, got, err)
		}
		c.CloseNow()
	}
}

func TestSocketHealth(t *testing.T) {
	t.Parallel()
	dir := socketDir(t)
	var host atomic.Value
	handler := func(_ http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/alive" {
			host.Store(r.Host)
		}
	}
	address, server := serveSocket(t, dir+"/s", handler)
	f := gatewaytest.StartWith(t, gatewaytest.NewStore(t), gateway.Options{SocketRoots: []string{dir}, Peers: quietPeers{}})
	f.Put("gateway/clusters/active", `{"destinations":{"a":"`+address+`"},"health":{"active":{"path":"/alive","interval":"1s","healthyAfter":1,"unhealthyAfter":1}}}`)
	f.Put("gateway/routes/passive", gatewaytest.Route("/passive", address))
	await := func(health string) {
		testutil.Eventually(t, health, func() bool {
			c, _ := f.Gateway.Table().Cluster("active")
			return c.Destinations[0].Health == health
		})
	}
	await("healthy")
	if got := host.Load(); got != "localhost" {
		t.Errorf("the check has the host %q", got)
	}
	server.Close()
	await("unhealthy")
	requestUntil(f, "/passive", func() bool { return len(f.Gateway.FailedDestinations()) == 2 })
	serveSocket(t, dir+"/s", handler)
	await("healthy")
	if got := f.Get("/passive"); got.StatusCode != 200 {
		t.Errorf("after a restart: got %d", got.StatusCode)
	}
}

func TestSocketsThatAreNotAllowed(t *testing.T) {
	t.Parallel()
	dir, log := socketDir(t), new(testutil.Log)
	allowed, _ := serveSocket(t, dir+"/app/s", sayProtocol)
	outside, _ := serveSocket(t, dir+"/app2/s", sayProtocol)
	own, _ := serveSocket(t, dir+"/app/own", sayProtocol)
	if err := os.Symlink("../app2/s", dir+"/app/link"); err != nil {
		t.Fatal(err)
	}
	link := "unix://" + dir + "/app/link"
	static := fmt.Sprintf(`{routes: {outside: {path: /outside, backends: [%q]}, link: {path: /link, cluster: link}}, clusters: {link: {destinations: {a: %q}}}}`, outside, link)
	f := gatewaytest.StartWith(t, gatewaytest.NewStore(t), gateway.Options{Static: gatewaytest.Parse(t, static), SocketRoots: []string{dir + "/app"}, Logger: slog.New(slog.NewTextHandler(log, nil))})
	f.Gateway.ProtectSocket(dir + "/app/own")
	for _, path := range []string{"/outside", "/link"} { // these leave idle connections
		if got := f.Get(path); got.StatusCode != 200 {
			t.Fatalf("%s of the file: got %d", path, got.StatusCode)
		}
	}
	f.Put("gateway/routes/outside", gatewaytest.Route("/outside", outside))
	f.Put("gateway/clusters/link", `{"destinations":{"a":"`+link+`"}}`)
	f.Put("gateway/routes/own", gatewaytest.Route("/own", own))
	if got := f.Gateway.FailedDestinations(); len(got) != 1 || got[0].Address != outside {
		t.Errorf("failed destinations: %v", got)
	}
	for id, why := range map[string]string{"outside": "start it with --socket-root " + dir + "/app2", "link": "a symbolic link leads out", "own": "gives access to the agent"} {
		f.Get("/"+id).WantProblem(t, 503, "no_healthy_destination")
		status, _ := f.Gateway.Table().Cluster(id)
		testutil.Contains(t, status.Destinations[0].Why, why)
		testutil.Contains(t, fmt.Sprint(f.Gateway.Table().Lint()), why)
		if len(log.Lines("destination is not allowed", why)) != 1 {
			t.Errorf("%s: the log has %s", id, log)
		}
	}
	notices := f.LintWrite(kv.Put("gateway/routes/new", []byte(gatewaytest.Route("/new", outside))))
	testutil.Contains(t, fmt.Sprint(notices), "--socket-root")

	f.Put("gateway/routes/outside", gatewaytest.Route("/outside", outside, allowed))
	for range 2 {
		if got := f.Get("/outside"); got.StatusCode != 200 {
			t.Errorf("with another destination: got %d", got.StatusCode)
		}
	}
	f.Delete("gateway/routes/outside")
	if got := f.Gateway.FailedDestinations(); len(got) != 0 {
		t.Errorf("failed destinations after the route is gone: %v", got)
	}
}

// An announced socket is a file on the host of its node.
func TestAnnouncedSockets(t *testing.T) {
	t.Parallel()
	dir := socketDir(t)
	address, _ := serveSocket(t, dir+"/app/s", sayProtocol)
	outside, _ := serveSocket(t, dir+"/s", sayProtocol)
	a := gatewaytest.AnnounceTo(t, gatewaytest.StartWith(t, gatewaytest.NewStore(t), gateway.Options{SocketRoots: []string{dir + "/app"}, Peers: quietPeers{}}))
	other(a, "node2", 1, ephemeral.Op{Key: gatewaytest.InstanceKey("shop/far"), Value: []byte(gatewaytest.Values("/shop", address, "startedAt", `"2020-01-02T00:00:00Z"`))})
	a.Get("/shop").WantProblem(t, 503, "no_destination")
	a.Announce("shop/near", "/shop", address, "startedAt", `"2020-01-01T00:00:00Z"`)
	if got := a.Get("/shop"); got.StatusCode != 200 {
		t.Errorf("with an instance of this node: got %d", got.StatusCode)
	}
	if far := instance(a, "shop/far"); far.Use != "no" || !strings.Contains(far.Why, "another node") {
		t.Errorf("the other node's instance: %+v", far)
	}
	if got := a.Gateway.FailedDestinations(); len(got) != 0 {
		t.Errorf("failed destinations: %v", got)
	}
	withdraw(a, "shop/near")
	a.Get("/shop").WantProblem(t, 503, "no_destination")

	a.Announce("out/a", "/out", outside)
	a.Get("/out").WantProblem(t, 503, "no_healthy_destination")
	_, notices := a.Gateway.Effective("out")
	testutil.Contains(t, fmt.Sprint(notices), "--socket-root")
}
