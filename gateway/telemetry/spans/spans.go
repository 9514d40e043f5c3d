package spans

import (
	"bytes"
	"slices"
	"strconv"
	"strings"
	"time"

	"grapevine/gateway/errcode/failure"
	"grapevine/gateway/exchange"
	"grapevine/gateway/spec"
	"grapevine/gateway/steps/headers"
	"grapevine/gateway/trace"
)

// The names of spans and attributes follow OpenTelemetry's semantic conventions for HTTP
// (https://opentelemetry.io/docs/specs/semconv/http/http-spans/). Other attributes begin with "grapevine.".
// Queries and most headers may contain secrets. So attributes contain no queries, and only the headers Host,
// User-Agent and X-Correlation-ID.

// spans records the spans of one request.
type spans struct {
	trace.Recording
	tracer *Tracer
}

func (t *Tracer) record(x *exchange.Exchange, server trace.Span) {
	s := &spans{tracer: t}
	s.Spans = append(make([]trace.Span, 0, 2), server) // most requests have two spans: this one, and the span of their only attempt
	x.Recording = &s.Recording
	x.OnFinish(s)
}

// Finished completes the span of the client's request, and exports all spans.
func (s *spans) Finished(x *exchange.Exchange, err error) {
	if x.Recording == nil { // requests for health probes have no spans
		return
	}
	span, q := &s.Spans[0], &x.Request
	span.End = time.Now()
	add := newAttributes(span, 18)
	add.method(q.Method)
	path, _, _ := bytes.Cut(x.OriginalTarget, []byte("?"))
	add.text("url.path", clip(path))
	add.text("url.scheme", q.Scheme)
	add.address(clip(q.Authority), q.Scheme)
	add.text("network.protocol.version", q.Protocol)
	if q.Client.IsValid() {
		add.text("client.address", q.Client.String())
	}
	add.text("user_agent.original", clip(q.Fields.Get("User-Agent")))
	if route := s.tracer.PathOf(x.Route); route != "" {
		add.text("http.route", route)
		span.Name = strings.TrimSpace(span.Name + " " + route)
	}
	add.text("grapevine.route", x.Route)
	add.text("grapevine.cluster", x.Cluster)
	add.text("grapevine.destination", x.Destination)
	add.text("grapevine.tenant", x.Tenant)
	add.text("grapevine.correlation_id", strings.Clone(x.CorrelationID))
	reason := x.FailureReason(err)
	add.text("grapevine.reason", reason)
	add.result(x.Response.Status, 500)
	if x.Response.Status >= 500 && reason != "" || reason == exchange.ResponseBroken {
		add.fail(reason)
	}
	s.tracer.Export(s.Spans)
}

// StartAttempt begins the span of an attempt to send the request to a destination. The backend's spans become
// children of this span, unless the route removes traceparent from the request.
func StartAttempt(x *exchange.Exchange) {
	server := &x.Recording.Spans[0]
	span := trace.Span{Context: server.Context, Parent: server.Span, State: server.State, Kind: trace.Client, Start: time.Now()}
	span.Span = trace.NewSpanID()
	x.Recording.Spans = append(x.Recording.Spans, span)
	if x.Request.Fields.Has(trace.ParentHeader) {
		x.Request.Fields.Set(trace.ParentHeader, x.Keep(span.AppendTo(x.Scratch())))
	}
}

// DescribeAttempt adds the result of an attempt to its span. If err is not nil, the attempt has failed, and
// DescribeAttempt ends the span. Otherwise, EndAttempt ends the span after the body of the response.
func DescribeAttempt(x *exchange.Exchange, err error) {
	span := lastSpan(x)
	add := newAttributes(span, 8)
	add.method(x.Request.Method)
	path, _, _ := bytes.Cut(x.Request.Target, []byte("?"))
	if scheme, host, _ := strings.Cut(x.Destination, "://"); scheme == "unix" {
		add.text("url.full", "http://"+spec.SocketHost+clip(path))
		add.text("server.address", host) // the socket's path, as OpenTelemetry's conventions say
	} else {
		add.text("url.full", x.Destination+clip(path))
		add.address(host, scheme)
	}
	add.text("grapevine.cluster", x.Cluster)
	if x.Attempts > 1 {
		add.number("http.request.resend_count", x.Attempts-1)
	}
	if err == nil {
		add.result(x.Response.Status, 400)
		return
	}
	span.End = time.Now()
	switch phase := failure.PhaseOf(err); phase {
	case exchange.PhaseClientGone, exchange.PhaseAborted, exchange.PhaseRequestBody: // the destination did not cause these failures
		add.text("grapevine.reason", phase.String())
	default:
		reason := phase.String()
		if refused := failure.Refusal(err); refused != nil {
			reason = refused.Reason()
		}
		add.fail(reason)
	}
}

// EndAttempt ends the span of the last attempt, after its response was forwarded or discarded.
func EndAttempt(x *exchange.Exchange) {
	span := lastSpan(x)
	span.End = time.Now()
	if failure.BrokenByDestination(x) {
		(&attributes{span}).fail(exchange.ResponseBroken)
	}
}

func lastSpan(x *exchange.Exchange) *trace.Span { return &x.Recording.Spans[len(x.Recording.Spans)-1] }

// attributes adds attributes to a span.
type attributes struct{ span *trace.Span }

// newAttributes allocates memory for the attributes of a span. usual is their expected number, not a limit.
func newAttributes(span *trace.Span, usual int) *attributes {
	span.Attributes = make([]trace.Attribute, 0, usual)
	return &attributes{span}
}

// text adds an attribute, unless its value is empty.
func (a *attributes) text(key, value string) {
	if value != "" {
		a.span.Attributes = append(a.span.Attributes, trace.Attribute{Key: key, Text: value})
	}
}

func (a *attributes) number(key string, value int) {
	a.span.Attributes = append(a.span.Attributes, trace.Attribute{Key: key, Number: int64(value)})
}

// method adds the request method, and also uses it as the name of the span. If the method is unknown, the span
// is named HTTP, because clients can send any text as a method.
func (a *attributes) method(method string) {
	if slices.Contains(knownMethods, method) {
		a.span.Name = method
		a.text("http.request.method", method)
		return
	}
	a.span.Name = "HTTP"
	a.text("http.request.method", "_OTHER")
	a.text("http.request.method_original", clip([]byte(method)))
}

var knownMethods = []string{"GET", "HEAD", "POST", "PUT", "DELETE", "CONNECT", "OPTIONS", "TRACE", "PATCH", "QUERY"}

// address adds a host and its port. If the host has no port, address adds the default port of the scheme.
func (a *attributes) address(host, scheme string) {
	port := string(headers.PortOf([]byte(host), scheme))
	a.text("server.address", strings.Trim(strings.TrimSuffix(host, ":"+port), "[]"))
	if number, err := strconv.ParseUint(port, 10, 16); err == nil {
		a.number("server.port", int(number))
	}
}

// result adds the status of the response. If status is 0, there is no response. failed is the lowest status that
// marks the span as failed.
func (a *attributes) result(status, failed int) {
	if status == 0 {
		return
	}
	a.number("http.response.status_code", status)
	if status >= failed {
		a.fail(strconv.Itoa(status))
	}
}

// fail marks the span as failed. If it is called again, the new reason replaces the old one.
func (a *attributes) fail(reason string) {
	const key = "error.type"
	a.span.Failed = true
	for i := range a.span.Attributes {
		if a.span.Attributes[i].Key == key {
			a.span.Attributes[i].Text = reason
			return
		}
	}
	a.text(key, reason)
}

// clip returns a copy of a text from the client. The copy has at most 1 KiB.
func clip(text []byte) string {
	const most = 1 << 10
	return string(text[:min(len(text), most)])
}
