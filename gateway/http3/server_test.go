package http3_test

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	quichttp3 "github.com/quic-go/quic-go/http3"
	"go.uber.org/goleak"

	"grapevine/gateway/certs"
	"grapevine/gateway/certs/certstest"
	"grapevine/gateway/exchange"
	"grapevine/gateway/http1"
	"grapevine/gateway/http3"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// waitTimeout is the time limit for requests. A test waits this long only if it fails.
const waitTimeout = 5 * time.Minute

// listen runs s on a free port until the test ends, and returns its URL.
func listen(t *testing.T, s *http3.Server) string {
	t.Helper()
	socket, err := net.ListenPacket("udp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	return serveOn(t, s, socket)
}

// serveOn is like listen with the given socket.
func serveOn(t *testing.T, s *http3.Server, socket net.PacketConn) string {
	t.Helper()
	pair := certstest.NewAuthority(t, "Test Root").Issue(t, "a")
	store := certs.NewStore()
	store.Set(certs.Files, []*certs.Certificate{{TLS: &tls.Certificate{Certificate: [][]byte{pair.Cert.Raw}, PrivateKey: pair.Key, Leaf: pair.Cert}}})
	served := make(chan error, 1)
	go func() { served <- s.Serve(socket, store.Config()) }()
	t.Cleanup(func() {
		if err := s.Close(); err != nil {
			t.Error(err)
		}
		if err := <-served; err != nil {
			t.Error(err)
		}
	})
	return "https://" + socket.LocalAddr().String()
}

func newClient(t *testing.T) *http.Client {
	t.Helper()
	transport := &quichttp3.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}
	t.Cleanup(func() { transport.Close() })
	return &http.Client{Transport: transport, Timeout: waitTimeout}
}

func text(x *exchange.Exchange, body string) {
	x.Response.Status = 200
	x.Response.Body, x.Response.ContentLength = io.NopCloser(strings.NewReader(body)), int64(len(body))
}

func receive(t *testing.T, response *http.Response, err error) string {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err != nil {
		t.Fatal(err)
	}
	return string(body)
}

func TestRequests(t *testing.T) {
	url := listen(t, &http3.Server{Handler: exchange.HandlerFunc(func(x *exchange.Exchange) {
		r := &x.Request
		if r.Body == nil {
			text(x, r.Protocol+" "+r.Scheme+" "+string(r.Target)+" "+r.Peer.Addr().String())
			return
		}
		x.Response.Status, x.Response.ContentLength, x.Response.Body = 200, -1, io.NopCloser(r.Body)
		x.Response.Trailers = exchange.Fields{{Name: []byte("X-Sum"), Value: []byte("1")}}
	})})
	client := newClient(t)
	response, err := client.Get(url + "/a?b")
	if got := receive(t, response, err); got != "3 https /a?b 127.0.0.1" {
		t.Errorf("got %q", got)
	}
	sent := bytes.Repeat([]byte("0123456789abcdef"), 1<<18)
	response, err = client.Post(url, "text/plain", bytes.NewReader(sent))
	if got := receive(t, response, err); got != string(sent) || response.Trailer.Get("X-Sum") != "1" {
		t.Errorf("got %d bytes and the trailers %v", len(got), response.Trailer)
	}
}

// Chromium reads a response only after it has sent its whole upload. Other clients stop when the response has ended.
func TestUploadContinuesAfterAnEarlyResponse(t *testing.T) {
	url := listen(t, &http3.Server{Handler: exchange.HandlerFunc(func(x *exchange.Exchange) {
		text(x, "early")
		x.Response.ContentLength, x.Response.Trailers = -1, exchange.Fields{{Name: []byte("X-Sum"), Value: []byte("1")}}
	})})
	body, upload := io.Pipe()
	defer upload.Close()
	response, err := newClient(t).Post(url, "text/plain", body)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	if got, err := io.ReadAll(response.Body); string(got) != "early" || err != nil || response.Trailer.Get("X-Sum") != "1" {
		t.Fatalf("got %q, %v and the trailers %v", got, err, response.Trailer)
	}
	if n, err := upload.Write(make([]byte, 1<<20)); err != nil { // more than the stream's window
		t.Errorf("the upload was stopped after %d bytes: %v", n, err)
	}
}

func TestRefusedRequests(t *testing.T) {
	url := listen(t, &http3.Server{Handler: exchange.HandlerFunc(func(x *exchange.Exchange) {
		t.Errorf("handled: %s %s %q", x.Request.Method, x.Request.Authority, x.Request.Fields)
	})})
	client := newClient(t)
	for code, change := range map[string]func(r *http.Request){
		"bad_host":           func(r *http.Request) { r.Host = "a_b:1:2" },
		"underscore_framing": func(r *http.Request) { r.Header["Content_Length"] = []string{"5"} },
		"bad_target":         func(r *http.Request) { r.URL.Opaque = "/?a#b" },
	} {
		request, err := http.NewRequest("GET", url, nil)
		if err != nil {
			t.Fatal(err)
		}
		change(request)
		response, err := client.Do(request)
		if got := receive(t, response, err); response.StatusCode != 400 || !strings.Contains(got, code) {
			t.Errorf("%s: got %d %s", code, response.StatusCode, got)
		}
	}
}

func TestClientLeaves(t *testing.T) {
	began, left := make(chan struct{}), make(chan struct{})
	url := listen(t, &http3.Server{Handler: exchange.HandlerFunc(func(x *exchange.Exchange) {
		close(began)
		<-x.Context().Done()
		close(left)
	})})
	ctx, cancel := context.WithCancel(t.Context())
	go func() {
		<-began
		cancel()
	}()
	request, err := http.NewRequestWithContext(ctx, "GET", url, nil)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := newClient(t).Do(request); !errors.Is(err, context.Canceled) {
		t.Errorf("the client got %v", err)
	}
	<-left
}

func TestSlowBody(t *testing.T) {
	got := make(chan error, 1)
	url := listen(t, &http3.Server{
		Handler: exchange.HandlerFunc(func(x *exchange.Exchange) {
			_, err := io.Copy(io.Discard, x.Request.Body)
			got <- err
			text(x, "")
		}),
		Limits: func() http1.Limits { return http1.Limits{BodyTimeout: 10 * time.Millisecond} },
	})
	body, sender := io.Pipe()
	defer sender.Close()
	response, err := newClient(t).Post(url, "text/plain", body)
	if err == nil {
		response.Body.Close()
	}
	if err := <-got; err != exchange.ErrTimeout {
		t.Errorf("reading the body: %v", err)
	}
}

func TestMaxConnections(t *testing.T) {
	url := listen(t, &http3.Server{
		Handler: exchange.HandlerFunc(func(x *exchange.Exchange) { text(x, "fine") }),
		Limits:  func() http1.Limits { return http1.Limits{MaxConnections: 1} },
	})
	first := newClient(t)
	response, err := first.Get(url)
	receive(t, response, err)
	if response, err := newClient(t).Get(url); err == nil {
		t.Errorf("a second connection got %s", receive(t, response, nil))
	}
	response, err = first.Get(url)
	receive(t, response, err)
}

// Shutdown waits for the requests in progress. It then closes the connections, even if the clients would keep
// them open.
func TestShutdown(t *testing.T) {
	began, release := make(chan struct{}), make(chan struct{})
	s := &http3.Server{Handler: exchange.HandlerFunc(func(x *exchange.Exchange) {
		close(began)
		<-release
		text(x, "done")
	})}
	url := listen(t, s)
	ended := make(chan error, 1)
	go func() {
		<-began
		go func() { ended <- s.Shutdown(t.Context()) }()
		close(release)
	}()
	response, err := newClient(t).Get(url)
	if got := receive(t, response, err); got != "done" {
		t.Errorf("got %q", got)
	}
	if err := <-ended; err != nil {
		t.Error(err)
	}
	if err := s.Shutdown(t.Context()); err != nil {
		t.Error("again:", err)
	}
}

// The time limit for a request's body no longer applies once the response has begun.
func TestSilentClientOfStream(t *testing.T) {
	const limit = 20 * time.Millisecond
	url := listen(t, &http3.Server{Limits: func() http1.Limits { return http1.Limits{BodyTimeout: limit} }, Handler: exchange.HandlerFunc(func(x *exchange.Exchange) {
		x.Response.Status, x.Response.ContentLength = 200, -1
		x.Response.Body = io.NopCloser(x.Request.Body)
	})})
	body, sending := io.Pipe()
	response, err := newClient(t).Post(url, "text/plain", body)
	if err != nil {
		t.Fatal(err)
	}
	go func() {
		time.Sleep(5 * limit) // the test also succeeds if the pause is longer
		_, _ = io.WriteString(sending, "late")
		sending.Close()
	}()
	if got := receive(t, response, nil); got != "late" {
		t.Errorf("got %q", got)
	}
}
