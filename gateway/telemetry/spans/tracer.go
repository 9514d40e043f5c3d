// Package spans records the spans of a request and of its attempts.
package spans

import (
	"bytes"
	"encoding/binary"
	"net/netip"
	"slices"

	"grapevine/gateway/exchange"
	"grapevine/gateway/spec"
	"grapevine/gateway/trace"
)

// Options connect a Tracer to its table.
type Options struct {
	Export func([]trace.Span)
	// Trusts reports whether a peer is a trusted proxy.
	Trusts func(netip.Addr) bool
	// PathOf returns the path template of a route, or "".
	PathOf func(route string) string
}

// Tracer decides which requests are traced. It is immutable.
type Tracer struct {
	Options
	// below is the share of new traces that are recorded, multiplied by 1<<32.
	below uint64
	// trustClients is true if the gateway continues the traces of all clients. Otherwise, it only continues the
	// traces of trusted proxies.
	trustClients bool
}

// NewTracer returns nil if no spans are exported.
func NewTracer(s *spec.Tracing, o Options) *Tracer {
	if s == nil || o.Export == nil {
		return nil
	}
	percent := 100.0
	if s.Sample != nil {
		percent = *s.Sample
	}
	return &Tracer{Options: o, below: uint64(percent / 100 * (1 << 32)), trustClients: s.TrustClients}
}

// Start continues the trace of a trusted client, or begins a new trace. client is the client's span, or the zero
// Context if the request has no trace. Only in this case, Start uses own as the id of the new trace.
func (t *Tracer) Start(x *exchange.Exchange, client trace.Context, own trace.ID) {
	span := trace.Context{Trace: own, Span: trace.NewSpanID()}
	s := trace.Span{Start: x.Started}
	switch {
	case client == trace.Context{}:
		span.Flags = t.sample(own)
	case t.trustClients || t.Trusts(x.Request.Peer.Addr()):
		if client.Flags&trace.Sampled == 0 {
			return // the client has decided not to record this trace
		}
		span.Flags = client.Flags
		s.Parent, s.RemoteParent, s.State = client.Span, true, stateOf(x.Request.Fields)
	default:
		x.Request.Fields.Del(trace.StateHeader)
		span.Trace = trace.NewID()
		span.Flags = t.sample(span.Trace)
		s.Link = client
	}
	x.TraceID = span.Trace
	x.Request.Fields.Set(trace.ParentHeader, x.Keep(span.AppendTo(x.Scratch())))
	if span.Flags&trace.Sampled == 0 {
		return
	}
	s.Context = span
	t.record(x, s)
}

// sample decides whether a new trace is recorded. The decision depends only on the random id of the trace.
func (t *Tracer) sample(id trace.ID) trace.Flags {
	if uint64(binary.BigEndian.Uint32(id[8:])) < t.below {
		return trace.Sampled
	}
	return 0
}

// stateOf returns the client's tracestate, or "" if it is longer than 512 bytes.
func stateOf(fields exchange.Fields) string {
	const most = 512 // services should forward at least this length (W3C Trace Context §3.3.1.5)
	all := bytes.Join(slices.Collect(fields.Values(trace.StateHeader)), []byte(","))
	if len(all) > most {
		return ""
	}
	return string(all)
}
