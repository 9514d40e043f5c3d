package backends_test

import (
	"context"
	"crypto/sha256"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/url"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"

	"grapevine/gateway"
	"grapevine/gateway/certs/certstest"
	"grapevine/gateway/gatewaytest"
	"grapevine/gateway/http1"
	"grapevine/gateway/tunnel"
	"grapevine/internal/base/httpsyntax"
	"grapevine/internal/testing/testutil"
	"grapevine/kv"
)

// backendKind is a way to reach a backend.
type backendKind struct {
	name    string
	scheme  string // of its address
	http2   bool   // the backend speaks only HTTP/2, not only HTTP/1.1
	setting string // http2 of the cluster
}

var backendKinds = []backendKind{
	{"http", "http", false, "auto"},
	{"https", "https", false, "auto"},
	{"h2c", "http", true, "on"},
	{"h2 negotiated", "https", true, "auto"},
	{"h2 on", "https", true, "on"},
	{"unix", "unix", false, "auto"},
	{"unix h2c", "unix", true, "on"},
	{"tunnel", "tunnel", true, "auto"},
}

// clientKind is a protocol between clients and the gateway. listen serves it until the test ends.
type clientKind struct {
	name   string
	listen func(t *testing.T, g *gateway.Gateway, certificate tls.Certificate) (origin *url.URL, client http.RoundTripper)
}

var clientKinds = []clientKind{
	{"http", overTCP("http", (*http.Protocols).SetHTTP1)},
	{"https", overTCP("https", (*http.Protocols).SetHTTP1)},
	{"h2c", overTCP("http", (*http.Protocols).SetUnencryptedHTTP2)},
	{"h3", gatewaytest.OverQUIC},
}

func overTCP(scheme string, enable func(*http.Protocols, bool)) func(*testing.T, *gateway.Gateway, tls.Certificate) (*url.URL, http.RoundTripper) {
	return func(t *testing.T, g *gateway.Gateway, certificate tls.Certificate) (*url.URL, http.RoundTripper) {
		listener, err := net.Listen("tcp", "127.0.0.1:0")
		gatewaytest.MustSucceed(t, err)
		if scheme == "https" {
			listener = tls.NewListener(listener, &tls.Config{Certificates: []tls.Certificate{certificate}, CurvePreferences: cheapCurves})
		}
		server := &http1.Server{Handler: g, Refuse: g.Refuse, HTTP2: g.HTTP2(), Limits: g.Limits}
		served := make(chan error, 1)
		go func() { served <- server.Serve(listener) }()
		client := &http.Transport{
			Protocols: new(http.Protocols), TLSClientConfig: &tls.Config{InsecureSkipVerify: true, CurvePreferences: cheapCurves},
			DisableCompression: true, ExpectContinueTimeout: gatewaytest.WaitTimeout, MaxIdleConnsPerHost: 64,
		}
		enable(client.Protocols, true)
		t.Cleanup(func() {
			client.CloseIdleConnections()
			gatewaytest.MustSucceed(t, errors.Join(server.Close(), <-served))
		})
		return &url.URL{Scheme: scheme, Host: listener.Addr().String()}, client
	}
}

var cheapCurves = []tls.CurveID{tls.X25519}

// proxyUnderTest is a gateway with a client. The trials of one client protocol share it.
type proxyUnderTest struct {
	*gatewaytest.Announcer
	origin      *url.URL
	client      http.RoundTripper
	certificate tls.Certificate // of the gateway and of all backends
	sockets     string          // the directory of unix sockets
	tunnels     sync.Map        // the net.Addr of each instance
	trials      atomic.Int32

	mu sync.Mutex // guards writes to the store
}

func startProxy(t *testing.T, kind clientKind) *proxyUnderTest {
	f := &proxyUnderTest{certificate: certstest.NewAuthority(t, "Root").Issue(t, "127.0.0.1").TLS()}
	f.sockets = t.TempDir()
	f.Announcer = gatewaytest.AnnounceTo(t, gatewaytest.StartWith(t, gatewaytest.NewStore(t), gateway.Options{Tunnels: f, SocketRoots: []string{f.sockets}}))
	f.Put("gateway/config/timeouts", `{"connect":"2m","timeout":"2m","idleTimeout":"2m"}`)
	f.origin, f.client = kind.listen(t, f.Gateway, f.certificate)
	return f
}

func (f *proxyUnderTest) write(ops []kv.Op) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	commit, _, err := f.Store.View().Resolve(kv.Txn{Then: ops})
	if err != nil {
		return err
	}
	return f.Store.Merge(commit)
}

// Dial implements tunneled.Dialer.
func (f *proxyUnderTest) Dial(ctx context.Context, instance string, _ tunnel.Protocol) (net.Conn, context.Context, error) {
	address, _ := f.tunnels.Load(instance)
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", address.(net.Addr).String())
	return conn, context.Background(), err
}

// trial is one behaviour with one kind of backend and one client protocol. It has its own backend, cluster and route.
type trial struct {
	*testing.T
	proxyUnderTest *proxyUnderTest
	kind           backendKind
	id             string // of the cluster
	ctx            context.Context

	// Set these before the backend starts.
	prefix string // of the route's path
	route  string // further fields of the route

	accepted connSet
	handlers atomic.Int32 // running handlers of the backend
}

func (f *proxyUnderTest) newTrial(t *testing.T, kind backendKind) *trial {
	ctx, cancel := context.WithTimeout(t.Context(), gatewaytest.WaitTimeout)
	t.Cleanup(cancel)
	return &trial{T: t, proxyUnderTest: f, kind: kind, id: fmt.Sprint("t", f.trials.Add(1)), ctx: ctx}
}

func (t *trial) host() string     { return t.id + ".test" }
func (t *trial) instance() string { return t.id + "/a" }

// change writes operators' keys, and waits until they and the changes of instances are live.
func (t *trial) change(ops ...kv.Op) {
	f := t.proxyUnderTest
	if len(ops) > 0 {
		gatewaytest.MustSucceed(t, f.write(ops))
	}
	gatewaytest.MustSucceed(t, f.Gateway.Wait(t.ctx, f.Store.View().Rev()))
	gatewaytest.MustSucceed(t, f.Gateway.WaitOwned(t.ctx, gatewaytest.OwnNode, f.Own.Mark()))
}

// listen returns the listener of the backend, and routes the trial's requests to it.
func (t *trial) listen() net.Listener {
	network, address := "tcp", "127.0.0.1:0"
	if t.kind.scheme == "unix" {
		network, address = "unix", filepath.Join(t.proxyUnderTest.sockets, t.id)
	}
	listener, err := net.Listen(network, address)
	gatewaytest.MustSucceed(t, err)
	t.accepted.Listener = listener
	t.Cleanup(t.accepted.closeAll)
	// Another backend with the same port would share what the gateway has learned about this one.
	t.proxyUnderTest.T.Cleanup(func() { t.accepted.Close() })
	listener = &t.accepted
	place, cluster := fmt.Sprintf(`"address":"%s://%s"`, t.kind.scheme, listener.Addr()), fmt.Sprintf(`"http2":%q`, t.kind.setting)
	switch t.kind.scheme {
	case "https":
		config := &tls.Config{Certificates: []tls.Certificate{t.proxyUnderTest.certificate}, NextProtos: []string{"http/1.1"}, CurvePreferences: cheapCurves}
		if t.kind.http2 {
			config.NextProtos = []string{"h2"}
		}
		listener = tls.NewListener(listener, config)
		cluster += fmt.Sprintf(`,"tls":{"allowSelfSigned":true,"pins":["%x"]}`, sha256.Sum256(t.proxyUnderTest.certificate.Certificate[0]))
	case "tunnel":
		t.proxyUnderTest.tunnels.Store(t.instance(), listener.Addr())
		place = `"tunnel":true`
	}
	route := fmt.Sprintf(`"hosts":[%q],"path":"%s/{**r}","cluster":%q`, t.host(), t.prefix, t.id)
	if t.route != "" {
		route += "," + t.route
	}
	gatewaytest.MustSucceed(t, t.proxyUnderTest.Own.Put(gatewaytest.InstanceKey(t.instance()), fmt.Appendf(nil, `{"path":"/%s",%s}`, t.id, place)))
	t.change(kv.Put(kv.Key("gateway/clusters/"+t.id), []byte("{"+cluster+"}")), kv.Put(kv.Key("gateway/routes/to-"+t.id), []byte("{"+route+"}")))
	return listener
}

// backendStreams is the number of concurrent requests that serve allows on an HTTP/2 connection.
const backendStreams = 4

// serve starts a backend with the server of net/http.
func (t *trial) serve(handler http.HandlerFunc) {
	server := &http.Server{Protocols: gatewaytest.OnlyHTTP2(), HTTP2: &http.HTTP2Config{MaxConcurrentStreams: backendStreams}, ErrorLog: log.New(io.Discard, "", 0)}
	if !t.kind.http2 {
		server.Protocols = new(http.Protocols)
		server.Protocols.SetHTTP1(true)
	}
	server.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		t.handlers.Add(1)
		defer t.handlers.Add(-1)
		http.NewResponseController(w).EnableFullDuplex()
		handler(w, r)
	})
	go server.Serve(t.listen())
}

// awaitHandlers waits until no handler of the backend runs.
func (t *trial) awaitHandlers() {
	t.Helper()
	testutil.Eventually(t, "the backend's request is canceled", func() bool { return t.handlers.Load() == 0 })
}

// await waits until c is closed or the trial has ended. Backends may call it.
func (t *trial) await(c <-chan struct{}) {
	select {
	case <-c:
	case <-t.ctx.Done():
	}
}

// request returns a request for a raw target. fields have the form "Name: value".
func (t *trial) request(method, target string, body io.Reader, fields ...string) *http.Request {
	r, err := http.NewRequestWithContext(t.ctx, method, t.proxyUnderTest.origin.String(), body)
	gatewaytest.MustSucceed(t, err)
	r.Host = t.host()
	r.URL = httpsyntax.URL(r.URL.Scheme, r.URL.Host, r.Host, target)
	for _, field := range fields {
		r.Header.Add(gatewaytest.CutField(field))
	}
	return r
}

// upload returns a POST whose body begins with first and continues with what is written to rest.
func (t *trial) upload(first string) (r *http.Request, rest *io.PipeWriter) {
	reader, rest := io.Pipe()
	context.AfterFunc(t.ctx, func() { rest.CloseWithError(t.ctx.Err()) })
	return t.request("POST", "/", struct {
		io.Reader
		io.Closer
	}{io.MultiReader(strings.NewReader(first), reader), reader}), rest
}

// begin returns when the head of the response has arrived.
func (t *trial) begin(r *http.Request) *http.Response {
	t.Helper()
	response, err := t.proxyUnderTest.client.RoundTrip(r)
	if err != nil {
		t.Fatalf("%s %s: %v", r.Method, r.URL.RequestURI(), err)
	}
	t.Cleanup(func() { response.Body.Close() })
	return response
}

// finish reads the rest of a response.
func (t *trial) finish(response *http.Response) gatewaytest.Answer {
	t.Helper()
	body, err := io.ReadAll(response.Body)
	if err != nil {
		t.Fatalf("status %d, after %d bytes of the body: %v", response.StatusCode, len(body), err)
	}
	return gatewaytest.Answer{Response: response, Body: string(body)}
}

func (t *trial) do(r *http.Request) gatewaytest.Answer {
	t.Helper()
	return t.finish(t.begin(r))
}

// ask sends a request for /. An empty body means none.
func (t *trial) ask(method, body string, fields ...string) gatewaytest.Answer {
	t.Helper()
	return t.do(t.request(method, "/", strings.NewReader(body), fields...))
}

func (t *trial) want(got gatewaytest.Answer, status int, body string) {
	t.Helper()
	if got.StatusCode != status || got.Body != body {
		t.Fatalf("got %d %.200q, want %d %.200q", got.StatusCode, got.Body, status, body)
	}
}

// wantNext reads the next bytes of a response.
func (t *trial) wantNext(response *http.Response, want string) {
	t.Helper()
	got := make([]byte, len(want))
	if _, err := io.ReadFull(response.Body, got); err != nil || string(got) != want {
		t.Fatalf("status %d: got %q, %v; want %q", response.StatusCode, got, err, want)
	}
}

// wantBroken fails the trial unless the rest of a response is empty and visibly incomplete.
func (t *trial) wantBroken(response *http.Response) {
	t.Helper()
	if rest, err := io.ReadAll(response.Body); err == nil || len(rest) > 0 || t.ctx.Err() != nil {
		t.Fatalf("the response continued with %q, %v; want it to be aborted", rest, err)
	}
}

// connSet is a listener that knows its connections.
type connSet struct {
	net.Listener

	mu     sync.Mutex // guards the fields below
	conns  []net.Conn
	closed bool
}

func (s *connSet) Accept() (net.Conn, error) {
	conn, err := s.Listener.Accept()
	if err != nil {
		return nil, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.conns = append(s.conns, conn); s.closed {
		conn.Close()
	}
	return conn, nil
}

// count returns the number of connections that were accepted, and of those that the backend has not closed.
func (s *connSet) count() (all, open int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, conn := range s.conns {
		if raw, err := conn.(syscall.Conn).SyscallConn(); err == nil && raw.Control(func(uintptr) {}) == nil {
			open++
		}
	}
	return len(s.conns), open
}

// closeAll closes all connections, also later ones.
func (s *connSet) closeAll() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closed = true
	for _, conn := range s.conns {
		conn.Close()
	}
}
