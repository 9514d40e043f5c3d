//go:build linux

package restart

import (
	"bufio"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"path"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"grapevine/internal/base/sleep"
	"grapevine/internal/testing/testutil"
)

// backend answers numbered requests, each of which may arrive only once. The last segment of the path says how.
type backend struct {
	t       *testing.T
	ip, url string
	last    atomic.Int64
	arrived sync.Map // by number
	ends    sync.Map // the channel that ends a long exchange, by number
}

func serve(t *testing.T, ip string, handler http.Handler) (url string) {
	listener, err := net.Listen("tcp", ip+":0")
	must(t, err)
	server := &httptest.Server{Listener: listener, Config: &http.Server{Handler: handler}}
	server.Start()
	t.Cleanup(func() { server.Config.Close() })
	return server.URL
}

func newBackend(t *testing.T, ip string) *backend {
	b := &backend{t: t, ip: ip}
	b.url = serve(t, ip, b)
	return b
}

// These are the kinds of long exchanges. The frames of the WebSocket are also the parts of the others.
var kinds = []string{"slow", "download", "events", "websocket"}

const firstPart, lastPart = "\x81\x07first\n\n", "\x81\x06last\n\n"

func (b *backend) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	number := r.URL.RawQuery
	io.Copy(io.Discard, r.Body)
	if _, again := b.arrived.LoadOrStore(number, nil); again && number != "" {
		b.t.Errorf("%s has arrived twice", r.URL)
	}
	end, isLong := b.ends.Load(number)
	if !isLong {
		io.WriteString(w, number)
		return
	}
	var out io.Writer = w
	flush := w.(http.Flusher).Flush
	switch path.Base(r.URL.Path) {
	case "slow":
		flush = func() {}
	case "download":
		w.Header().Set("Content-Length", fmt.Sprint(len(firstPart+lastPart)))
	case "events":
		w.Header().Set("Content-Type", "text/event-stream")
	case "websocket":
		conn, _, _ := w.(http.Hijacker).Hijack()
		defer conn.Close()
		io.WriteString(conn, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Accept: s3pPLMBiTxaQ9kYGzzhZRbK+xOo=\r\n\r\n")
		out, flush = conn, func() {}
	}
	io.WriteString(out, firstPart)
	flush()
	if sleep.On(b.t.Context(), end.(chan struct{})) {
		io.WriteString(out, lastPart)
	}
}

// client has its own connections to one listener.
type client struct {
	*http.Client
	base string
}

func newClient(t *testing.T, base string, http2 bool) client {
	// A restart closes the connections that were idle during its notice, so a slow test must not use them.
	transport := &http.Transport{
		TLSClientConfig: &tls.Config{InsecureSkipVerify: true, ServerName: "localhost"}, ForceAttemptHTTP2: http2, IdleConnTimeout: 500 * time.Millisecond,
	}
	t.Cleanup(transport.CloseIdleConnections)
	return client{&http.Client{Transport: transport}, base}
}

func (n *node) plain() client { return newClient(n.t, "http://"+n.http, false) }

// local returns a client of the listener on a unix socket.
func (n *node) local() client {
	c := newClient(n.t, "http://local", false)
	c.Transport.(*http.Transport).DialContext = func(context.Context, string, string) (net.Conn, error) { return net.Dial("unix", n.file("local.sock")) }
	return c
}

// clients returns one for HTTP/1.1, one with TLS, and one for HTTP/2.
func (n *node) clients() []client {
	return []client{n.plain(), newClient(n.t, "https://"+n.https, false), newClient(n.t, "https://"+n.https, true)}
}

const apiKey = "secret"

// fetch returns the status and the body, or the error.
func (c client) fetch(method, target string) string {
	ctx, cancel := context.WithTimeout(context.Background(), 2*testutil.Timeout)
	defer cancel()
	r, _ := http.NewRequestWithContext(ctx, method, c.base+target, nil)
	r.Header.Set("X-API-Key", apiKey)
	r.Header.Set("Accept", "text/html")
	response, err := c.Do(r)
	if err != nil {
		return err.Error()
	}
	defer response.Body.Close()
	body, _ := io.ReadAll(response.Body)
	return fmt.Sprint(response.StatusCode, " ", string(body))
}

func (n *node) awaitRoute(route string) {
	n.t.Helper()
	c := n.plain()
	testutil.Eventually(n.t, n.name+" serves "+route, func() bool { return c.fetch("GET", "/"+route+"/") == "200 " })
}

// repeat calls do until stop is called, which returns the number of calls.
func repeat(t *testing.T, do func()) (stop func() int) {
	ctx, cancel := context.WithCancel(t.Context())
	calls := make(chan int, 1)
	go func() {
		n := 0
		for ; sleep.For(ctx, 50*time.Millisecond) && !t.Failed(); n++ {
			do()
		}
		calls <- n
	}()
	stop = sync.OnceValue(func() int {
		cancel()
		return <-calls
	})
	t.Cleanup(func() { stop() })
	return stop
}

// post repeats numbered POSTs, which no client and no gateway may send again.
func (b *backend) post(c client, route string) (stop func() int) {
	return repeat(b.t, func() {
		number := fmt.Sprint(b.last.Add(1))
		if got := c.fetch("POST", "/"+route+"/?"+number); got != "200 "+number {
			b.t.Errorf("%s: %s/%s: %s", time.Now().Format(time.StampMilli), c.base, route, got)
		}
	})
}

// long is an exchange that lasts until finish is called.
type long struct {
	t    *testing.T
	url  string
	end  chan struct{}
	body chan string
}

// open returns when the backend has the request, and the client has the first part, if that is sent.
func (b *backend) open(c client, route, kind string) *long {
	b.t.Helper()
	number := fmt.Sprint(b.last.Add(1))
	l := &long{b.t, c.base + "/" + route + "/" + kind + "?" + number, make(chan struct{}), make(chan string, 1)}
	b.ends.Store(number, l.end)
	r, _ := http.NewRequestWithContext(b.t.Context(), "GET", l.url, nil)
	switch kind {
	case "slow":
		r.Method = "POST"
	case "websocket":
		r.Header = http.Header{"Connection": {"Upgrade"}, "Upgrade": {"websocket"}, "Sec-Websocket-Version": {"13"}, "Sec-Websocket-Key": {"dGhlIHNhbXBsZSBub25jZQ=="}}
	}
	var begun atomic.Bool
	go func() {
		response, err := c.Do(r)
		if err != nil {
			l.body <- err.Error()
			return
		}
		defer response.Body.Close()
		reader := bufio.NewReader(response.Body)
		reader.Peek(1)
		begun.Store(true)
		body, _ := io.ReadAll(reader)
		l.body <- string(body)
	}()
	testutil.Eventually(b.t, "the beginning of "+l.url, func() bool {
		if len(l.body) > 0 {
			b.t.Fatalf("%s: %s", l.url, <-l.body)
		}
		_, arrived := b.arrived.Load(number)
		isStream := kind == "events" || kind == "websocket"
		return arrived && (begun.Load() || !isStream)
	})
	return l
}

// finish checks that the exchange has lasted, and is complete.
func (l *long) finish() {
	l.t.Helper()
	close(l.end)
	if got := l.awaitEnd(); !strings.HasPrefix(got, firstPart) || !strings.Contains(got, lastPart) {
		l.t.Errorf("%s: %q", l.url, got)
	}
}

func (l *long) awaitEnd() (body string) {
	l.t.Helper()
	return testutil.Receive(l.t, "the end of "+l.url, l.body)
}

// route forwards /ID to the backend. more are further fields in shorthand.
func (b *backend) route(n *node, id string, more ...string) {
	n.t.Helper()
	n.set("routes/"+id, strings.Join(append(more, "path=/"+id+"/{**rest}", "backends="+b.url), ","))
}
