package main

import (
	"context"
	"encoding/json"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/coder/websocket"

	"grapevine/agent/service/instanceservice"
	"grapevine/announce"
	"grapevine/internal/testing/testutil"
)

// The cases run one after another in the same cluster.
func TestTunnels(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	nodes := startCluster(t, 3)
	nodes[0].must("PUT", "/v1/kv/gateway/config/timeouts?wait=all&timeout=5m", `{"connect":"2m","timeout":"2m"}`)
	for _, tt := range []struct {
		name string
		test func(*testing.T, []*clusterNode)
	}{
		{"rolling replacements", tunnelReplacements}, // first, because it expects no failures in the metrics
		{"a Go handler", tunnelToHandler},
		{"agent announce", tunnelToProgram},
		{"http2: on", tunnelWithHTTP2},
		{"many WebSockets", tunnelWithManyWebSockets},
		{"the agent restarts", tunnelOverRestart},
		{"the service moves", tunnelMoves},
	} {
		if !t.Run(tt.name, func(t *testing.T) { tt.test(t, nodes) }) {
			return // services of this case may still run
		}
		awaitServing(t, nodes, 0)
	}
}

// startTunnel announces a handler at the first of the agents. The others are its fallbacks.
func startTunnel(t *testing.T, route, path string, handler http.Handler, agents ...*clusterNode) *announce.Announcer {
	t.Helper()
	config := announce.Config{
		Agent: agents[0].socket, Route: route, Path: path + "/{**rest}", Tunnel: handler, Drain: waitTimeout, Logger: slog.New(slog.DiscardHandler),
	}
	for _, n := range agents[1:] {
		config.Fallbacks = append(config.Fallbacks, n.socket)
	}
	a, err := announce.Start(t.Context(), config)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := a.Close(); err != nil {
			t.Error(err)
		}
	})
	return a
}

func wrapTunnel(t *testing.T, n *clusterNode, route, path string, args ...string) *wrapped {
	t.Helper()
	return startWrapped(t, nil, append([]string{
		"--addr", n.socket, "--tunnel", "--route", route, "--path", path + "/{**rest}", "--drain", "5m", "--wait-timeout", "5m",
	}, args...)...)
}

// firstInstance returns the first instance that a node lists, or the zero value.
func (n *clusterNode) firstInstance() instanceservice.Instance {
	var list instanceservice.InstanceList
	if json.Unmarshal([]byte(n.must("GET", "/v1/instances", "")), &list) != nil || len(list.Instances) == 0 {
		return instanceservice.Instance{}
	}
	return list.Instances[0]
}

func (n *clusterNode) startAgain() {
	*n = *startNode(n.t, n.name, n.dir, "--gossip", n.gossip)
}

func (tr *traffic) awaitMore() {
	want := tr.sent.Load() + 2*workers
	testutil.Eventually(tr.t, "more requests", func() bool { return tr.sent.Load() >= want })
}

func tunnelToHandler(t *testing.T, nodes []*clusterNode) {
	s := newTunnelService()
	startTunnel(t, "warehouse", "/warehouse", s, nodes[0])
	startTunnel(t, "grpc", grpcService, newGRPCServer(), nodes[0])
	awaitServing(t, nodes, 2)
	s.checkAll(t, nodes)
	s.checkStalledUpload(t, nodes[0])

	if _, err := askOnce(nodes[1].proxy, "/warehouse/panic"); err == nil || err.Error() != "status 500: Internal Server Error\n" {
		t.Errorf("a handler that panics: %v; want status 500 without details", err)
	}
	for i, want := range []string{`, heartbeat \S+ ago +yes`, ` +yes`} {
		row := regexp.MustCompile(`tunnel://warehouse/\w+ +healthy +node-1 .* connected \S+, rtt \S+s` + want)
		testutil.Eventually(t, "the list matches "+row.String(), func() bool {
			_, out, _ := nodes[i].cli("instances", "list")
			return row.MatchString(out)
		})
	}
}

func tunnelToProgram(t *testing.T, nodes []*clusterNode) {
	s := newTunnelService()
	server := httptest.NewServer(s)
	t.Cleanup(server.Close)
	wrapTunnel(t, nodes[1], "warehouse", "/warehouse", "--address", server.URL)
	wrapTunnel(t, nodes[1], "grpc", grpcService, "--address", "http://"+startGRPC(t))
	awaitServing(t, nodes, 2)
	s.checkAll(t, nodes)
}

// The setting applies to requests and health checks from all nodes, and can be changed.
func tunnelWithHTTP2(t *testing.T, nodes []*clusterNode) {
	checks := make(chan string, 1)
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if io.WriteString(w, r.Proto); r.URL.Path == "/health" {
			select {
			case checks <- r.Proto:
			default:
			}
		}
	}))
	server.Config.Protocols = onlyHTTP2()
	server.Config.Protocols.SetHTTP1(true)
	server.Start()
	t.Cleanup(server.Close)
	const cluster = "/v1/kv/gateway/clusters/versions?wait=all&timeout=5m"
	nodes[0].must("PUT", cluster, `{"http2":"on","health":{"active":{"path":"/health","interval":"2m","timeout":"1m"}}}`)
	defer nodes[0].must("DELETE", cluster, "")
	wrapTunnel(t, nodes[1], "versions", "/versions", "--address", server.URL)
	awaitServing(t, nodes, 1)
	if got := testutil.Receive(t, "a health check", checks); got != "HTTP/2.0" {
		t.Errorf("the first health check used %s", got)
	}
	for _, row := range []struct{ setting, want string }{{"on", "HTTP/2.0"}, {"auto", "HTTP/1.1"}, {"on", "HTTP/2.0"}} {
		nodes[0].must("PUT", cluster, `{"http2":"`+row.setting+`"}`)
		for _, n := range nodes {
			if got, err := askOnce(n.proxy, "/versions/x"); got != row.want {
				t.Errorf("http2: %s, through %s: got %q, %v; want %s", row.setting, n.name, got, err, row.want)
			}
		}
	}
}

func onlyHTTP2() *http.Protocols {
	p := new(http.Protocols)
	p.SetHTTP2(true)
	p.SetUnencryptedHTTP2(true)
	return p
}

func TestWaitForServiceWithOnlyHTTP2(t *testing.T) {
	t.Parallel()
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	server.Config.Protocols = onlyHTTP2()
	server.Start()
	t.Cleanup(server.Close)
	n := &clusterNode{process: startAgent(t, t.TempDir())}
	wrapTunnel(t, n, "warehouse", "/warehouse", "--address", server.URL, "--wait-http", "/ready")
	awaitServing(t, []*clusterNode{n}, 1)
}

// They are opened at once through another node, and are more than an instance is asked for at a time.
func tunnelWithManyWebSockets(t *testing.T, nodes []*clusterNode) {
	startTunnel(t, "warehouse", "/warehouse", newTunnelService(), nodes[0])
	awaitServing(t, nodes, 1)
	var clients sync.WaitGroup
	for i := range 1200 {
		clients.Go(func() {
			ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
			defer cancel()
			c, _, err := websocket.Dial(ctx, "ws://"+nodes[1].proxy+"/warehouse/socket", nil)
			if err != nil {
				t.Error(err)
				return
			}
			t.Cleanup(func() { c.CloseNow() })
			_ = c.Write(ctx, websocket.MessageText, []byte(strconv.Itoa(i))) // Read returns the error
			if _, got, err := c.Read(ctx); string(got) != strconv.Itoa(i) {
				t.Errorf("WebSocket %d: %q, %v", i, got, err)
			}
		})
	}
	clients.Wait()
}

func tunnelReplacements(t *testing.T, nodes []*clusterNode) {
	times := 3
	if long {
		times = 50
	}
	start := func(i int) *wrapped {
		return wrapTunnel(t, nodes[i%3], "warehouse", "/warehouse", "--", "sh", "-c", serviceVariable+`=127.0.0.1:$PORT exec "$0"`, os.Args[0])
	}
	old := start(0)
	awaitServing(t, nodes, 1)
	tr := startTraffic(t, nodes)
	for i := range times {
		next := start(i + 1)
		awaitServing(t, nodes, 2)
		tr.awaitMore()
		old.signal(syscall.SIGTERM)
		if code := old.code(); code != serviceExit {
			t.Errorf("replacement %d: the old instance exited with %d", i, code)
		}
		old = next
		awaitServing(t, nodes, 1)
	}
	tr.end()
	for _, n := range nodes {
		assertNoUpstreamFailures(t, n.process)
	}
}

// holdLonger lets requests wait for a restart on a busy machine. TestRequestWaitsForTunnel in package gateway
// checks the default.
func holdLonger(n *clusterNode) {
	n.must("PUT", "/v1/kv/gateway/routes/warehouse?wait=all&timeout=5m", `{"path":"/warehouse/{**rest}","cluster":"warehouse","hold":"4m"}`)
}

// The service knows only one agent. The other nodes hold its requests during the restart.
func tunnelOverRestart(t *testing.T, nodes []*clusterNode) {
	startTunnel(t, "warehouse", "/warehouse", newTunnelService(), nodes[2])
	awaitServing(t, nodes, 1)
	holdLonger(nodes[0])
	tr := startTraffic(t, nodes[:2])
	tr.awaitMore()
	nodes[2].stop()
	nodes[2].startAgain()
	tr.awaitMore()
	tr.end()
}

// The service connects to the next agent, both after a shutdown and after a crash.
func tunnelMoves(t *testing.T, nodes []*clusterNode) {
	for _, n := range nodes { // one has just restarted
		n.await("all nodes", func(s clusterStatus) bool { return s.Alive == len(nodes) && s.Leader != "" })
	}
	s := newTunnelService()
	startTunnel(t, "warehouse", "/warehouse", s, nodes[2], nodes[1])
	awaitServing(t, nodes, 1)
	tr := startTraffic(t, nodes[:1])
	slow := make(chan error, 1)
	go func() {
		_, err := askOnce(nodes[0].proxy, "/warehouse/wait")
		slow <- err
	}()
	testutil.Receive(t, "waiting", s.waiting)
	nodes[2].cmd.Process.Signal(syscall.SIGTERM)
	testutil.Eventually(t, "node-2 owns the instance", func() bool { return nodes[0].firstInstance().Owner == "node-2" })
	close(s.proceed)
	if err := testutil.Receive(t, "slow", slow); err != nil {
		t.Errorf("the request that began before the shutdown: %v", err)
	}
	testutil.Receive(t, "exited", nodes[2].exited)
	nodes[2].startAgain()
	tr.awaitMore()
	tr.end()

	nodes[1].kill()
	testutil.Eventually(t, "the service is reachable after the crash", func() bool {
		_, err := askOnce(nodes[0].proxy, "/warehouse/x")
		return err == nil
	})
	nodes[1].startAgain()
	for _, n := range nodes {
		testutil.Eventually(t, "node-3 owns the instance", func() bool { return n.firstInstance().Owner == "node-3" })
	}
}

// From another host, a tunnel needs TLS and a token. It ends when the token is revoked.
func TestTunnelWithToken(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	n := &clusterNode{process: startCommand(t, dir, exec.Command(agentBinary(t), "run", "--data-dir", dir, "--http", "127.0.0.1:0", "--admin", "0.0.0.0:0"))}
	n.must("PUT", "/v1/kv/gateway/config/timeouts?timeout=5m", `{"connect":"2m","timeout":"2m"}`)
	save := func(command ...string) string {
		file := filepath.Join(t.TempDir(), "output")
		code, out, stderr := n.cli(command...)
		if err := os.WriteFile(file, []byte(out), 0o600); code != 0 || err != nil {
			t.Fatal(command, stderr, err)
		}
		return file
	}
	s := newTunnelService()
	server := httptest.NewServer(s)
	t.Cleanup(server.Close)
	admin := n.awaitStatus().Listeners.Admin
	args := []string{
		"--addr", "https://127.0.0.1" + admin[strings.LastIndex(admin, ":"):], "--ca-file", save("tls", "ca", "--pem"),
		"--tunnel", "--route", "warehouse", "--path", "/warehouse/{**rest}", "--address", server.URL,
	}
	if w := startWrapped(t, nil, args...); w.code() == 0 || !strings.Contains(w.Log.String(), "needs a token") {
		t.Errorf("without a token: %s", w.Log)
	}
	startWrapped(t, nil, append(args, "--token-file", save("token", "create", "shop", "--role", "announce"))...)
	awaitServing(t, []*clusterNode{n}, 1)
	s.checkBodies(t, n)
	s.checkWebSocket(t, n)
	n.must("DELETE", "/v1/access/shop?timeout=5m", "")
	awaitServing(t, []*clusterNode{n}, 0)
}
