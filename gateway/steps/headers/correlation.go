package headers

import (
	"encoding/hex"
	"unsafe"

	"grapevine/gateway/exchange"
	"grapevine/gateway/steps/mirror"
	"grapevine/gateway/trace"
)

// Correlation carries the id of a request to the backend and back to the client.
const Correlation = "X-Correlation-ID"

// maxCorrelation is the maximum length of a client's id. A longer one is replaced.
const maxCorrelation = 128

// Correlate sets the correlation id of the request, and determines the request's trace. A valid correlation id from the
// client is kept. Otherwise, the correlation id is the id of the client's trace. If the request has neither a valid
// correlation id nor a trace, the gateway generates an id, and also uses this id for a new trace.
// It returns the client's span, and the id for a new trace, which is always set if traced is.
func Correlate(x *exchange.Exchange, traced bool) (client trace.Context, own trace.ID) {
	client = clientSpan(&x.Request.Fields)
	sent, own := x.Request.Fields.Get(Correlation), client.Trace
	if own == (trace.ID{}) && (traced || !validCorrelation(sent)) {
		own = trace.NewID()
	}
	id := x.Scratch()
	if validCorrelation(sent) {
		id = append(id, sent...)
	} else {
		id = hex.AppendEncode(id, own[:])
	}
	id = x.Keep(id)
	x.CorrelationID = unsafe.String(unsafe.SliceData(id), len(id)) // valid as long as the exchange
	x.Request.Fields.DelFunc(ownField)                             // removes all spellings, so that the backend gets exactly one id
	x.Request.Fields.Add(Correlation, id)
	x.TraceID = client.Trace
	return client, own
}

// clientSpan returns the client's span from the header traceparent. If this header is missing or invalid, clientSpan
// removes the headers of W3C Trace Context, so that a backend begins a new trace (§3.2 and §3.3).
func clientSpan(fields *exchange.Fields) (client trace.Context) {
	var parent []byte
	parents, states := 0, 0
	for i := range *fields {
		switch name := (*fields)[i].Name; {
		case exchange.EqualName(name, trace.ParentHeader):
			parent = (*fields)[i].Value
			parents++
		case exchange.EqualName(name, trace.StateHeader):
			states++
		}
	}
	if parents == 1 {
		client, _ = trace.Parse(parent)
	}
	if client == (trace.Context{}) && parents+states > 0 {
		fields.Del(trace.ParentHeader)
		fields.Del(trace.StateHeader)
	}
	return client
}

// EchoCorrelation sets the correlation id in the response and replaces any value from
// the backend. It does so only once, so that a route's changes to the header are kept.
func EchoCorrelation(x *exchange.Exchange) {
	if x.Response.Status != 0 && !x.Response.Correlated {
		x.Response.Correlated = true
		id := unsafe.Slice(unsafe.StringData(x.CorrelationID), len(x.CorrelationID)) // not modified
		x.Response.Fields.Set(Correlation, id)
	}
}

func ownField(name []byte) bool {
	return exchange.SameField(name, Correlation) || exchange.SameField(name, Attempt) || exchange.SameField(name, mirror.Header)
}

// validCorrelation accepts 1 to 128 of [A-Za-z0-9._:/-], which are safe in logs, headers and shells.
func validCorrelation(id []byte) bool {
	if len(id) == 0 || len(id) > maxCorrelation {
		return false
	}
	for _, c := range id {
		letter := 'a' <= c && c <= 'z' || 'A' <= c && c <= 'Z'
		if !letter && !('-' <= c && c <= ':') && c != '_' {
			return false
		}
	}
	return true
}

// Attempt tells a backend that a request may have been executed before. It is 2 for the first retry of a
// retry policy, then 3 and so on. A client's own header of this name is removed.
const Attempt = "X-Gateway-Attempt"
