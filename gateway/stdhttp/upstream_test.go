package stdhttp_test

import (
	"bufio"
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"go.uber.org/goleak"

	"grapevine/gateway/exchange"
	"grapevine/gateway/stdhttp"
)

func TestMain(m *testing.M) {
	trustTestServers()
	goleak.VerifyTestMain(m)
}

var wide = exchange.Bounds{Timeout: time.Minute, Idle: time.Minute, Connect: time.Minute}

// destination responds to the first request of each connection with raw bytes, and then keeps the connection
// open until the other side closes it.
func destination(t *testing.T, response string) *stdhttp.Upstream {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	var open sync.WaitGroup
	open.Go(func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			open.Go(func() {
				defer conn.Close()
				in := bufio.NewReader(conn)
				if _, err := http.ReadRequest(in); err != nil {
					return
				}
				_, _ = io.WriteString(conn, response)
				_, _ = io.Copy(io.Discard, in)
			})
		}
	})
	u := stdhttp.NewUpstream(&url.URL{Scheme: "http", Host: listener.Addr().String()}, stdhttp.UpstreamOptions{})
	t.Cleanup(func() {
		u.Close()
		listener.Close()
		open.Wait()
	})
	return u
}

func post(x *exchange.Exchange, ctx context.Context, body io.Reader, length int64) {
	x.Reset(ctx)
	x.Request.Method, x.Request.Target, x.Request.Authority = "POST", []byte("/"), []byte("a.example")
	x.Request.Body, x.Request.ContentLength = body, length
}

// changing is a body that reuses its exchange for another request when it is first read.
type changing struct {
	x    *exchange.Exchange
	next io.Reader
	left int
}

func (b *changing) Read(p []byte) (int, error) {
	if b.left == 0 {
		return 0, io.EOF
	}
	b.x.Request.Body = b.next
	b.left--
	p[0] = 'x'
	return 1, nil
}

// forbidden is a body that must not be read.
type forbidden struct{ t *testing.T }

func (b forbidden) Read([]byte) (int, error) {
	b.t.Error("the body of another request was read")
	return 0, io.EOF
}

// The transport may still read a request's body after its response has ended. Meanwhile a server may reuse the
// exchange for another request.
func TestBodyIsReadFromItsOwnRequest(t *testing.T) {
	for name, length := range map[string]int64{"length": 5, "chunks": -1} {
		t.Run(name, func(t *testing.T) {
			// The response follows the body, so that the body doesn't change x while RoundTrip returns.
			server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				_, _ = io.Copy(io.Discard, r.Body)
				_, _ = io.WriteString(w, "ok")
			}))
			defer server.Close()
			u := stdhttp.NewUpstream(&url.URL{Scheme: "http", Host: server.Listener.Addr().String()}, stdhttp.UpstreamOptions{})
			defer u.Close()
			x := new(exchange.Exchange)
			body := &changing{x: x, next: forbidden{t}, left: 5}
			post(x, t.Context(), body, length)
			if err := u.RoundTrip(x, wide); err != nil {
				t.Fatal(err)
			}
			if got, err := io.ReadAll(x.Response.Body); err != nil || string(got) != "ok" {
				t.Fatalf("got %q, %v", got, err)
			}
			x.Finish(nil)
		})
	}
}

// A body is not read again after its end, because its server may already use the exchange for another request.
func TestBodyIsNotReadAfterEOF(t *testing.T) {
	u := destination(t, "HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok")
	x := new(exchange.Exchange)
	body := &endingBody{}
	post(x, t.Context(), body, 1)
	if err := u.RoundTrip(x, wide); err != nil {
		t.Fatal(err)
	}
	if _, err := io.ReadAll(x.Response.Body); err != nil {
		t.Fatal(err)
	}
	x.Finish(nil)
	if n := body.reads.Load(); n != 1 {
		t.Errorf("the body was read %d times", n)
	}
}

// endingBody returns io.EOF together with its last byte.
type endingBody struct{ reads atomic.Int32 }

func (b *endingBody) Read(p []byte) (int, error) {
	b.reads.Add(1)
	p[0] = 'x'
	return 1, io.EOF
}

// An informational response is relayed during RoundTrip, even if the client leaves meanwhile, but not after
// RoundTrip has returned.
func TestNoInterimAfterRoundTrip(t *testing.T) {
	u := destination(t, "HTTP/1.1 103 Early Hints\r\nLink: </a>\r\n\r\n")
	x := new(exchange.Exchange)
	ctx, leave := context.WithCancel(t.Context())
	defer leave()
	post(x, ctx, nil, 0)
	var relayed atomic.Bool
	x.Interim = func(int, exchange.Fields) {
		leave()
		<-time.After(20 * time.Millisecond) // longer than RoundTrip needs to return
		relayed.Store(true)
	}
	var attempt *exchange.AttemptError
	if err := u.RoundTrip(x, wide); !errors.As(err, &attempt) || attempt.Phase != exchange.PhaseClientGone {
		t.Fatalf("got %v", err)
	}
	if !relayed.Load() {
		t.Error("RoundTrip returned while a response was being relayed")
	}
}

// Invalid responses are reported as refused, unlike a connection that ended.
func TestRefusedResponses(t *testing.T) {
	const ok = "HTTP/1.1 200 OK\r\n"
	for response, want := range map[string]string{
		"no http at all\r\n\r\n":                              "bad_status_line",
		"HTTP/1.1 2x0 OK\r\n\r\n":                             "bad_status_line",
		ok + "no colon\r\n\r\n":                               "bad_field_name",
		ok + "Content-Length: x\r\n\r\n":                      "bad_content_length",
		ok + "Content-Length: 1\r\nContent-Length: 2\r\n\r\n": "many_content_lengths",
		ok + "Transfer-Encoding: gzip\r\n\r\n":                "coding_not_supported",
		ok + "Transfer-Encoding: chunked\r\n\r\nx\r\n":        "bad_chunk_size",
		ok + "Transfer-Encoding: chunked\r\n\r\n1\r\nabcd":    "bad_chunk_end",
		ok + "X: " + strings.Repeat("x", 300<<10):             "head_too_large",
		"HTTP/1.1 101 Switching Protocols\r\n\r\n":            "no_final_status",
	} {
		u := destination(t, response)
		x := new(exchange.Exchange)
		post(x, t.Context(), nil, 0)
		err := u.RoundTrip(x, wide)
		if err == nil {
			_, err = io.ReadAll(x.Response.Body)
		}
		x.Finish(nil)
		if why, refused := errors.AsType[exchange.Refused](err); !refused || why.Reason() != want {
			t.Errorf("%.60q: got %v, want %s", response, err, want)
		}
	}
}

// Without HTTP/2 at the destination, a negotiated upstream uses HTTP/1.1, and one that requires HTTP/2 fails.
func TestDestinationWithoutHTTP2(t *testing.T) {
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { io.Copy(w, r.Body) }))
	defer server.Close()
	for protocol, want := range map[stdhttp.Protocol]string{stdhttp.Negotiated: "hello", stdhttp.HTTP2: "no_http2"} {
		u := stdhttp.NewUpstream(&url.URL{Scheme: "https", Host: server.Listener.Addr().String()}, stdhttp.UpstreamOptions{Protocol: protocol})
		defer u.Close()
		if got := echoed(t, u); got != want {
			t.Errorf("protocol %d: got %q, want %q", protocol, got, want)
		}
	}
}

func TestSendReplacesConnections(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { io.Copy(w, r.Body) }))
	defer server.Close()
	u := stdhttp.NewUpstream(&url.URL{Scheme: "http", Host: server.Listener.Addr().String()}, stdhttp.UpstreamOptions{
		Send: server.Client().Transport.RoundTrip,
		Dial: func(context.Context, string, string) (net.Conn, error) { return nil, errors.New("an own connection") },
	})
	defer u.Close()
	if got := echoed(t, u); got != "hello" {
		t.Errorf("got %q", got)
	}
}

// echoed sends hello, and returns the body of the response or the reason of a refusal.
func echoed(t *testing.T, u *stdhttp.Upstream) string {
	t.Helper()
	x := new(exchange.Exchange)
	post(x, t.Context(), strings.NewReader("hello"), 5)
	defer x.Finish(nil)
	err := u.RoundTrip(x, wide)
	if why, refused := errors.AsType[exchange.Refused](err); refused {
		return why.Reason()
	}
	if err != nil {
		t.Fatal(err)
	}
	body, err := io.ReadAll(x.Response.Body)
	if err != nil {
		t.Fatal(err)
	}
	return string(body)
}
