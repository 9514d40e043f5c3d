package gateway_test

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
	"grapevine/gateway/spec"
	"grapevine/kv"
)

// runMain runs the tests of a package, and checks that no goroutine is left.
func runMain(m *testing.M) {
	if err := flag.Set("test.parallel", "8"); err != nil { // the parallel tests spend most of their time waiting
		panic(err)
	}
	goleak.VerifyTestMain(m)
}

// patience limits waits for events that normally happen at once.
const patience = 5 * time.Minute

// fixture is a gateway with a real listener and its own store.
type fixture struct {
	t       *testing.T
	store   *kv.Store
	gateway *gateway.Gateway
	address string

	unfinished unfinished
}

// start starts a gateway with a static file in YAML. Tests add operators' keys later.
func start(t *testing.T, static string, use ...func(*gateway.Gateway)) *fixture {
	t.Helper()
	return startOn(t, newStore(t), static, use...)
}

func newStore(t *testing.T) *kv.Store {
	t.Helper()
	store, err := kv.Open(kv.Options{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { store.Close() })
	return store
}

func startOn(t *testing.T, store *kv.Store, static string, use ...func(*gateway.Gateway)) *fixture {
	t.Helper()
	return startWith(t, store, gateway.Options{Static: parse(t, static)}, use...)
}

func startWith(t *testing.T, store *kv.Store, o gateway.Options, use ...func(*gateway.Gateway)) *fixture {
	t.Helper()
	f := newFixture(t, store, o)
	for _, u := range use {
		u(f.gateway)
	}
	if err := f.gateway.Load(); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- f.gateway.Run(ctx) }()
	stop := f.listen()
	t.Cleanup(func() {
		stop()
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
		f.gateway.Close()
	})
	return f
}

// newFixture returns a gateway without any configuration.
func newFixture(t *testing.T, store *kv.Store, o gateway.Options) *fixture {
	o.Source, o.Keeper = store, store
	return &fixture{t: t, store: store, gateway: gateway.New(o)}
}

// overNetHTTP runs the tests on net/http's server, which programs that embed a gateway may use, instead of on package
// http1. GRAPEVINE_HTTP1_LOOPS=always runs them in its event loops.
var overNetHTTP = os.Getenv("GRAPEVINE_FRONT") == "nethttp"

func (f *fixture) listen() (stop func()) {
	if overNetHTTP {
		server := httptest.NewUnstartedServer(f.unfinished.trackHTTP(f.gateway))
		server.Config.Protocols = new(http.Protocols)
		server.Config.Protocols.SetHTTP1(true)
		server.Config.Protocols.SetUnencryptedHTTP2(true)
		server.Start()
		f.address = server.Listener.Addr().String()
		ctx, cancel := context.WithCancel(context.Background())
		ended := make(chan error, 1)
		go func() { ended <- f.gateway.EndOverdue(ctx, nil) }()
		return func() {
			server.CloseClientConnections()
			server.Close()
			cancel()
			if err := <-ended; err != nil {
				f.t.Error(err)
			}
		}
	}
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		f.t.Fatal(err)
	}
	f.address = listener.Addr().String()
	refuse := func(x *exchange.Exchange, p exchange.Problem) {
		f.unfinished.add(x)
		f.gateway.Refuse(x, p)
	}
	server := &http1.Server{Handler: f.unfinished.track(f.gateway), Refuse: refuse, ProxyProtocol: f.gateway.ProxyProtocol, HTTP2: f.gateway.HTTP2(), Limits: func() http1.Limits {
		l := f.gateway.Limits()
		l.BodyTimeout = cmp.Or(l.BodyTimeout, time.Second)
		return l
	}}
	served := make(chan error, 2)
	go func() { served <- server.Serve(listener) }()
	ctx, cancel := context.WithCancel(context.Background())
	go func() { served <- f.gateway.EndOverdue(ctx, server) }()
	return func() {
		server.Close()
		cancel()
		for range 2 {
			if err := <-served; err != nil {
				f.t.Error(err)
			}
		}
	}
}

func parse(t *testing.T, static string) *spec.File {
	t.Helper()
	file, err := spec.ParseFiles(spec.Input{Name: "gateway.yaml", Data: []byte(static)})
	if err != nil {
		t.Fatal(err)
	}
	return file
}

// put writes a value without validation, like a value from a newer peer, and waits until the table includes it.
func (f *fixture) put(key, value string) { f.txn(kv.Put(kv.Key(key), []byte(value))) }

func (f *fixture) delete(key string) { f.txn(kv.Delete(kv.Key(key))) }

func (f *fixture) txn(ops ...kv.Op) {
	f.t.Helper()
	commit, result, err := f.store.View().Resolve(kv.Txn{Then: ops})
	if err != nil {
		f.t.Fatal(err)
	}
	if err := f.store.Merge(commit); err != nil {
		f.t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(f.t.Context(), patience)
	defer cancel()
	if err := f.gateway.Wait(ctx, result.Rev); err != nil {
		f.t.Fatal(err)
	}
}

// check validates a write as the agent does before it accepts one.
func (f *fixture) check(ops ...kv.Op) error {
	f.t.Helper()
	view := f.store.View()
	commit, _, err := view.Resolve(kv.Txn{Then: ops})
	if err != nil {
		f.t.Fatal(err)
	}
	candidate, err := view.Apply(commit)
	if err != nil {
		f.t.Fatal(err)
	}
	return f.gateway.Check(view, candidate)
}

// route returns the value of a route to backends.
func route(path string, backends ...string) string {
	value, err := json.Marshal(map[string]any{"path": path, "backends": backends})
	if err != nil {
		panic(err)
	}
	return string(value)
}

// answer is a complete response.
type answer struct {
	*http.Response
	body string
}

// raw sends a request exactly as written, except that \n becomes CRLF, and reads the response. It returns after the
// gateway has finished the exchange.
func (f *fixture) raw(request string) answer {
	f.t.Helper()
	conn, err := net.Dial("tcp", f.address)
	if err != nil {
		f.t.Fatal(err)
	}
	defer conn.Close()
	conn.SetDeadline(time.Now().Add(patience))
	if _, err := io.WriteString(conn, strings.ReplaceAll(request, "\n", "\r\n")); err != nil {
		f.t.Fatal(err)
	}
	response, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if err != nil {
		f.t.Fatalf("%q: %v", request, err)
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err != nil {
		f.t.Fatalf("%q: %v", request, err)
	}
	conn.Close() // the gateway may still wait for the request's body
	f.unfinished.wait(f.t, conn)
	return answer{response, string(body)}
}

// get sends a GET request for a raw target.
func (f *fixture) get(target string, fields ...string) answer {
	f.t.Helper()
	return f.ask("GET", target, fields...)
}

func (f *fixture) ask(method, target string, fields ...string) answer {
	f.t.Helper()
	head := method + " " + target + " HTTP/1.1\nConnection: close\n"
	named := func(field string) bool { return strings.HasPrefix(field, "Host:") }
	if !slices.ContainsFunc(fields, named) {
		head += "Host: gateway.test\n"
	}
	for _, field := range fields {
		head += field + "\n"
	}
	return f.raw(head + "\n")
}

// wantProblem fails the test unless the response is a problem document with this status and code.
func (a answer) wantProblem(t *testing.T, status int, code string) {
	t.Helper()
	var doc struct {
		Type, Title   string
		Status        int
		CorrelationID string
	}
	if err := json.Unmarshal([]byte(a.body), &doc); err != nil {
		t.Fatalf("%d %q is not a problem document: %v", a.StatusCode, a.body, err)
	}
	if a.StatusCode != status || doc.Status != status || doc.Title != code || a.Header.Get("Content-Type") != "application/problem+json" {
		t.Errorf("got %d %s; want %d %s", a.StatusCode, a.body, status, code)
	}
	if doc.CorrelationID == "" || doc.CorrelationID != a.Header.Get("X-Correlation-Id") {
		t.Errorf("correlation id %q in the document, %q in the field", doc.CorrelationID, a.Header.Get("X-Correlation-Id"))
	}
}

// seen is what a backend received.
type seen struct {
	Backend, Method, Target, Host, Body string
	Header                              http.Header
}

// backend starts a backend that responds with what it received.
func backend(t *testing.T, name string) string {
	t.Helper()
	return serve(t, func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		json.NewEncoder(w).Encode(seen{name, r.Method, r.RequestURI, r.Host, string(body), r.Header})
	})
}

func serve(t *testing.T, handler http.HandlerFunc) string {
	t.Helper()
	server := httptest.NewServer(handler)
	t.Cleanup(func() {
		server.CloseClientConnections()
		server.Close()
	})
	return server.URL
}

func (a answer) seen(t *testing.T) seen {
	t.Helper()
	var s seen
	if err := json.Unmarshal([]byte(a.body), &s); err != nil || a.StatusCode != 200 {
		t.Fatalf("got %d %q; want the backend's response", a.StatusCode, a.body)
	}
	return s
}

// tcp accepts connections and calls serve for each in its own goroutine.
func tcp(t *testing.T, serve func(net.Conn)) (address string) {
	t.Helper()
	return accept(t, func(conn net.Conn) { go serve(conn) })
}

// accept calls take for each connection in turn, until the test ends.
func accept(t *testing.T, take func(net.Conn)) (address string) {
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
