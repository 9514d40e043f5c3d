package outbound_test

import (
	"context"
	"encoding/pem"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/internal/base/outbound"
)

// get returns the status of the response, or the error.
func get(client *http.Client, url string) string {
	defer client.CloseIdleConnections()
	response, err := client.Get(url)
	if err != nil {
		return err.Error()
	}
	defer response.Body.Close()
	return response.Status
}

func TestRedirectsAndLimits(t *testing.T) {
	other := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { t.Error("another server got a request") }))
	defer other.Close()
	mux := http.NewServeMux()
	mux.Handle("/away", http.RedirectHandler(other.URL, http.StatusFound))
	mux.Handle("/2", http.RedirectHandler("/1", http.StatusFound))
	mux.Handle("/1", http.RedirectHandler("/0", http.StatusFound))
	mux.HandleFunc("/0", func(http.ResponseWriter, *http.Request) {})
	mux.HandleFunc("/large", func(w http.ResponseWriter, _ *http.Request) { w.Header().Set("Large", strings.Repeat("x", 100<<10)) })
	server := httptest.NewServer(mux)
	defer server.Close()
	for _, row := range []struct {
		redirects  int
		path, want string
	}{
		{0, "/1", "302 Found"},
		{0, "/away", "302 Found"},
		{1, "/1", "200 OK"},
		{1, "/2", "more than 1 redirects"},
		{1, "/away", "is redirected to another server"},
		{0, "/large", "headers exceeded"},
	} {
		client, _ := outbound.NewClient(outbound.Options{Redirects: row.redirects})
		if got := get(client, server.URL+row.path); !strings.Contains(got, row.want) {
			t.Errorf("%+v: got %s", row, got)
		}
	}
}

func TestRoots(t *testing.T) {
	server := httptest.NewUnstartedServer(http.NotFoundHandler())
	server.Config.ErrorLog = log.New(io.Discard, "", 0)
	server.StartTLS()
	defer server.Close()
	for name, row := range map[string]struct {
		roots []byte
		valid bool
		want  string
	}{
		"own":     {pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}), true, "404"},
		"system":  {nil, true, "failed to verify certificate"},
		"invalid": {[]byte("text"), false, "failed to verify certificate"},
	} {
		client, err := outbound.NewClient(outbound.Options{Roots: row.roots})
		if got := get(client, server.URL); (err == nil) != row.valid || !strings.Contains(got, row.want) {
			t.Errorf("%s: got %v and %s, want %s", name, err, got, row.want)
		}
	}
}

// losing is a connection that discards what it should send, once it is lost.
type losing struct {
	net.Conn
	lost *atomic.Bool
}

func (l losing) Write(p []byte) (int, error) {
	if l.lost.Load() {
		return len(p), nil
	}
	return l.Conn.Write(p)
}

// pipeListener accepts the connections that are sent to it. Unlike sockets, pipes work in fake time.
type pipeListener struct {
	conns   chan net.Conn
	closing sync.Once
}

func (l *pipeListener) Accept() (net.Conn, error) {
	if conn, open := <-l.conns; open {
		return conn, nil
	}
	return nil, net.ErrClosed
}

func (l *pipeListener) Close() error {
	l.closing.Do(func() { close(l.conns) })
	return nil
}

func (*pipeListener) Addr() net.Addr { return &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 443} }

func TestLostHTTP2ConnectionIsLeft(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		listener := &pipeListener{conns: make(chan net.Conn)}
		server := &httptest.Server{Listener: listener, Config: &http.Server{Handler: http.NotFoundHandler()}, EnableHTTP2: true}
		server.StartTLS()
		defer server.Close()
		var lost *atomic.Bool // of the latest connection
		client, _ := outbound.NewClient(outbound.Options{
			Roots: pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}),
			Dial: func(context.Context, string, string) (net.Conn, error) {
				near, far := net.Pipe()
				listener.conns <- far
				lost = new(atomic.Bool)
				return losing{near, lost}, nil
			},
		})
		client.Timeout = 5 * time.Second
		defer client.CloseIdleConnections()
		responds := func() bool {
			response, err := client.Head(server.URL)
			return err == nil && response.Body.Close() == nil && response.ProtoMajor == 2
		}
		if !responds() {
			t.Fatal("the first request has failed")
		}
		lost.Store(true)
		for began := time.Now(); !responds(); {
			if time.Since(began) > 30*time.Second {
				t.Fatal("the lost connection is still in use after 30s")
			}
		}
	})
}

func TestRetryAfterValues(t *testing.T) {
	for text, want := range map[string]time.Duration{"": 0, "soon": 0, "-5": 0, "120": 2 * time.Minute, "99999999999999999999999": time.Hour, "Fri, 31 Dec 9999 23:59:59 GMT": time.Hour} {
		if got := outbound.RetryAfter(text, time.Hour); got != want {
			t.Errorf("%q: %s, want %s", text, got, want)
		}
	}
}
