package routing_test

import (
	"bufio"
	"context"
	"encoding/hex"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/coder/websocket"

	"grapevine/gateway"
	"grapevine/gateway/gatewaytest"
	"grapevine/gateway/trace"
	"grapevine/internal/testing/testutil"
	"grapevine/kv"
)

const (
	clientTrace = "0af7651916cd43dd8448eb211c80319c"
	clientSpan  = "b7ad6b7169203331"
	sampled     = "traceparent: 00-" + clientTrace + "-" + clientSpan + "-01"
	unsampled   = "traceparent: 00-" + clientTrace + "-" + clientSpan + "-00"
)

// Without gateway/config/tracing, the backend gets a valid trace context unchanged. If the client has sent no trace
// context, the gateway doesn't add one.
func TestTraceContextIsPassedOn(t *testing.T) {
	f := gatewaytest.Start(t, "")
	f.Put("gateway/routes/r", gatewaytest.Route("/{**rest}", gatewaytest.Backend(t, "a")))
	const value = "00-" + clientTrace + "-" + clientSpan + "-01"
	for _, tt := range []struct{ name, fields, parent, state string }{
		{"valid", sampled + "\ntracestate: a=1\ntracestate: b=2", value, "a=1,b=2"},
		{"none", "X-Other: 1", "", ""},
		{"not valid", "traceparent: 00-" + clientTrace + "-0-01\ntracestate: a=1", "", ""},
		{"two", sampled + "\n" + sampled + "\ntracestate: a=1", "", ""},
		{"state alone", "tracestate: a=1", "", ""},
	} {
		header := f.Get("/", tt.fields).Seen(t).Header
		if parent, state := strings.Join(header["Traceparent"], ","), strings.Join(header["Tracestate"], ","); parent != tt.parent || state != tt.state {
			t.Errorf("%s: the backend got %q and %q, want %q and %q", tt.name, parent, state, tt.parent, tt.state)
		}
	}
}

// traced is a gateway that exports its spans to the test.
type traced struct {
	*gatewaytest.Fixture
	requests chan []trace.Span
}

// startTraced starts a gateway that traces requests. fields contains further JSON fields of
// gateway/config/tracing.
func startTraced(t *testing.T, fields string) *traced {
	t.Helper()
	store, err := kv.Open(kv.Options{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { store.Close() })
	f := &traced{requests: make(chan []trace.Span, 100)}
	f.Fixture = gatewaytest.StartWith(t, store, gateway.Options{Spans: func(spans []trace.Span) { f.requests <- spans }})
	f.Put("gateway/config/tracing", `{"endpoint":"http://127.0.0.1:4318"`+fields+`}`)
	return f
}

// next waits until a request has ended. It returns the spans of this request, and a line of text for each span.
func (f *traced) next() (spans []trace.Span, lines []string) {
	f.T.Helper()
	select {
	case spans = <-f.requests:
	case <-time.After(gatewaytest.WaitTimeout):
		f.T.Fatal("a request has no spans")
	}
	for _, s := range spans {
		if s.End.Before(s.Start) || s.Start.IsZero() || s.Trace != spans[0].Trace || s.Span == (trace.SpanID{}) {
			f.T.Errorf("the span is not complete: %+v", s)
		}
		lines = append(lines, describe(s))
	}
	return spans, lines
}

// describe returns a span as text. The text contains the name of the span, and the attributes that the tests
// compare.
func describe(s trace.Span) string {
	line := s.Name
	for _, key := range []string{"http.response.status_code", "http.request.resend_count", "error.type", "grapevine.reason"} {
		if value, there := attributes(s)[key]; there {
			line += fmt.Sprintf(" %s=%v", key[strings.LastIndexByte(key, '.')+1:], value)
		}
	}
	if s.Failed {
		line += " failed"
	}
	return line
}

func attributes(s trace.Span) map[string]any {
	all := map[string]any{}
	for _, a := range s.Attributes {
		if all[a.Key] = a.Text; a.Text == "" {
			all[a.Key] = a.Number
		}
	}
	return all
}

func wantLines(t *testing.T, got []string, want ...string) {
	t.Helper()
	if strings.Join(got, "\n") != strings.Join(want, "\n") {
		t.Errorf("got the spans\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}

func TestSpans(t *testing.T) {
	f := startTraced(t, "")
	address := gatewaytest.Backend(t, "a")
	f.Put("gateway/clusters/shop", fmt.Sprintf(`{"destinations":{"a":%q}}`, address))
	f.Put("gateway/routes/items", `{"path":"/items/{id}","cluster":"shop"}`)
	a := f.Get("/items/42?token=secret", "Host: shop.test:81", "User-Agent: test", "Cookie: secret")
	spans, lines := f.next()
	wantLines(t, lines, "GET /items/{id} status_code=200", "GET status_code=200")

	parent := a.Seen(t).Header.Get("Traceparent")
	id := a.Header.Get("X-Correlation-Id")
	if want := "00-" + id + "-" + hex.EncodeToString(spans[1].Span[:]) + "-01"; parent != want || spans[0].Trace.String() != id {
		t.Errorf("the backend got %q, want %q; the trace is %s", parent, want, spans[0].Trace)
	}
	if spans[0].Parent != (trace.SpanID{}) || spans[0].Kind != trace.Server || spans[1].Parent != spans[0].Span || spans[1].Kind != trace.Client {
		t.Errorf("the spans are not a tree: %+v", spans)
	}
	host, port, _ := strings.Cut(strings.TrimPrefix(address, "http://"), ":")
	for i, want := range []map[string]any{{
		"http.request.method": "GET", "url.path": "/items/42", "url.scheme": "http", "server.address": "shop.test", "server.port": int64(81),
		"network.protocol.version": "1.1", "client.address": "127.0.0.1", "user_agent.original": "test", "http.route": "/items/{id}",
		"grapevine.route": "items", "grapevine.cluster": "shop", "grapevine.destination": address, "grapevine.correlation_id": id,
		"http.response.status_code": int64(200),
	}, {
		"http.request.method": "GET", "url.full": address + "/items/42", "server.address": host, "grapevine.cluster": "shop", "http.response.status_code": int64(200),
	}} {
		got := attributes(spans[i])
		if i == 1 {
			if fmt.Sprint(got["server.port"]) != port {
				t.Errorf("got the port %v, want %s", got["server.port"], port)
			}
			delete(got, "server.port")
		}
		if !maps.Equal(got, want) {
			t.Errorf("span %d has the attributes\n%v, want\n%v", i, got, want)
		}
	}
}

// Each attempt has its own span. The spans show why a request or an attempt has failed.
func TestSpansOfFailures(t *testing.T) {
	t.Parallel()
	f := startTraced(t, "")
	second := gatewaytest.NewRecorder(t, func(n int, w http.ResponseWriter, _ *http.Request) {
		if n%2 == 1 {
			w.WriteHeader(503)
		}
	})
	cutOff := gatewaytest.TCP(t, func(conn net.Conn) {
		defer conn.Close()
		_, _ = http.ReadRequest(bufio.NewReader(conn))
		_, _ = io.WriteString(conn, "HTTP/1.1 200 OK\r\nContent-Length: 10\r\n\r\nhalf")
	})
	closes := gatewaytest.TCP(t, func(conn net.Conn) {
		_, _ = http.ReadRequest(bufio.NewReader(conn))
		conn.Close()
	})
	f.Put("gateway/routes/retry", fmt.Sprintf(`{"path":"/retry","backends":[%q],"retry":{"attempts":1,"on":["503"]}}`, second.URL))
	f.Put("gateway/routes/500", gatewaytest.Route("/500", gatewaytest.Serve(t, func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(500) })))
	f.Put("gateway/routes/404", gatewaytest.Route("/404", gatewaytest.Serve(t, func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(404) })))
	f.Put("gateway/routes/down", gatewaytest.Route("/down", testutil.RefusingURL()))
	f.Put("gateway/routes/closes", gatewaytest.Route("/closes", closes))
	f.Put("gateway/routes/cut", gatewaytest.Route("/cut", cutOff))
	f.Put("gateway/routes/invalid", gatewaytest.Route("/invalid", gatewaytest.TCP(t, func(conn net.Conn) {
		defer conn.Close()
		_, _ = http.ReadRequest(bufio.NewReader(conn))
		_, _ = io.WriteString(conn, "HTTP/1.1 200 OK\r\nContent-Length: 1\r\nContent-Length: 2\r\n\r\n1")
	})))
	f.Put("gateway/routes/own", `{"path":"/own","respond":{"status":204}}`)
	for _, tt := range []struct {
		request string
		want    []string
	}{
		{"GET /retry", []string{"GET /retry status_code=200", "GET status_code=503 type=503 failed", "GET status_code=200 resend_count=1"}},
		{"GET /500", []string{"GET /500 status_code=500 type=500 failed", "GET status_code=500 type=500 failed"}},
		{"GET /404", []string{"GET /404 status_code=404", "GET status_code=404 type=404 failed"}},
		{"GET /down", []string{"GET /down status_code=503 type=no_healthy_destination reason=no_healthy_destination failed", "GET type=connect failed"}},
		{"GET /closes", []string{"GET /closes status_code=502 type=bad_response reason=bad_response failed", "GET type=exchange failed"}},
		{"GET /invalid", []string{"GET /invalid status_code=502 type=bad_response reason=bad_response failed", "GET type=many_content_lengths failed"}},
		{"POST /own", []string{"POST /own status_code=204"}},
		{"GET /nowhere", []string{"GET status_code=404 reason=no_route"}},
		{"BREW /own", []string{"HTTP /own status_code=204"}},
	} {
		method, target, _ := strings.Cut(tt.request, " ")
		f.Ask(method, target)
		_, lines := f.next()
		wantLines(t, lines, tt.want...)
	}

	response, err := http.Get("http://" + f.Address + "/cut")
	if err == nil {
		_, err = io.ReadAll(response.Body)
		response.Body.Close()
	}
	if err == nil {
		t.Error("the response that was cut off looks complete")
	}
	http.DefaultClient.CloseIdleConnections()
	_, lines := f.next()
	wantLines(t, lines, "GET /cut status_code=200 type=response_broken reason=response_broken failed", "GET status_code=200 type=response_broken failed")

	f.Get("/health/ready") // a probe has no spans
	f.Get("/own")
	_, lines = f.next()
	wantLines(t, lines, "GET /own status_code=204")
}

func TestServerAddress(t *testing.T) {
	f := startTraced(t, "")
	f.Put("gateway/routes/own", `{"path":"/","respond":{}}`)
	for host, want := range map[string]string{"shop.test": "shop.test 80", "shop.test:81": "shop.test 81", "[::1]": "::1 80", "[::1]:81": "::1 81"} {
		f.Get("/", "Host: "+host)
		spans, _ := f.next()
		all := attributes(spans[0])
		if got := fmt.Sprint(all["server.address"], " ", all["server.port"]); got != want {
			t.Errorf("%s: got %s, want %s", host, got, want)
		}
	}
}

// The spans of a WebSocket end when its connection is closed.
func TestSpansOfWebSocket(t *testing.T) {
	if gatewaytest.OverNetHTTP {
		t.Skip("net/http's server forwards no upgrades")
	}
	t.Parallel()
	f := startTraced(t, "")
	address, closed := gatewaytest.SocketServer(t)
	f.Put("gateway/routes/ws", gatewaytest.Route("/{what}", address))
	ctx, cancel := context.WithTimeout(t.Context(), gatewaytest.WaitTimeout)
	defer cancel()
	c, _, err := websocket.Dial(ctx, "ws://"+f.Address+"/echo", nil)
	if err != nil {
		t.Fatal(err)
	}
	defer c.CloseNow()
	if err := c.Write(ctx, websocket.MessageText, []byte("hello")); err != nil {
		t.Fatal(err)
	}
	if _, _, err := c.Read(ctx); err != nil {
		t.Fatal(err)
	}
	open := time.Now()
	if len(f.requests) > 0 {
		t.Error("there are spans while the connection is open")
	}
	if err := c.Close(websocket.StatusNormalClosure, ""); err != nil {
		t.Error(err)
	}
	<-closed
	spans, lines := f.next()
	wantLines(t, lines, "GET /{what} status_code=101", "GET status_code=101")
	if spans[0].End.Before(open) || spans[1].End.Before(open) {
		t.Error("the spans ended before the connection")
	}
}

// Trusted clients decide whether their traces are recorded. For all other clients, the gateway decides.
func TestParentSampling(t *testing.T) {
	const trusted, never = `,"trustClients":true`, `,"sample":0`
	for _, tt := range []struct {
		name, config, field string
		spans, continued    bool
		flags               string
	}{
		{"new", "", "X-Other: 1", true, false, "01"},
		{"new, not sampled", never, "X-Other: 1", false, false, "00"},
		{"trusted", trusted + never, sampled, true, true, "01"},
		{"trusted, not sampled", trusted, unsampled, false, true, "00"},
		{"stranger", never, sampled, false, false, "00"},
		{"stranger, not sampled", "", unsampled, true, false, "01"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			f := startTraced(t, tt.config)
			f.Put("gateway/routes/r", gatewaytest.Route("/", gatewaytest.Backend(t, "a")))
			header := f.Get("/", tt.field, "tracestate: a=1").Seen(t).Header
			parent, ok := trace.Parse([]byte(header.Get("Traceparent")))
			if !ok || parent.Trace.String() == clientTrace != tt.continued || !strings.HasSuffix(header.Get("Traceparent"), tt.flags) {
				t.Errorf("the backend got %q", header.Get("Traceparent"))
			}
			if state := header.Get("Tracestate"); state != "" != tt.continued {
				t.Errorf("the backend got the tracestate %q", state)
			}
			if unchanged := hex.EncodeToString(parent.Span[:]) == clientSpan; unchanged != (tt.continued && !tt.spans) {
				t.Errorf("the backend got the span %x", parent.Span)
			}
			if !tt.spans {
				if len(f.requests) > 0 { // spans are exported before the connection is closed
					t.Error("the request has spans")
				}
				return
			}
			spans, _ := f.next()
			s := spans[0]
			if continued := hex.EncodeToString(s.Parent[:]) == clientSpan && s.RemoteParent && s.State == "a=1"; continued != tt.continued {
				t.Errorf("got the span %+v", s)
			}
			if linked := s.Link.Trace.String() == clientTrace; linked != (strings.HasPrefix(tt.field, "traceparent") && !tt.continued) {
				t.Errorf("got the link %+v", s.Link)
			}
		})
	}

	f := startTraced(t, never)
	f.Put("gateway/routes/r", gatewaytest.Route("/", gatewaytest.Backend(t, "a")))
	f.Put("gateway/config/headers", `{"trustedProxies":["loopback"]}`)
	f.Get("/", sampled)
	if spans, _ := f.next(); spans[0].Trace.String() != clientTrace {
		t.Error("the trace of a trusted proxy is not continued")
	}
}

// A route can remove the trace context from the requests to its backends.
func TestRouteRemovesTraceContext(t *testing.T) {
	f := startTraced(t, "")
	f.Put("gateway/routes/r", fmt.Sprintf(`{"path":"/","backends":[%q],"transforms":{"request":{"remove":["traceparent"]}}}`, gatewaytest.Backend(t, "a")))
	if parent := f.Get("/").Seen(t).Header.Get("Traceparent"); parent != "" {
		t.Errorf("the backend got %q", parent)
	}
	f.next()
}
