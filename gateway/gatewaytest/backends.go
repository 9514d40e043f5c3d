package gatewaytest

import (
	"bufio"
	"context"
	"crypto/sha256"
	"crypto/tls"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"log"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/coder/websocket"

	"grapevine/gateway/tunnel/localproxy"
	"grapevine/kv"
)

// tlsBackend is a backend with a self-signed certificate for 127.0.0.1 and example.com.
type tlsBackend struct {
	URL, Pin string
	Conns    atomic.Int32 // accepted connections
}

func NewTLSBackend(t *testing.T, handler http.HandlerFunc) *tlsBackend {
	t.Helper()
	b := new(tlsBackend)
	server := httptest.NewUnstartedServer(handler)
	server.Config.ConnState = func(_ net.Conn, state http.ConnState) {
		if state == http.StateNew {
			b.Conns.Add(1)
		}
	}
	server.Config.ErrorLog = log.New(io.Discard, "", 0)
	server.StartTLS()
	t.Cleanup(func() {
		server.CloseClientConnections()
		server.Close()
	})
	sum := sha256.Sum256(server.Certificate().Raw)
	b.URL, b.Pin = server.URL, hex.EncodeToString(sum[:])
	return b
}

// Cluster returns a cluster with the backend as its destination. more is appended to the JSON fields.
func (b *tlsBackend) Cluster(more string) string {
	return fmt.Sprintf(`{"destinations":{"a":%q}%s}`, b.URL, more)
}

func (b *tlsBackend) Pinned() string {
	return `,"tls":{"allowSelfSigned":true,"pins":["` + b.Pin + `"]}`
}

// WrongPin is a setting with a pin that matches no certificate.
var WrongPin = `,"tls":{"allowSelfSigned":true,"pins":["` + strings.Repeat("ab", 32) + `"]}`

// PlainSecrets is an Opener for secrets that are not encrypted.
type PlainSecrets struct{}

func (PlainSecrets) Open(_, sealed string) ([]byte, error) { return []byte(sealed), nil }

// CheckedBackend is a backend whose response status the test sets.
type CheckedBackend struct {
	name   string
	Status atomic.Int32 // 0 means an incomplete body
	Asked  atomic.Int32 // requests other than health checks
	Checks atomic.Int32
	URL    string
}

func NewCheckedBackend(t *testing.T, name string) *CheckedBackend {
	m := &CheckedBackend{name: name}
	m.Status.Store(200)
	m.URL = Serve(t, func(w http.ResponseWriter, r *http.Request) {
		if r.UserAgent() == "grapevine-health" {
			m.Checks.Add(1)
		} else {
			m.Asked.Add(1)
		}
		status := int(m.Status.Load())
		if status == 0 {
			w.Header().Set("Content-Length", "100")
			w.WriteHeader(200)
			io.WriteString(w, "half")
			http.NewResponseController(w).Flush()
			panic(http.ErrAbortHandler)
		}
		w.WriteHeader(status)
		io.WriteString(w, m.name)
	})
	return m
}

func StoreOf(t *testing.T) *kv.Store {
	store, err := kv.Open(kv.Options{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { store.Close() })
	return store
}

// heldBackend is a backend that holds its requests until the test releases them.
type heldBackend struct {
	URL     string
	Began   chan struct{}
	Release chan struct{}
	Calls   atomic.Int64
}

func NewHeldBackend(t *testing.T) *heldBackend {
	h := &heldBackend{Began: make(chan struct{}, 100), Release: make(chan struct{})}
	h.URL = Serve(t, h.Hold)
	return h
}

func (h *heldBackend) Hold(_ http.ResponseWriter, r *http.Request) {
	h.Calls.Add(1)
	h.Began <- struct{}{}
	select {
	case <-h.Release:
	case <-r.Context().Done():
	}
}

// Occupy sends a request that waits at the backend. The channel gets the response status.
func (f *Fixture) Occupy(h *heldBackend, path string) <-chan int {
	status := make(chan int, 1)
	go func() { status <- f.Get(path).StatusCode }()
	<-h.Began
	return status
}

// StreamBackend serves WebSockets, event streams and other requests, and counts all of them.
func StreamBackend(t *testing.T) (address string, calls *atomic.Int64) {
	calls = new(atomic.Int64)
	return Serve(t, func(w http.ResponseWriter, r *http.Request) {
		calls.Add(1)
		switch {
		case r.Header.Get("X-Hang") != "": // an ordinary response that never ends
			w.(http.Flusher).Flush()
			<-r.Context().Done()
		case r.Header.Get("Upgrade") != "":
			if c, err := websocket.Accept(w, r, nil); err == nil {
				defer c.CloseNow()
				EchoSocket(r.Context(), c)
			}
		case strings.Contains(strings.ToLower(r.Header.Get("Accept")), "event-stream"):
			w.Header().Set("Content-Type", "text/event-stream")
			io.WriteString(w, "data: 1\n\n")
			w.(http.Flusher).Flush()
			<-r.Context().Done()
		}
	}), calls
}

// OpenStream sends a request with these header lines, and returns its open connection and the status of the response.
func (f *Fixture) OpenStream(fields ...string) (net.Conn, int) {
	f.T.Helper()
	conn, err := net.Dial("tcp", f.Address)
	if err != nil {
		f.T.Fatal(err)
	}
	f.T.Cleanup(func() { conn.Close() })
	conn.SetDeadline(time.Now().Add(WaitTimeout))
	head := "GET /s HTTP/1.1\nHost: acme.example.com\n" + strings.Join(fields, "\n") + "\n\n"
	io.WriteString(conn, strings.ReplaceAll(head, "\n", "\r\n"))
	response, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if err != nil {
		f.T.Fatal(err)
	}
	return conn, response.StatusCode
}

// Recorder is a backend that records the requests that it received.
type Recorder struct {
	URL    string
	answer func(n int, w http.ResponseWriter, r *http.Request)

	Mu   sync.Mutex
	List []string
}

// NewRecorder starts a backend that calls answer for each request. n counts requests from 1.
func NewRecorder(t *testing.T, answer func(n int, w http.ResponseWriter, r *http.Request)) *Recorder {
	rec := &Recorder{answer: answer}
	rec.URL = Serve(t, func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		rec.Mu.Lock()
		rec.List = append(rec.List, fmt.Sprintf("%s %s %s", r.Method, body, r.Header.Get("X-Gateway-Attempt")))
		n := len(rec.List)
		rec.Mu.Unlock()
		rec.answer(n, w, r)
	})
	return rec
}

// KindsOfBackends returns a function for each kind of backend. It starts a gateway whose cluster "shop" has one such
// backend with this handler.
func KindsOfBackends(handler http.HandlerFunc) map[string]func(*testing.T) *Fixture {
	with := func(t *testing.T, cluster string) *Fixture {
		f := Start(t, "")
		f.Put("gateway/clusters/shop", cluster)
		return f
	}
	return map[string]func(*testing.T) *Fixture{
		"http": func(t *testing.T) *Fixture { return with(t, `{"destinations":{"a":"`+Serve(t, handler)+`"}}`) },
		"h2c": func(t *testing.T) *Fixture {
			return with(t, `{"http2":"on","destinations":{"a":"`+ServeHTTP2(t, handler)+`"}}`)
		},
		"https": func(t *testing.T) *Fixture {
			b := NewTLSBackend(t, handler)
			return with(t, b.Cluster(b.Pinned()))
		},
		"h2": func(t *testing.T) *Fixture {
			server := httptest.NewUnstartedServer(handler)
			server.EnableHTTP2, server.TLS = true, &tls.Config{NextProtos: []string{"h2", "http/1.1"}}
			server.StartTLS()
			t.Cleanup(server.Close)
			b := &tlsBackend{URL: server.URL, Pin: fmt.Sprintf("%x", sha256.Sum256(server.Certificate().Raw))}
			return with(t, b.Cluster(b.Pinned()))
		},
		"tunnel": func(t *testing.T) *Fixture {
			program, err := url.Parse(Serve(t, handler))
			if err != nil {
				t.Fatal(err)
			}
			proxy := localproxy.New(program, "shop", slog.New(slog.DiscardHandler))
			server := httptest.NewUnstartedServer(proxy)
			server.Config.Protocols = OnlyHTTP2()
			server.Config.Protocols.SetHTTP1(true)
			server.Config.ConnContext, server.Config.ConnState = proxy.ConnContext, proxy.ConnState
			server.Start()
			t.Cleanup(server.Close)
			a := StartWithTunnel(t, DialFunc(func() (net.Conn, error) { return net.Dial("tcp", server.Listener.Addr().String()) }))
			a.Put("gateway/clusters/shop", `{}`)
			return a.Fixture
		},
	}
}

// SocketServer starts a WebSocket backend. The path of a request selects what the backend does. closed receives
// the result of each connection.
func SocketServer(t *testing.T) (address string, closed chan error) {
	t.Helper()
	closed = make(chan error, 1)
	return Serve(t, func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/forbidden" {
			w.WriteHeader(403)
			return
		}
		c, err := websocket.Accept(w, r, &websocket.AcceptOptions{Subprotocols: []string{"chat"}, CompressionMode: websocket.CompressionContextTakeover})
		if err != nil {
			return // websocket.Accept has sent a response
		}
		defer c.CloseNow()
		c.SetReadLimit(64 << 20)
		ctx := r.Context()
		switch what := r.URL.Path[1:]; what {
		case "echo":
			closed <- EchoSocket(ctx, c)
		case "ping":
			c.CloseRead(ctx) // so that pongs are read
			_ = c.Write(ctx, websocket.MessageText, fmt.Append(nil, c.Ping(ctx)))
			closed <- c.Close(websocket.StatusNormalClosure, "")
		case "flood":
			closed <- Flood(ctx, c)
		case "vanish":
			closed <- c.CloseNow()
		default: // the path is a close code
			var code int
			_, _ = fmt.Sscan(what, &code)
			closed <- c.Close(websocket.StatusCode(code), "because "+what)
		}
	}), closed
}

func EchoSocket(ctx context.Context, c *websocket.Conn) error {
	for {
		kind, message, err := c.Read(ctx)
		if err != nil {
			return err
		}
		if err := c.Write(ctx, kind, message); err != nil {
			return err
		}
	}
}

// floods is the number of messages that flood sends: 8 MiB in each direction.
const floods = 32

// Flood sends and receives at the same time. It sends more data than all buffers between the two ends can hold.
func Flood(ctx context.Context, c *websocket.Conn) error {
	sent := make(chan error)
	go func() {
		var err error
		for range floods {
			err = errors.Join(err, c.Write(ctx, websocket.MessageBinary, make([]byte, 256<<10)))
		}
		sent <- err
	}()
	var err error
	for range floods {
		_, message, readErr := c.Read(ctx)
		if err = errors.Join(err, readErr); len(message) != 256<<10 {
			err = errors.Join(err, fmt.Errorf("%d bytes", len(message)))
		}
	}
	return errors.Join(err, <-sent)
}
