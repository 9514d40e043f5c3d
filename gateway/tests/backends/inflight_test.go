package backends_test

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	quichttp3 "github.com/quic-go/quic-go/http3"

	"grapevine/gateway"
	"grapevine/gateway/exchange"
	"grapevine/gateway/gatewaytest"
	"grapevine/kv"
)

// awaitBytes waits until the bytes in flight are within a range.
func awaitBytes(f *gatewaytest.Fixture, least, most float64) {
	f.T.Helper()
	for deadline := time.Now().Add(gatewaytest.WaitTimeout); ; <-time.After(time.Millisecond) {
		got, _ := f.Metric("grapevine_inflight_bytes{}")
		if got >= least && got <= most {
			return
		}
		if time.Now().After(deadline) {
			f.T.Fatalf("%v bytes are in flight, want %v to %v", got, least, most)
		}
	}
}

// From three quarters of the budget on, requests do without copies and compression. A full budget rejects them.
func TestFullBudget(t *testing.T) {
	t.Parallel()
	shadow := newShadow(t)
	f := startMirror(t, shadow.url, "")
	f.Put("gateway/config/edge", gatewaytest.SmallBudget)
	f.Put("gateway/routes/text", `{"path":"/text","compression":{},"backends":["`+gatewaytest.Serve(t, func(w http.ResponseWriter, _ *http.Request) {
		io.WriteString(w, strings.Repeat("text ", 400))
	})+`"]}`)
	want := func(coding string, dropped float64) {
		t.Helper()
		if got := f.Get("/text", "Accept-Encoding: gzip"); got.StatusCode != 200 || got.Header.Get("Content-Encoding") != coding {
			t.Errorf("got %d with the coding %q, want %q", got.StatusCode, got.Header.Get("Content-Encoding"), coding)
		}
		for _, body := range []string{"Content-Length: 1\n\na", "Transfer-Encoding: chunked\n\n1\na\n0\n\n"} {
			if got := f.Raw("POST /r/x HTTP/1.1\nHost: a\n" + body).Seen(t); got.Body != "a" || dropped == 0 && shadow.next().Body != "a" {
				t.Error("a body is missing")
			}
		}
		if got, _ := f.Metric(fmt.Sprintf(mirrorLoss, "inflight_bytes")); got != dropped {
			t.Errorf("%v copies were dropped, want %v", got, dropped)
		}
	}
	want("gzip", 0)
	awaitBytes(f, 0, 0)
	release := f.TakeBytes(3 << 20)
	want("", 2)
	f.TakeBytes(1 << 20)
	f.Get("/text").WantProblem(t, 503, "overloaded")
	f.WantMetric(`grapevine_edge_shed_total{reason="bytes"}`, 1)
	if got := f.Get("/ready"); got.StatusCode != 200 {
		t.Errorf("a probe got %d", got.StatusCode)
	}
	release()
	if got := f.Get("/text"); got.StatusCode != 200 {
		t.Errorf("with room again: got %d", got.StatusCode)
	}
	if err := f.Check(kv.Put("gateway/config/edge", []byte(`{"maxInflightBytes":"1KiB"}`))); err == nil || !strings.Contains(err.Error(), "4MiB") {
		t.Errorf("a tiny budget: %v", err)
	}
	if err := f.Check(kv.Put("gateway/listeners/http", []byte(`{"edge":`+gatewaytest.SmallBudget+`}`))); err == nil || !strings.Contains(err.Error(), "whole node") {
		t.Errorf("a budget of a listener: %v", err)
	}
}

// Each kind of buffer counts while it holds bytes, and no longer.
func TestBuffersCount(t *testing.T) {
	t.Parallel()
	const size = 60_000
	text := strings.Repeat("text ", size/5)
	hang := func(_ http.ResponseWriter, r *http.Request) { io.Copy(io.Discard, r.Body); <-r.Context().Done() }
	overHTTP2 := func(t *testing.T, f *gatewaytest.Fixture, handler http.HandlerFunc) {
		f.Put("gateway/clusters/c", `{"destinations":{"a":"`+gatewaytest.ServeHTTP2(t, handler)+`"},"http2":"on"}`)
		f.Put("gateway/routes/r", gatewaytest.OnCluster("/{**rest}", "c"))
	}
	for name, tt := range map[string]struct {
		prepare func(t *testing.T, f *gatewaytest.Fixture) http.RoundTripper
		path    string // /before and /after wait before and after the request is forwarded
		least   float64
	}{
		"HTTP/2 request": {path: "/before", least: size, prepare: func(t *testing.T, _ *gatewaytest.Fixture) http.RoundTripper {
			return gatewaytest.GrpcClient(t).Transport
		}},
		"HTTP/3 request": {path: "/before", least: size, prepare: func(t *testing.T, f *gatewaytest.Fixture) http.RoundTripper {
			return new(quichttp3.Transport).NewClientConn(f.DialHTTP3(t))
		}},
		"HTTP/2 response": {path: "/after", least: 3 * size, prepare: func(t *testing.T, f *gatewaytest.Fixture) http.RoundTripper {
			overHTTP2(t, f, func(w http.ResponseWriter, r *http.Request) {
				io.Copy(io.Discard, r.Body)
				io.WriteString(w, text+text+text)
			})
			return nil
		}},
		"body for another attempt": {least: size, prepare: func(t *testing.T, f *gatewaytest.Fixture) http.RoundTripper {
			overHTTP2(t, f, func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() })
			return nil
		}},
		"mirror": {least: size, prepare: func(t *testing.T, f *gatewaytest.Fixture) http.RoundTripper {
			f.Put("gateway/clusters/shadow", `{"destinations":{"a":"`+gatewaytest.Backend(t, "shadow")+`"}}`)
			f.Put("gateway/routes/r", `{"path":"/{**rest}","backends":["`+gatewaytest.Serve(t, hang)+`"],"mirror":{"cluster":"shadow","percent":100,"timeout":"1m"}}`)
			return incomplete{}
		}},
		"compression": {least: 1 << 20, prepare: func(t *testing.T, f *gatewaytest.Fixture) http.RoundTripper {
			f.Put("gateway/routes/r", `{"path":"/{**rest}","compression":{},"backends":["`+gatewaytest.Serve(t, func(w http.ResponseWriter, r *http.Request) {
				io.Copy(io.Discard, r.Body)
				io.WriteString(w, text)
				hang(w, r)
			})+`"]}`)
			return nil
		}},
	} {
		t.Run(name, func(t *testing.T) {
			if gatewaytest.OverNetHTTP && name == "HTTP/2 request" {
				t.Skip("net/http's server has its own buffers")
			}
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			f := gatewaytest.Start(t, "", func(g *gateway.Gateway) {
				g.Use(func(next exchange.Handler) exchange.Handler {
					return exchange.HandlerFunc(func(x *exchange.Exchange) {
						path := string(x.Request.Target)
						if path == "/before" {
							<-ctx.Done()
						}
						if next.Serve(x); path == "/after" {
							<-ctx.Done()
						}
					})
				})
			})
			f.Put("gateway/config/edge", gatewaytest.SmallBudget)
			transport := tt.prepare(t, f)
			if transport == nil {
				transport = &http.Transport{DisableKeepAlives: true}
			}
			request, _ := http.NewRequestWithContext(ctx, "POST", "http://"+f.Address+tt.path, strings.NewReader(text))
			if name == "HTTP/3 request" {
				request.URL.Scheme = "https"
			}
			ended := make(chan struct{})
			go func() {
				defer close(ended)
				if response, err := transport.RoundTrip(request); err == nil {
					<-ctx.Done()
					response.Body.Close()
				}
			}()
			awaitBytes(f, tt.least, 2<<20)
			cancel()
			<-ended
			awaitBytes(f, 0, 0)
		})
	}
}

// incomplete sends a request without the last byte of its body.
type incomplete struct{}

func (incomplete) RoundTrip(r *http.Request) (*http.Response, error) {
	body, rest := io.Pipe()
	context.AfterFunc(r.Context(), func() { rest.CloseWithError(context.Canceled) })
	r.Body = io.NopCloser(io.MultiReader(io.LimitReader(r.Body, r.ContentLength-1), body))
	return (&http.Transport{DisableKeepAlives: true}).RoundTrip(r)
}
