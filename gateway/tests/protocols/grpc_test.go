package protocols_test

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"testing"

	"golang.org/x/net/http2"

	"grapevine/gateway/gatewaytest"
	"grapevine/internal/testing/testutil"
)

func TestGRPC(t *testing.T) {
	f := gatewaytest.Start(t, "")
	backend := gatewaytest.ServeHTTP2(t, func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/grpc+proto")
		switch r.URL.Path {
		case "/trailers-only":
			w.Header().Set("Grpc-Status", "5")
			w.Header().Set("Grpc-Message", "no such thing")
			return
		case "/reset":
			w.Write([]byte("part"))
			http.NewResponseController(w).Flush()
			panic(http.ErrAbortHandler)
		}
		if r.ProtoMajor != 2 || r.Header.Get("TE") != "trailers" {
			t.Errorf("the backend got HTTP/%d and TE %q", r.ProtoMajor, r.Header.Get("TE"))
		}
		http.NewResponseController(w).Flush()
		io.Copy(flushing{w}, r.Body)
		w.Header().Set(gatewaytest.Trailer+"Grpc-Status", "0")
		w.Header().Set(gatewaytest.Trailer+"Grpc-Message", "fine")
	})
	f.Put("gateway/routes/plain", `{"path":"/{**r}","backends":["`+backend+`"]}`)
	f.Put("gateway/routes/retry", `{"path":"/retried/{**r}","backends":["`+backend+`"],"retry":{"attempts":2,"on":["connect","reset","503"]}}`)
	client := gatewaytest.GrpcClient(t)

	for _, path := range []string{"/echo", "/retried/echo"} {
		// The response begins while the call's body is still being sent.
		in, out := io.Pipe()
		response, err := f.Call(t.Context(), client, path, in)
		if err != nil {
			t.Fatal(err)
		}
		for _, message := range []string{"one", "two", "three"} {
			if _, err := io.WriteString(out, message); err != nil {
				t.Fatal(err)
			}
			got := make([]byte, len(message))
			if _, err := io.ReadFull(response.Body, got); err != nil || string(got) != message {
				t.Errorf("%s: sent %q, got %q, %v", path, message, got, err)
			}
		}
		out.Close()
		if rest, err := io.ReadAll(response.Body); err != nil || len(rest) > 0 {
			t.Errorf("%s: then %q, %v", path, rest, err)
		}
		if got := response.Trailer; got.Get("Grpc-Status") != "0" || got.Get("Grpc-Message") != "fine" {
			t.Errorf("%s: trailers %v", path, got)
		}
	}

	response, _ := f.MustCall(client, "/trailers-only", strings.NewReader("x"))
	if h := response.Header; response.StatusCode != 200 || h.Get("Grpc-Status") != "5" || h.Get("Grpc-Message") != "no such thing" {
		t.Errorf("trailers-only: %d %v", response.StatusCode, h)
	}

	response, err := f.Call(t.Context(), client, "/reset", strings.NewReader("x"))
	if err != nil {
		t.Fatal(err)
	}
	got, err := io.ReadAll(response.Body)
	reset := http2.StreamError{}
	if string(got) != "part" || !errors.As(err, &reset) || reset.Code != http2.ErrCodeInternal {
		t.Errorf("after a reset: %q, %v", got, err)
	}
}

// flushing is an io.Writer that writes to a response, and flushes the response after each write.
type flushing struct{ w http.ResponseWriter }

func (f flushing) Write(p []byte) (int, error) {
	n, err := f.w.Write(p)
	return n, errors.Join(err, http.NewResponseController(f.w).Flush())
}

// If a client cancels its call, for example at its deadline, the gateway cancels the call to the backend too.
func TestGRPCStatusAfterALength(t *testing.T) {
	f := gatewaytest.Start(t, "")
	f.Put("gateway/routes/r", gatewaytest.Route("/r", gatewaytest.ServeHTTP2(t, func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		w.Header().Set("Content-Type", "application/grpc")
		w.Header().Set("Content-Length", strconv.Itoa(len(body)))
		flushing{w}.Write(body)
		w.Header().Set(gatewaytest.Trailer+"Grpc-Status", "7")
	})))
	for _, body := range []string{"", "message"} {
		if response, got := f.MustCall(gatewaytest.GrpcClient(t), "/r", strings.NewReader(body)); got != body || response.Trailer.Get("Grpc-Status") != "7" {
			t.Errorf("body %q: got %q and the trailers %v", body, got, response.Trailer)
		}
	}
}

func TestGRPCCancel(t *testing.T) {
	f := gatewaytest.Start(t, "")
	began, ended := make(chan struct{}), make(chan struct{})
	f.Put("gateway/routes/r", gatewaytest.Route("/{**r}", gatewaytest.ServeHTTP2(t, func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/stream" {
			http.NewResponseController(w).Flush()
		}
		began <- struct{}{}
		<-r.Context().Done()
		ended <- struct{}{}
	})))
	client := gatewaytest.GrpcClient(t)
	for _, path := range []string{"/wait", "/stream"} {
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan struct{})
		go func() {
			defer close(done)
			if response, err := f.Call(ctx, client, path, strings.NewReader("x")); err == nil {
				io.Copy(io.Discard, response.Body)
				response.Body.Close()
			}
		}()
		testutil.Receive(t, "the event", began)
		cancel()
		testutil.Receive(t, "the event", ended)
		<-done
	}
}

// gRPC clients get errors of the gateway as a gRPC status and a message, with the HTTP status 200.
func TestGRPCErrors(t *testing.T) {
	f := gatewaytest.Start(t, "")
	f.Put("gateway/routes/down", gatewaytest.Route("/down", testutil.RefusingURL()))
	f.Put("gateway/routes/ill", `{"path":"/ill","backends":["http://127.0.0.1:1"],"limits":{"maxBodyBytes":3}}`)
	f.Put("gateway/clusters/m", `{"destinations":{"one":"`+testutil.RefusingURL()+`"}}`)
	f.Put("gateway/routes/m", `{"path":"/m","cluster":"m"}`)
	f.Maintain("m", `enabled:true,reason:"100 % new"`)
	client := gatewaytest.GrpcClient(t)
	for _, test := range []struct{ path, status, message string }{
		{"/none", "12", "no_route: "},
		{"/down", "14", "no_healthy_destination: "},
		{"/m", "14", "maintenance: The service is under maintenance: 100 %25 new."},
		{"/ill", "8", "body_too_large: "},
	} {
		response, body := f.MustCall(client, test.path, bytes.NewReader(make([]byte, 100)))
		h := response.Header
		if response.StatusCode != 200 || h.Get("Content-Type") != "application/grpc" || h.Get("Grpc-Status") != test.status || !strings.HasPrefix(h.Get("Grpc-Message"), test.message) || body != "" {
			t.Errorf("%s: got %d %v %q; want the status %s", test.path, response.StatusCode, h, body, test.status)
		}
		if h.Get("X-Correlation-Id") == "" {
			t.Errorf("%s: no correlation id", test.path)
		}
	}
	// Requests that don't use gRPC get the gateway's usual errors.
	response, err := client.Get("http://" + f.Address + "/none")
	if err != nil {
		t.Fatal(err)
	}
	response.Body.Close()
	if response.StatusCode != 404 {
		t.Errorf("without gRPC: got %d", response.StatusCode)
	}
}

func TestHTTP2ToBackends(t *testing.T) {
	f := gatewaytest.Start(t, "")
	protocol := func(w http.ResponseWriter, r *http.Request) { io.WriteString(w, r.Proto) }
	plain := map[string]string{"one": gatewaytest.Serve(t, protocol), "two": gatewaytest.ServeHTTP2(t, protocol)}
	pin := ""
	secure := func(withHTTP2 bool) string {
		server := httptest.NewUnstartedServer(http.HandlerFunc(protocol))
		server.EnableHTTP2 = withHTTP2
		server.Config.ErrorLog = log.New(io.Discard, "", 0)
		server.StartTLS()
		t.Cleanup(server.Close)
		sum := sha256.Sum256(server.Certificate().Raw)
		pin = hex.EncodeToString(sum[:])
		return server.URL
	}
	for _, test := range []struct{ name, address, http2, want string }{
		{"auto without TLS", plain["one"], "auto", "HTTP/1.1"},
		{"on without TLS", plain["two"], "on", "HTTP/2.0"},
		{"off without TLS", plain["one"], "off", "HTTP/1.1"},
		{"auto with TLS", secure(true), "auto", "HTTP/2.0"},
		{"on with TLS", secure(true), "on", "HTTP/2.0"},
		{"off with TLS", secure(true), "off", "HTTP/1.1"},
		{"on, but the backend has only HTTP/1.1", secure(false), "on", "no_healthy_destination"},
	} {
		f.Put("gateway/clusters/c", `{"destinations":{"one":"`+test.address+`"},"http2":"`+test.http2+`","tls":{"allowSelfSigned":true,"serverName":"example.com","pins":["`+pin+`"]}}`)
		f.Put("gateway/routes/c", `{"path":"/c","cluster":"c"}`)
		if got := f.Get("/c"); !strings.Contains(got.Body, test.want) {
			t.Errorf("%s: got %d %s, want %s", test.name, got.StatusCode, got.Body, test.want)
		}
	}
}

// If a cluster requires HTTP/2, its status shows which backends do not support HTTP/2.
func TestBackendWithoutHTTP2(t *testing.T) {
	t.Parallel()
	f := gatewaytest.Start(t, "")
	secure := httptest.NewUnstartedServer(http.NotFoundHandler())
	secure.Config.ErrorLog = log.New(io.Discard, "", 0)
	secure.StartTLS()
	t.Cleanup(secure.Close)
	sum := sha256.Sum256(secure.Certificate().Raw)
	for id, address := range map[string]string{"plain": gatewaytest.Serve(t, http.NotFound), "secure": secure.URL} {
		f.Put("gateway/clusters/"+id, `{"destinations":{"one":"`+address+`"},"http2":"on","tls":{"allowSelfSigned":true,"serverName":"example.com","pins":["`+hex.EncodeToString(sum[:])+`"]}}`)
		f.Put("gateway/routes/"+id, `{"path":"/`+id+`","cluster":"`+id+`"}`)
		f.Get("/" + id)
		status, _ := f.Gateway.Table().Cluster(id)
		refused := status.Destinations[0].Refused
		if refused == nil || refused.Reason != "no_http2" || !strings.Contains(refused.Detail, "set http2 of the cluster to auto") {
			t.Errorf("%s: got %+v", id, refused)
		}
	}
}

// Health checks use HTTP/2 if all requests to the cluster do.
func TestHealthChecksWithHTTP2(t *testing.T) {
	t.Parallel()
	f := gatewaytest.Start(t, "")
	checked := make(chan struct{}, 1)
	address := gatewaytest.ServeHTTP2(t, func(http.ResponseWriter, *http.Request) {
		select {
		case checked <- struct{}{}:
		default:
		}
	})
	f.Put("gateway/clusters/c", `{"destinations":{"a":"`+address+`"},"http2":"on","health":{"active":{"path":"/alive","interval":"5m","timeout":"5m"}}}`)
	f.Put("gateway/routes/r", `{"path":"/r","cluster":"c"}`)
	testutil.Receive(t, "the event", checked)
}
