// Package gatewaytest runs a gateway with a real listener, and has the backends and clients that its tests share.
package gatewaytest

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"go.uber.org/goleak"

	"grapevine/gateway"
	"grapevine/gateway/exchange"
	"grapevine/gateway/http1"
	"grapevine/gateway/http2"
	"grapevine/gateway/plan"
	"grapevine/gateway/spec"
	"grapevine/internal/testing/defaultstest"
	"grapevine/kv"
)

// Main runs the tests of a package, and checks that no goroutine is left.
func Main(m *testing.M) {
	if err := flag.Set("test.parallel", "8"); err != nil { // the parallel tests spend most of their time waiting
		panic(err)
	}
	goleak.VerifyTestMain(m)
}

// Paced makes fixtures pause between two tables, as a real gateway does. Only TestMain may set it.
var Paced bool

// WaitTimeout limits waits for events that normally happen at once.
const WaitTimeout = 5 * time.Minute

// Fixture is a gateway with a real listener and its own store.
type Fixture struct {
	T       *testing.T
	Store   *kv.Store
	Gateway *gateway.Gateway
	Address string

	Unfinished Unfinished
}

// Start starts a gateway with a static file in YAML. Tests add operators' keys later.
func Start(t *testing.T, static string, use ...func(*gateway.Gateway)) *Fixture {
	t.Helper()
	return StartOn(t, NewStore(t), static, use...)
}

func NewStore(t *testing.T) *kv.Store {
	t.Helper()
	store, err := kv.Open(kv.Options{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { store.Close() })
	return store
}

func StartOn(t *testing.T, store *kv.Store, static string, use ...func(*gateway.Gateway)) *Fixture {
	t.Helper()
	return StartWith(t, store, gateway.Options{Static: Parse(t, static)}, use...)
}

func StartWith(t *testing.T, store *kv.Store, o gateway.Options, use ...func(*gateway.Gateway)) *Fixture {
	t.Helper()
	f := NewFixture(t, store, o)
	for _, u := range use {
		u(f.Gateway)
	}
	if err := f.Gateway.Load(); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	if !Paced {
		ctx = plan.WithoutPacing(ctx)
	}
	done := make(chan error, 1)
	go func() { done <- f.Gateway.Run(ctx) }()
	stop := f.listen()
	t.Cleanup(func() {
		stop()
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
		f.Gateway.Close()
	})
	return f
}

// NewFixture returns a gateway without any configuration.
func NewFixture(t *testing.T, store *kv.Store, o gateway.Options) *Fixture {
	o.Source, o.Keeper = store, store
	o.Static = defaultstest.AddTo(t, o.Static)
	return &Fixture{T: t, Store: store, Gateway: gateway.New(o)}
}

// OverNetHTTP runs the tests on net/http's server, which programs that embed a gateway may use, instead of on package
// http1. GRAPEVINE_HTTP1_LOOPS=always runs them in its event loops.
var OverNetHTTP = os.Getenv("GRAPEVINE_FRONT") == "nethttp"

func (f *Fixture) listen() (stop func()) {
	if OverNetHTTP {
		server := httptest.NewUnstartedServer(f.Unfinished.trackHTTP(f.Gateway))
		server.Config.Protocols = new(http.Protocols)
		server.Config.Protocols.SetHTTP1(true)
		server.Config.Protocols.SetUnencryptedHTTP2(true)
		server.Start()
		f.Address = server.Listener.Addr().String()
		ctx, cancel := context.WithCancel(context.Background())
		ended := make(chan error, 1)
		go func() { ended <- f.Gateway.EndOverdue(ctx, nil) }()
		return func() {
			server.CloseClientConnections()
			server.Close()
			cancel()
			if err := <-ended; err != nil {
				f.T.Error(err)
			}
		}
	}
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		f.T.Fatal(err)
	}
	f.Address = listener.Addr().String()
	refuse := func(x *exchange.Exchange, p exchange.Problem) {
		f.Unfinished.add(x)
		f.Gateway.Refuse(x, p)
	}
	h2 := f.Gateway.HTTP2().(*http2.Server)
	h2.Handler = f.Unfinished.Track(f.Gateway)
	server := &http1.Server{Handler: f.Unfinished.Track(f.Gateway), Refuse: refuse, ProxyProtocol: f.Gateway.ProxyProtocol, HTTP2: h2, Limits: func() http1.Limits {
		l := f.Gateway.Limits()
		l.BodyTimeout = cmp.Or(l.BodyTimeout, time.Second)
		return l
	}}
	served := make(chan error, 2)
	go func() { served <- server.Serve(listener) }()
	ctx, cancel := context.WithCancel(context.Background())
	go func() { served <- f.Gateway.EndOverdue(ctx, server) }()
	return func() {
		server.Close()
		cancel()
		for range 2 {
			if err := <-served; err != nil {
				f.T.Error(err)
			}
		}
	}
}

func Parse(t *testing.T, static string) *spec.File {
	t.Helper()
	file, err := spec.ParseFiles(spec.Input{Name: "gateway.yaml", Data: []byte(static)})
	if err != nil {
		t.Fatal(err)
	}
	return file
}

// Put writes a value without validation, like a value from a newer peer, and waits until the table includes it.
func (f *Fixture) Put(key, value string) { f.Txn(kv.Put(kv.Key(key), []byte(value))) }

func (f *Fixture) Delete(key string) { f.Txn(kv.Delete(kv.Key(key))) }

func (f *Fixture) Txn(ops ...kv.Op) {
	f.T.Helper()
	commit, result, err := f.Store.View().Resolve(kv.Txn{Then: ops})
	if err != nil {
		f.T.Fatal(err)
	}
	if err := f.Store.Merge(commit); err != nil {
		f.T.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(f.T.Context(), WaitTimeout)
	defer cancel()
	if err := f.Gateway.Wait(ctx, result.Rev); err != nil {
		f.T.Fatal(err)
	}
}

// Check validates a write as the agent does before it accepts one.
func (f *Fixture) Check(ops ...kv.Op) error {
	f.T.Helper()
	view := f.Store.View()
	commit, _, err := view.Resolve(kv.Txn{Then: ops})
	if err != nil {
		f.T.Fatal(err)
	}
	candidate, err := view.Apply(commit)
	if err != nil {
		f.T.Fatal(err)
	}
	return f.Gateway.Check(view, candidate)
}

// Route returns the value of a route to backends.
func Route(path string, backends ...string) string {
	value, err := json.Marshal(map[string]any{"path": path, "backends": backends})
	if err != nil {
		panic(err)
	}
	return string(value)
}

// Answer is a complete response.
type Answer struct {
	*http.Response
	Body string
}

// Raw sends a request exactly as written, except that \n becomes CRLF, and reads the response. It returns after the
// gateway has finished the exchange.
func (f *Fixture) Raw(request string) Answer {
	f.T.Helper()
	conn, err := net.Dial("tcp", f.Address)
	if err != nil {
		f.T.Fatal(err)
	}
	defer conn.Close()
	conn.SetDeadline(time.Now().Add(WaitTimeout))
	if _, err := io.WriteString(conn, strings.ReplaceAll(request, "\n", "\r\n")); err != nil {
		f.T.Fatal(err)
	}
	response, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if err != nil {
		f.T.Fatalf("%q: %v", request, err)
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err != nil {
		f.T.Fatalf("%q: %v", request, err)
	}
	conn.Close() // the gateway may still wait for the request's body
	f.Unfinished.Wait(f.T, conn)
	return Answer{response, string(body)}
}

// Get sends a GET request for a raw target.
func (f *Fixture) Get(target string, fields ...string) Answer {
	f.T.Helper()
	return f.Ask("GET", target, fields...)
}

func (f *Fixture) Ask(method, target string, fields ...string) Answer {
	f.T.Helper()
	head := method + " " + target + " HTTP/1.1\nConnection: close\n"
	named := func(field string) bool { return strings.HasPrefix(field, "Host:") }
	if !slices.ContainsFunc(fields, named) {
		head += "Host: gateway.test\n"
	}
	for _, field := range fields {
		head += field + "\n"
	}
	return f.Raw(head + "\n")
}

// WantProblem fails the test unless the response is a problem document with this status and code.
func (a Answer) WantProblem(t *testing.T, status int, code string) {
	t.Helper()
	var doc struct {
		Type, Title   string
		Status        int
		CorrelationID string
	}
	if err := json.Unmarshal([]byte(a.Body), &doc); err != nil {
		t.Fatalf("%d %q is not a problem document: %v", a.StatusCode, a.Body, err)
	}
	if a.StatusCode != status || doc.Status != status || doc.Title != code || a.Header.Get("Content-Type") != "application/problem+json" {
		t.Errorf("got %d %s; want %d %s", a.StatusCode, a.Body, status, code)
	}
	if doc.CorrelationID == "" || doc.CorrelationID != a.Header.Get("X-Correlation-Id") {
		t.Errorf("correlation id %q in the document, %q in the field", doc.CorrelationID, a.Header.Get("X-Correlation-Id"))
	}
}

// Seen is what a backend received.
type Seen struct {
	Backend, Method, Target, Host, Body string
	Header                              http.Header
}

// Backend starts a backend that responds with what it received.
func Backend(t *testing.T, name string) string {
	t.Helper()
	return Serve(t, func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		json.NewEncoder(w).Encode(Seen{name, r.Method, r.RequestURI, r.Host, string(body), r.Header})
	})
}

func Serve(t *testing.T, handler http.HandlerFunc) string {
	t.Helper()
	server := httptest.NewServer(handler)
	t.Cleanup(func() {
		server.CloseClientConnections()
		server.Close()
	})
	return server.URL
}

func (a Answer) Seen(t *testing.T) Seen {
	t.Helper()
	var s Seen
	if err := json.Unmarshal([]byte(a.Body), &s); err != nil || a.StatusCode != 200 {
		t.Fatalf("got %d %q; want the backend's response", a.StatusCode, a.Body)
	}
	return s
}

// TCP accepts connections and calls serve for each in its own goroutine.
func TCP(t *testing.T, serve func(net.Conn)) (address string) {
	t.Helper()
	return Accept(t, func(conn net.Conn) { go serve(conn) })
}

// Accept calls take for each connection in turn, until the test ends.
func Accept(t *testing.T, take func(net.Conn)) (address string) {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			take(conn)
		}
	}()
	t.Cleanup(func() {
		listener.Close()
		<-done
	})
	return fmt.Sprintf("http://%s", listener.Addr())
}
