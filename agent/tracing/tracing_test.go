package tracing_test

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	collectorpb "go.opentelemetry.io/proto/otlp/collector/trace/v1"
	tracepb "go.opentelemetry.io/proto/otlp/trace/v1"
	"go.uber.org/goleak"
	"google.golang.org/protobuf/proto"

	"grapevine/agent/tracing"
	"grapevine/gateway/trace"
	"grapevine/internal/testing/testutil"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// collector is a test server that accepts spans like an OpenTelemetry collector.
type collector struct {
	url      string
	requests chan *http.Request
	batches  chan *tracepb.ResourceSpans
	status   atomic.Int32
}

func newCollector(t *testing.T) *collector {
	c := &collector{requests: make(chan *http.Request, 100), batches: make(chan *tracepb.ResourceSpans, 100)}
	c.status.Store(200)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(r.Body)
		var request collectorpb.ExportTraceServiceRequest
		if err != nil || proto.Unmarshal(body, &request) != nil || len(request.ResourceSpans) != 1 {
			t.Errorf("the body is not a batch of spans: %v", err)
			return
		}
		w.WriteHeader(int(c.status.Load()))
		c.requests <- r
		c.batches <- request.ResourceSpans[0]
	}))
	t.Cleanup(server.Close)
	c.url = server.URL + "/v1/traces"
	return c
}

// start starts an exporter that sends to url. The test must close it.
func start(log io.Writer, url string) *tracing.Exporter {
	e := ready(log, url)
	go e.Run()
	return e
}

func ready(log io.Writer, url string) *tracing.Exporter {
	e := tracing.New(tracing.Options{ID: "01ABC", Name: "edge-1", Version: "1.2.3", Logger: slog.New(slog.NewTextHandler(log, nil))})
	e.Use(&tracing.Config{URL: url, Service: "shop", Headers: map[string]string{"Authorization": "Bearer x"}})
	return e
}

func spans(n int) []trace.Span {
	list := make([]trace.Span, n)
	for i := range list {
		list[i] = trace.Span{
			Context: trace.Context{Trace: trace.NewID(), Span: trace.NewSpanID(), Flags: trace.Sampled}, Name: "GET /a",
			Start: time.Unix(1, 0), End: time.Unix(2, 0), Attributes: []trace.Attribute{{Key: "url.path", Text: "/a\xff"}, {Key: "server.port", Number: 80}},
		}
	}
	return list
}

// fullBatch is the number of spans at which a batch is sent at once, without waiting for more spans.
const fullBatch = 512

func wantCounts(t *testing.T, e *tracing.Exporter, sent, dropped uint64) {
	t.Helper()
	if e.Sent() != sent || e.Dropped() != dropped {
		t.Errorf("%d spans were sent and %d dropped, want %d and %d", e.Sent(), e.Dropped(), sent, dropped)
	}
}

func TestSpansAreSent(t *testing.T) {
	c := newCollector(t)
	e := start(io.Discard, c.url)
	list := spans(2)
	list[1].Parent, list[1].RemoteParent, list[1].Kind, list[1].Failed, list[1].State = list[0].Span, true, trace.Client, true, "a=1"
	list[1].Link = trace.Context{Trace: trace.NewID(), Span: trace.NewSpanID()}
	e.Add(list)
	batch, request := testutil.Receive(t, "batches", c.batches), testutil.Receive(t, "requests", c.requests)
	e.Close(t.Context())
	if request.Method != "POST" || request.URL.Path != "/v1/traces" || request.Header.Get("Authorization") != "Bearer x" || request.Header.Get("Content-Type") != "application/x-protobuf" {
		t.Errorf("got the request %+v", request)
	}
	resource := batch.Resource.String()
	for _, part := range []string{"service.name", "shop", "service.instance.id", "01ABC", "service.version", "1.2.3", "grapevine.node", "edge-1"} {
		if !strings.Contains(resource, part) {
			t.Errorf("%q is missing in the resource %s", part, resource)
		}
	}
	got := batch.ScopeSpans[0].Spans
	if len(got) != 2 || !bytes.Equal(got[0].TraceId, list[0].Trace[:]) || !bytes.Equal(got[0].SpanId, list[0].Span[:]) || got[0].ParentSpanId != nil || got[0].Status != nil ||
		got[0].Kind != tracepb.Span_SPAN_KIND_SERVER || got[0].StartTimeUnixNano != 1e9 || got[0].EndTimeUnixNano != 2e9 || got[0].Name != "GET /a" || got[0].Flags != 0x101 {
		t.Fatalf("got the spans %v", got)
	}
	if a := got[0].Attributes; a[0].Key != "url.path" || a[0].Value.GetStringValue() != "/a\ufffd" || a[1].Value.GetIntValue() != 80 {
		t.Errorf("got the attributes %v", a)
	}
	if s := got[1]; !bytes.Equal(s.ParentSpanId, list[0].Span[:]) || s.Kind != tracepb.Span_SPAN_KIND_CLIENT || s.Status.Code != tracepb.Status_STATUS_CODE_ERROR ||
		s.TraceState != "a=1" || s.Flags != 0x301 || len(s.Links) != 1 || !bytes.Equal(s.Links[0].TraceId, list[1].Link.Trace[:]) {
		t.Errorf("got the span %v", s)
	}
	wantCounts(t, e, 2, 0)
}

// Refused spans are counted. The log has one line when the collector begins to refuse spans, and one line when
// it accepts spans again.
func TestRefusedSpans(t *testing.T) {
	c, log := newCollector(t), new(testutil.Log)
	e := start(log, c.url)
	send := func(status int) {
		c.status.Store(int32(status))
		e.Add(spans(fullBatch))
		testutil.Receive(t, "batches", c.batches)
	}
	send(400)
	send(401)
	send(400)
	send(200)
	send(200)
	e.Close(t.Context())
	wantCounts(t, e, 2*fullBatch, 3*fullBatch)
	if log.Count("does not accept spans") != 1 || log.Count("accepts spans again") != 1 || log.Count(fmt.Sprint("dropped=", 3*fullBatch)) != 1 || log.Count("\n") != 2 {
		t.Errorf("got the log\n%s", log)
	}
}

// If the collector doesn't respond, requests are not delayed, and the exporter can still be closed.
func TestSlowCollector(t *testing.T) {
	asked := make(chan bool, 1)
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body) // the server only notices that the client has closed the connection after the body is read
		asked <- true
		<-r.Context().Done()
	}))
	defer server.Close()
	e := start(io.Discard, server.URL)
	const most = 8192 // maximum number of spans in the queue
	e.Add(spans(fullBatch))
	testutil.Receive(t, "asked", asked)
	for range most/fullBatch + 3 {
		e.Add(spans(fullBatch))
	}
	wantCounts(t, e, 0, 3*fullBatch)
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	e.Close(ended)
	wantCounts(t, e, 0, most+4*fullBatch)
}

// A new configuration applies to the next spans. Before the exporter ends, it sends the last spans.
func TestConfigurationChanges(t *testing.T) {
	first, second := newCollector(t), newCollector(t)
	e := start(io.Discard, first.url)
	e.Add(spans(fullBatch))
	testutil.Receive(t, "batches", first.batches)
	e.Use(&tracing.Config{URL: second.url})
	e.Add(spans(fullBatch))
	testutil.Receive(t, "batches", second.batches)
	e.Add(spans(1))
	e.Close(t.Context())
	if batch := testutil.Receive(t, "batches", second.batches); len(batch.ScopeSpans[0].Spans) != 1 {
		t.Errorf("the last batch is %v", batch)
	}
	wantCounts(t, e, 2*fullBatch+1, 0)

	off := start(io.Discard, first.url)
	off.Use(nil)
	off.Add(spans(1))
	off.Close(t.Context())
	wantCounts(t, off, 0, 1)
	if len(first.batches) > 0 {
		t.Error("spans were sent although tracing is off")
	}
}

// If a collector that refused spans is replaced, the log doesn't report the new collector as slow.
func TestFailingCollectorIsReplaced(t *testing.T) {
	first, second, log := newCollector(t), newCollector(t), new(testutil.Log)
	first.status.Store(400)
	e := start(log, first.url)
	e.Add(spans(fullBatch))
	testutil.Receive(t, "batches", first.batches)
	e.Use(&tracing.Config{URL: second.url})
	e.Add(spans(fullBatch))
	testutil.Receive(t, "batches", second.batches)
	e.Close(t.Context())
	wantCounts(t, e, fullBatch, fullBatch)
	if log.Count("does not accept spans") != 1 || log.Count("\n") != 1 {
		t.Errorf("got the log\n%s", log)
	}
}

// Close sends the spans that are still in the queue.
func TestCloseSendsWhatWaits(t *testing.T) {
	c := newCollector(t)
	for range 20 { // Run finds new spans and the call of Close at the same time, and handles them in random order
		synctest.Test(t, func(t *testing.T) {
			e := ready(io.Discard, c.url)
			e.Add(spans(1))
			go e.Close(t.Context())
			synctest.Wait()
			e.Run()
			wantCounts(t, e, 1, 0)
		})
	}
}

// BenchmarkSend measures the cost of sending a full batch. The result includes the work of the test's collector, which
// runs in the same process.
func BenchmarkSend(b *testing.B) {
	received := make(chan bool)
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		received <- true
	}))
	defer server.Close()
	e := start(io.Discard, server.URL)
	defer e.Close(b.Context())
	list := spans(fullBatch)
	for i := range list { // spans of requests usually have about this many attributes
		for range 7 {
			list[i].Attributes = append(list[i].Attributes, list[i].Attributes[:2]...)
		}
	}
	b.ReportAllocs()
	for b.Loop() {
		e.Add(list)
		<-received
	}
}
