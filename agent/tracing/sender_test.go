package tracing

import (
	"bytes"
	"io"
	"log/slog"
	"net/http"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	collectorpb "go.opentelemetry.io/proto/otlp/collector/trace/v1"
	"google.golang.org/protobuf/proto"

	"grapevine/gateway/trace"
	"grapevine/internal/testing/testutil"
)

// scripted is a collector without a network, so that tests can fake the time.
type scripted struct {
	status     int
	retryAfter string
	body       []byte
	asked      []time.Duration
	began      time.Time
}

func (c *scripted) RoundTrip(*http.Request) (*http.Response, error) {
	c.asked = append(c.asked, time.Since(c.began))
	return &http.Response{StatusCode: c.status, Header: http.Header{"Retry-After": {c.retryAfter}}, Body: io.NopCloser(bytes.NewReader(c.body))}, nil
}

func (c *scripted) sender(log io.Writer) *sender {
	s := &sender{options: Options{Logger: slog.New(slog.NewTextHandler(log, nil))}, dropped: new(atomic.Uint64)}
	s.use(&Config{URL: "http://collector.test/v1/traces"})
	s.http.Transport, c.began = c, time.Now()
	return s
}

// The pause holds for the next batch too.
func TestRetryAfter(t *testing.T) {
	for value, pause := range map[string]time.Duration{
		"30": 30 * time.Second, "Sat, 01 Jan 2000 00:01:00 GMT": time.Minute, "99999999999999999999": maxRetryAfter,
	} {
		synctest.Test(t, func(t *testing.T) {
			c := &scripted{status: 429, retryAfter: value}
			s := c.sender(io.Discard)
			s.send(t.Context(), make([]trace.Span, 1), nil)
			if len(c.asked) < 2 || c.asked[1] != pause {
				t.Fatalf("Retry-After: %s: requests after %v", value, c.asked)
			}
			c.status, c.asked = 200, nil
			if accepted := s.send(t.Context(), make([]trace.Span, 1), nil); accepted != 1 || value == "30" && !slices.Equal(c.asked, []time.Duration{2 * pause}) {
				t.Errorf("Retry-After: %s: the next batch: %d accepted, requests after %v", value, accepted, c.asked)
			}
		})
	}
}

func TestRetriesEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &scripted{status: 503, retryAfter: "soon"}
		if c.sender(io.Discard).send(t.Context(), make([]trace.Span, 1), nil); len(c.asked) < 3 || time.Since(c.began) > retryFor {
			t.Errorf("requests after %v", c.asked)
		}
		e := New(Options{})
		_, replaced, _ := e.take()
		e.Use(&Config{})
		c = &scripted{status: 503, retryAfter: "60"}
		if c.sender(io.Discard).send(t.Context(), make([]trace.Span, 1), replaced); time.Since(c.began) > 0 {
			t.Errorf("a new configuration has waited %v for the old collector", time.Since(c.began))
		}
	})
}

func TestPartialSuccess(t *testing.T) {
	for rejected, want := range map[int64]uint64{0: 0, 2: 2, 99: 5, -1: 0} {
		body, _ := proto.Marshal(&collectorpb.ExportTraceServiceResponse{PartialSuccess: &collectorpb.ExportTracePartialSuccess{RejectedSpans: rejected, ErrorMessage: "note"}})
		c, log := &scripted{status: 200, body: body}, new(testutil.Log)
		s := c.sender(log)
		if accepted := s.send(t.Context(), make([]trace.Span, 5), nil); accepted != 5-want || s.dropped.Load() != want || len(c.asked) != 1 || log.Count("note") != 1 {
			t.Errorf("%d rejected: %d accepted, %d dropped, %d requests, log %s", rejected, accepted, s.dropped.Load(), len(c.asked), log)
		}
	}
}
