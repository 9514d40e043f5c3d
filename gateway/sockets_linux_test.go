//go:build !portable

package gateway_test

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
	"grapevine/gateway/spec"
	"grapevine/internal/testing/testutil"
	"grapevine/kv"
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
	server = &http.Server{Handler: handler, Protocols: onlyHTTP2()}
	server.Protocols.SetHTTP1(true)
	go server.Serve(l)
	t.Cleanup(func() { server.Close() })
	return "unix://" + path, server
}

func sayProtocol(w http.ResponseWriter, r *http.Request) { fmt.Fprint(w, r.Proto, " ", r.Host) }

// quietPeers is a cluster in which ownNode has a neighbor that reports nothing.
type quietPeers struct{}

func (quietPeers) Gateways() (string, []string, <-chan struct{}) {
	return ownNode, []string{ownNode, "node2"}, nil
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
				echoSocket(t.Context(), c)
				c.CloseNow()
			}
		case "/large":
			w.Header().Set("Content-Length", fmt.Sprint(len(large)))
			io.WriteString(w, large)
		default:
			sayProtocol(w, r)
		}
	})
	f := startWith(t, newStore(t), gateway.Options{SocketRoots: []string{dir}})
	f.put("gateway/routes/r", `{"path":"/app/{**r}","pathRemovePrefix":"/app","cluster":"c"}`)
	for mode, protocol := range map[string]string{"auto": "HTTP/1.1", "on": "HTTP/2.0"} {
		f.put("gateway/clusters/c", `{"destinations":{"a":"`+address+`"},"http2":"`+mode+`"}`)
		if got := f.raw("GET /app/ HTTP/1.1\nHost: shop.test\n\n").body; got != protocol+" shop.test" {
			t.Errorf("%s: got %q", mode, got)
		}
		if got := f.raw("GET /app/ HTTP/1.0\n\n").body; got != protocol+" localhost" {
			t.Errorf("%s, without a host: got %q", mode, got)
		}
		if got := f.get("/app/large").body; got != large {
			t.Errorf("%s: got %d of %d bytes", mode, len(got), len(large))
		}
		if _, got := f.mustCall(grpcClient(t), "/app/call", strings.NewReader("x")); !strings.HasPrefix(got, "HTTP/2.0") {
			t.Errorf("%s, gRPC: got %q", mode, got)
		}
		if overNetHTTP { // it forwards no upgrades
			continue
		}
		c, _, err := websocket.Dial(t.Context(), "ws://"+f.address+"/app/ws", nil)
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
	f := startWith(t, newStore(t), gateway.Options{SocketRoots: []string{dir}, Peers: quietPeers{}})
	f.put("gateway/clusters/active", `{"destinations":{"a":"`+address+`"},"health":{"active":{"path":"/alive","interval":"1s","healthyAfter":1,"unhealthyAfter":1}}}`)
	f.put("gateway/routes/passive", route("/passive", address))
	await := func(health string) {
		testutil.Eventually(t, health, func() bool {
			c, _ := f.gateway.Table().Cluster("active")
			return c.Destinations[0].Health == health
		})
	}
	await("healthy")
	if got := host.Load(); got != "localhost" {
		t.Errorf("the check has the host %q", got)
	}
	server.Close()
	await("unhealthy")
	f.requestUntil("/passive", func() bool { return len(f.gateway.FailedDestinations()) == 2 })
	serveSocket(t, dir+"/s", handler)
	await("healthy")
	if got := f.get("/passive"); got.StatusCode != 200 {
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
	f := startWith(t, newStore(t), gateway.Options{Static: parse(t, static), SocketRoots: []string{dir + "/app"}, Logger: slog.New(slog.NewTextHandler(log, nil))})
	f.gateway.ProtectSocket(dir + "/app/own")
	for _, path := range []string{"/outside", "/link"} { // these leave idle connections
		if got := f.get(path); got.StatusCode != 200 {
			t.Fatalf("%s of the file: got %d", path, got.StatusCode)
		}
	}
	f.put("gateway/routes/outside", route("/outside", outside))
	f.put("gateway/clusters/link", `{"destinations":{"a":"`+link+`"}}`)
	f.put("gateway/routes/own", route("/own", own))
	if got := f.gateway.FailedDestinations(); len(got) != 1 || got[0].Address != outside {
		t.Errorf("failed destinations: %v", got)
	}
	for id, why := range map[string]string{"outside": "start it with --socket-root " + dir + "/app2", "link": "a symbolic link leads out", "own": "gives access to the agent"} {
		f.get("/"+id).wantProblem(t, 503, "no_healthy_destination")
		status, _ := f.gateway.Table().Cluster(id)
		testutil.Contains(t, status.Destinations[0].Why, why)
		testutil.Contains(t, fmt.Sprint(f.gateway.Table().Lint()), why)
		if len(log.Lines("destination is not allowed", why)) != 1 {
			t.Errorf("%s: the log has %s", id, log)
		}
	}
	notices := f.gateway.Table().LintValue("gateway/routes/new", &spec.Route{Backends: []spec.Address{spec.Address(outside)}})
	testutil.Contains(t, fmt.Sprint(notices), "--socket-root")

	f.put("gateway/routes/outside", route("/outside", outside, allowed))
	for range 2 {
		if got := f.get("/outside"); got.StatusCode != 200 {
			t.Errorf("with another destination: got %d", got.StatusCode)
		}
	}
	f.delete("gateway/routes/outside")
	if got := f.gateway.FailedDestinations(); len(got) != 0 {
		t.Errorf("failed destinations after the route is gone: %v", got)
	}
}

// An announced socket is a file on the host of its node.
func TestAnnouncedSockets(t *testing.T) {
	t.Parallel()
	dir := socketDir(t)
	address, _ := serveSocket(t, dir+"/app/s", sayProtocol)
	outside, _ := serveSocket(t, dir+"/s", sayProtocol)
	a := announceTo(t, startWith(t, newStore(t), gateway.Options{SocketRoots: []string{dir + "/app"}, Peers: quietPeers{}}))
	a.other("node2", 1, kv.OwnerOp{Key: instanceKey("shop/far"), Value: []byte(values("/shop", address, "startedAt", `"2020-01-02T00:00:00Z"`))})
	a.get("/shop").wantProblem(t, 503, "no_destination")
	a.announce("shop/near", "/shop", address, "startedAt", `"2020-01-01T00:00:00Z"`)
	if got := a.get("/shop"); got.StatusCode != 200 {
		t.Errorf("with an instance of this node: got %d", got.StatusCode)
	}
	if far := a.instance("shop/far"); far.Use != "no" || !strings.Contains(far.Why, "another node") {
		t.Errorf("the other node's instance: %+v", far)
	}
	if got := a.gateway.FailedDestinations(); len(got) != 0 {
		t.Errorf("failed destinations: %v", got)
	}
	a.withdraw("shop/near")
	a.get("/shop").wantProblem(t, 503, "no_destination")

	a.announce("out/a", "/out", outside)
	a.get("/out").wantProblem(t, 503, "no_healthy_destination")
	_, notices := a.gateway.Effective("out")
	testutil.Contains(t, fmt.Sprint(notices), "--socket-root")
}
