package api_test

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"go.uber.org/goleak"

	"grapevine/agent/announcing"
	"grapevine/agent/api"
	"grapevine/agent/operation"
	"grapevine/agent/secrets"
	"grapevine/agent/service/tunnelservice"
	"grapevine/agent/stats"
	"grapevine/gateway"
	"grapevine/gateway/httpcache/purge"
	"grapevine/gateway/telemetry/tail"
	"grapevine/internal/testing/testutil"
	"grapevine/kv"
	"grapevine/kv/consensus"
)

func TestMain(m *testing.M) {
	// After a request with an unread body, net/http waits 500 ms before it closes the connection. goleak gives up sooner.
	goleak.VerifyTestMain(m, goleak.IgnoreAnyFunction("net/http.(*conn).closeWriteAndWait"))
}

// waitTimeout limits waits for events that normally happen immediately.
const waitTimeout = 5 * time.Minute

// node is an API with a real store and gateway, on both kinds of listeners.
type node struct {
	t       *testing.T
	store   *kv.Store
	gateway *gateway.Gateway
	secrets *secrets.Box
	leases  *announcing.Leases
	api     *api.API
	log     *testutil.Log

	tcp, socket *client
}

// idle stops the gateway from applying changes.
func idle(o *setup) { o.idle = true }

// setup contains the options that a test can change.
type setup struct {
	gateways announcing.Gateways // those that confirm a drain; nil: there are none
	api.Options
	kv   kv.Options
	idle bool
	// bare: the node has no gateway.
	bare bool
	// most is the maximum number of announced instances; 0: the default.
	most int
	// around wraps the API's log.
	around func(api.Log) api.Log
}

func startNode(t *testing.T, changes ...func(*setup)) *node {
	t.Helper()
	n := &node{t: t, log: new(testutil.Log)}
	var s setup
	s.Bound = operation.MaxBound // a busy machine must not end a long review
	s.Logger = slog.New(slog.NewTextHandler(n.log, nil))
	s.Node = func() api.Node {
		return api.Node{ID: nodeID, Name: "test", Version: "0", Listeners: map[string]string{}}
	}
	s.Drainer = neededNode{}
	s.Reload = func() error { return nil }
	s.Metrics = http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, "up 1\n") })
	for _, change := range changes {
		change(&s)
	}
	n.open(&s)
	n.api = api.New(s.Options)
	n.tcp = n.serve(operation.TCP, "tcp", "127.0.0.1:0")
	n.socket = n.serve(operation.Socket, "unix", filepath.Join(t.TempDir(), "s"))
	t.Cleanup(n.leases.Close)
	t.Cleanup(n.api.Close) // before the servers stop, because it ends their watches
	return n
}

// open creates the store, the gateway, and everything else that the setup does not define.
func (n *node) open(s *setup) {
	n.t.Helper()
	var err error
	if n.store, err = kv.Open(s.kv); err != nil {
		n.t.Fatal(err)
	}
	n.t.Cleanup(func() { n.store.Close() })
	n.secrets, err = secrets.NewBox(bytes.Repeat([]byte("k"), 32))
	if err != nil {
		n.t.Fatal(err)
	}
	s.Secrets = n.secrets
	s.Stats = stats.New(stats.Options{ID: nodeID, State: func() stats.NodeReport { return stats.NodeReport{} }})
	s.Tail = &tail.Collector{Ask: func(_ context.Context, _ string, r tail.Request) (tail.Batch, error) { return n.gateway.Tail(r) }}
	s.Purges = purge.NewSpreader(purge.NewLog(func(p purge.Purge) { n.gateway.PurgeCache(p) }), nodeID, silentGateway{})
	n.gateway = gateway.New(gateway.Options{Source: n.store, Keeper: n.store, Secrets: n.secrets})
	if err := n.gateway.Load(); err != nil {
		n.t.Fatal(err)
	}
	n.t.Cleanup(n.gateway.Close)
	if !s.idle {
		n.background(func(ctx context.Context) { n.gateway.Run(ctx) })
	}
	if s.Store == nil {
		s.Store = n.store
	}
	if s.kv.Archived != nil {
		s.Archive = n.store.Archive
	}
	if s.Log == nil {
		s.Log = consensus.NewSingle(n.store, n.gateway.Check)
	}
	if s.around != nil {
		s.Log = s.around(s.Log)
	}
	if s.Gateway == nil && !s.bare {
		s.Gateway = n.gateway
	}
	n.openLeases(s)
}

const nodeID = "01j00000000000000000000000"

// openLeases enables announcements, without gateways that have to confirm them.
func (n *node) openLeases(s *setup) {
	n.t.Helper()
	own, err := n.store.Own(nodeID)
	if err == nil {
		_, err = own.Begin(0)
	}
	if err != nil {
		n.t.Fatal(err)
	}
	tunnels, err := tunnelservice.New(tunnelservice.Options{Node: nodeID, Store: n.store, Logger: s.Logger})
	if err != nil {
		n.t.Fatal(err)
	}
	n.t.Cleanup(func() { tunnels.Shutdown(n.t.Context(), false, n.leases.Close) })
	n.leases = announcing.New(announcing.Options{Node: nodeID, Own: own, Store: n.store, Gateways: cmp.Or[announcing.Gateways](s.gateways, noGateways{}), Logger: s.Logger, Most: s.most, Tunnels: tunnels})
	s.Leases = n.leases
	n.background(func(context.Context) { n.leases.Run() })
	n.t.Cleanup(n.leases.Close)
}

// noGateways is a cluster without gateways.
type noGateways struct{}

func (noGateways) Gateways() ([]announcing.Node, <-chan struct{})              { return nil, nil }
func (noGateways) AbsentGateways() ([]announcing.Node, bool)                   { return nil, false }
func (noGateways) Applied(context.Context, string, kv.OwnerMark) error         { return nil }
func (noGateways) Drained(context.Context, string, kv.Key, kv.OwnerMark) error { return nil }

// background runs part until the test ends.
func (n *node) background(part func(context.Context)) {
	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	wg.Go(func() { part(ctx) })
	n.t.Cleanup(func() { cancel(); wg.Wait() })
}

func (n *node) serve(kind operation.ListenerKind, network, address string) *client {
	n.t.Helper()
	if testutil.Portable {
		return n.serveWith(connOf(os.Geteuid(), true), kind, network, address)
	}
	return n.serveWith(operation.ConnContext, kind, network, address)
}

// connContext is the type of http.Server.ConnContext.
type connContext = func(context.Context, net.Conn) context.Context

// connOf is like operation.ConnContext, with a fixed result of the search for the client's user.
func connOf(uid int, found bool) connContext {
	return func(ctx context.Context, conn net.Conn) context.Context {
		findUser := operation.FindUser(func() (int, bool) { return uid, found })
		return context.WithValue(operation.ConnContext(ctx, conn), operation.UserKey{}, findUser)
	}
}

func (n *node) serveWith(connect connContext, kind operation.ListenerKind, network, address string) *client {
	n.t.Helper()
	listener, err := net.Listen(network, address)
	if err != nil {
		n.t.Fatal(err)
	}
	server := &http.Server{Handler: n.api.Handler(kind), ConnContext: connect, ErrorLog: slog.NewLogLogger(slog.DiscardHandler, 0)}
	n.background(func(context.Context) { server.Serve(listener) })
	n.t.Cleanup(func() { server.Close() })
	return newClient(n.t, listener.Addr())
}

// client sends requests to one listener.
type client struct {
	t    *testing.T
	addr net.Addr
	base string
	http *http.Client
}

func newClient(t *testing.T, addr net.Addr) *client {
	c := &client{t: t, addr: addr, base: "http://agent"}
	if addr.Network() == "tcp" {
		c.base = "http://" + addr.String()
	}
	transport := &http.Transport{DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, addr.Network(), addr.String())
	}}
	t.Cleanup(transport.CloseIdleConnections)
	c.http = &http.Client{Transport: transport, CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
	return c
}

// reply is a complete response.
type reply struct {
	status int
	header http.Header
	body   string
}

// do sends a request; headers have the form "Name: value". A body gets a JSON content type unless a header sets
// another one.
func (c *client) do(method, path, body string, headers ...string) reply {
	c.t.Helper()
	response := c.open(method, path, body, headers...)
	defer response.Body.Close()
	data, err := io.ReadAll(response.Body)
	if err != nil {
		c.t.Fatalf("%s %s: %v", method, path, err)
	}
	return reply{response.StatusCode, response.Header, string(data)}
}

// open is like do, for a response that does not end.
func (c *client) open(method, path, body string, headers ...string) *http.Response {
	c.t.Helper()
	request, err := http.NewRequestWithContext(c.t.Context(), method, c.base+path, strings.NewReader(body))
	if err != nil {
		c.t.Fatal(err)
	}
	if body != "" && c.addr.Network() == "tcp" {
		request.Header.Set("Content-Type", "application/json")
	}
	for _, h := range headers {
		name, value, _ := strings.Cut(h, ": ")
		if request.Header.Set(name, value); name == "Host" {
			request.Host = value
		}
	}
	response, err := c.http.Do(request)
	if err != nil {
		c.t.Fatalf("%s %s: %v", method, path, err)
	}
	return response
}

// want fails the test unless the response has the status. It returns the decoded body.
func want[T any](t *testing.T, r reply, status int) T {
	t.Helper()
	var document T
	if r.status != status {
		t.Fatalf("status %d, want %d: %s", r.status, status, r.body)
	}
	if err := json.Unmarshal([]byte(r.body), &document); err != nil {
		t.Fatalf("%s: %v", r.body, err)
	}
	return document
}

// problem fails the test unless the response is a problem with the code.
func problem(t *testing.T, r reply, status int, code string) operation.Problem {
	t.Helper()
	p := want[operation.Problem](t, r, status)
	if p.Code != code || p.Title != code || p.Status != status || p.Type != "urn:grapevine:"+strings.ReplaceAll(code, "_", "-") {
		t.Errorf("problem %s, want code %s and status %d", r.body, code, status)
	}
	if got := r.header.Get("Content-Type"); got != "application/problem+json" {
		t.Errorf("content type %q", got)
	}
	if status == http.StatusServiceUnavailable && r.header.Get("Retry-After") == "" {
		t.Errorf("no Retry-After with %s", r.body)
	}
	return p
}

const booking = `{"backends":["http://127.0.0.1:5010"],"path":"/booking/{**catch-all}"}`

// silentGateway is a purge.Link to one other node, which confirms nothing.
type silentGateway struct{ purge.Link }

func (silentGateway) Absent() ([]string, bool) { return nil, false }

func (silentGateway) Gateways() (map[string]string, <-chan struct{}) {
	return map[string]string{nodeID: "this", "other": "other"}, nil
}
