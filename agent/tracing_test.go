package agent_test

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"grapevine/internal/testing/testutil"
)

// collect starts a test server that accepts spans like an OpenTelemetry collector. received gets the path, the
// Authorization header and the body of each request.
func collect(t *testing.T) (url string, received <-chan string) {
	t.Helper()
	requests := make(chan string, 100)
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		requests <- r.Method + " " + r.URL.Path + " " + r.Header.Get("Authorization") + " " + string(body)
	}))
	t.Cleanup(server.Close)
	return server.URL, requests
}

func TestTracing(t *testing.T) {
	c := config(t)
	c.Metrics = "127.0.0.1:0"
	n := start(t, c)
	first, toFirst := collect(t)
	second, toSecond := collect(t)
	n.set("gateway/routes/a", `{"path":"/a/{id}","respond":{}}`)
	if r := n.do("admin", "PUT", "/v1/kv/gateway/config/tracing", `{"endpoint":"`+first+`","headers":{"Authorization":"secret:collector"}}`); r.status != 422 {
		t.Errorf("a missing secret is accepted: %s", r)
	}
	n.set("gateway/secrets/collector", `{"value":"Bearer x\n"}`)
	n.set("gateway/config/tracing", `{"endpoint":"`+first+`","headers":{"Authorization":"secret:collector"}}`)
	n.get("http", "/a/1")
	received := func(from <-chan string, parts ...string) {
		t.Helper()
		select {
		case request := <-from:
			testutil.Contains(t, request, parts...)
		case <-time.After(waitTimeout):
			t.Fatalf("no spans were sent; the agent's log:\n%s", n.log)
		}
	}
	received(toFirst, "POST /v1/traces Bearer x ", "GET /a/{id}", "service.name", "grapevine")

	// A new address, name and secret take effect without a restart. The last spans are sent before the agent ends.
	n.set("gateway/config/tracing", `{"endpoint":"`+second+`/otlp/v1/traces","serviceName":"edge","headers":{"Authorization":"secret:collector"}}`)
	n.set("gateway/secrets/collector", `{"value":"Bearer y"}`)
	n.get("http", "/a/2")
	if metrics := n.get("metrics", "/metrics").body; !strings.Contains(metrics, "grapevine_trace_spans_sent_total") {
		t.Error("a metric of the spans is missing")
	}
	if err := n.stopped(); err != nil {
		t.Error(err)
	}
	received(toSecond, "POST /otlp/v1/traces Bearer y ", "GET /a/{id}", "edge")
}
