package accesslog

import (
	"bytes"
	"encoding/hex"
	"encoding/json"
	"net/netip"
	"strconv"
	"strings"
	"time"

	"grapevine/gateway/exchange"
	"grapevine/gateway/trace"
	"grapevine/internal/base/escape"
)

// field is a possible field of a line. write appends its JSON value.
type field struct {
	name     string
	key      string // what precedes the value; only set in a Policy
	optional bool   // only included if the configuration names it
	write    func(line []byte, e *entry) []byte
}

type entry struct {
	*exchange.Exchange
	err     error
	now     time.Time
	headers []byte // the headers to log, as Policy.NoteRequest and NoteResponse have formatted them
}

// fields are in the order of a line. To avoid logging secrets, none contains a header or the value of a
// parameter, except the user agent and the referring page without its query. These two are only logged if
// configured.
var fields = []field{
	{name: "method", write: func(line []byte, e *entry) []byte { return appendText(line, e.Request.Method) }},
	{name: "host", write: func(line []byte, e *entry) []byte { return appendText(line, e.Request.Authority) }},
	{name: "path", write: func(line []byte, e *entry) []byte { return appendText(line, e.path()) }},
	{name: "protocol", write: func(line []byte, e *entry) []byte { return appendText(line, e.Request.Protocol) }},
	{name: "scheme", write: func(line []byte, e *entry) []byte { return appendText(line, e.Request.Scheme) }},
	{name: "client", write: func(line []byte, e *entry) []byte { return appendAddr(line, e.Request.Client) }},
	{name: "peer", optional: true, write: func(line []byte, e *entry) []byte { return appendAddr(line, e.Request.Peer.Addr()) }},
	{name: "status", write: func(line []byte, e *entry) []byte { return strconv.AppendInt(line, int64(e.status()), 10) }},
	{name: grpcField, write: func(line []byte, e *entry) []byte { return appendText(line, e.Response.GRPCStatus.String()) }},
	{name: "reason", write: func(line []byte, e *entry) []byte { return appendText(line, e.FailureReason(e.err)) }},
	{name: "route", write: func(line []byte, e *entry) []byte { return appendText(line, e.Route) }},
	{name: "cluster", write: func(line []byte, e *entry) []byte { return appendText(line, e.Cluster) }},
	{name: "destination", write: func(line []byte, e *entry) []byte { return appendText(line, e.Destination) }},
	{name: cacheField, write: func(line []byte, e *entry) []byte { return appendText(line, e.CacheResult().String()) }},
	{name: "attempts", write: func(line []byte, e *entry) []byte { return strconv.AppendInt(line, int64(e.Attempts), 10) }},
	{name: "bytesIn", write: func(line []byte, e *entry) []byte { return strconv.AppendInt(line, e.BytesIn, 10) }},
	{name: "bytesOut", write: func(line []byte, e *entry) []byte { return strconv.AppendInt(line, e.BytesOut, 10) }},
	{name: "durationMs", write: func(line []byte, e *entry) []byte { return appendMillis(line, e.now.Sub(e.Started)) }},
	{name: "upstreamMs", write: func(line []byte, e *entry) []byte { return appendMillis(line, e.Upstream) }},
	{name: queueField, write: func(line []byte, e *entry) []byte { return appendMillis(line, e.Queued) }},
	{name: "correlationId", write: func(line []byte, e *entry) []byte { return appendText(line, e.CorrelationID) }},
	{name: "traceId", write: func(line []byte, e *entry) []byte { return appendTrace(line, e.TraceID) }},
	{name: "principal", optional: true, write: func(line []byte, e *entry) []byte { return appendText(line, e.Principal) }},
	{name: "tenant", optional: true, write: func(line []byte, e *entry) []byte { return appendText(line, e.Tenant) }},
	{name: "listener", optional: true, write: func(line []byte, e *entry) []byte { return appendText(line, e.Request.Listener) }},
	{name: "parameters", optional: true, write: func(line []byte, e *entry) []byte { return appendText(line, e.parameters()) }},
	{name: "userAgent", optional: true, write: func(line []byte, e *entry) []byte { return appendText(line, e.Request.Fields.Get("User-Agent")) }},
	{name: "referer", optional: true, write: func(line []byte, e *entry) []byte {
		page, _, _ := bytes.Cut(e.Request.Fields.Get("Referer"), []byte("?"))
		return appendText(line, page)
	}},
}

// These fields are only written for requests that have used their feature.
const (
	cacheField = "cache"
	queueField = "queueMs"
	grpcField  = "grpcStatus"
)

func (e *entry) lacks(field string) bool {
	switch field {
	case cacheField:
		return e.CacheResult() == 0
	case queueField:
		return e.Queued == 0
	case grpcField:
		return e.Response.GRPCStatus == 0
	}
	return false
}

// clientGone is the logged status if the client did not wait for the response, as in nginx.
const clientGone = 499

func (e *entry) status() int {
	if e.Response.Status == 0 {
		return clientGone
	}
	return e.Response.Status
}

func (e *entry) path() []byte {
	path, _, _ := bytes.Cut(e.OriginalTarget, []byte("?"))
	return path
}

// parameters returns the names of the query parameters, as sent, without their values.
func (e *entry) parameters() string {
	_, query, _ := bytes.Cut(e.OriginalTarget, []byte("?"))
	var names []string
	for parameter := range bytes.SplitSeq(query, []byte("&")) {
		if name, _, _ := bytes.Cut(parameter, []byte("=")); len(name) > 0 {
			names = append(names, string(name))
		}
	}
	return strings.Join(names, ",")
}

// appendLine appends everything after the time.
func (p *Policy) appendLine(line []byte, e *entry) []byte {
	line = append(line, `","level":"INFO","msg":"request"`...)
	for i := range p.fields {
		if e.lacks(p.fields[i].name) {
			continue
		}
		line = p.fields[i].write(append(line, p.fields[i].key...), e)
	}
	return append(append(line, e.headers...), '}', '\n')
}

func appendTrace(line []byte, id trace.ID) []byte {
	if id == (trace.ID{}) {
		return append(line, `""`...)
	}
	return append(hex.AppendEncode(append(line, '"'), id[:]), '"')
}

// isPlain contains the bytes that a JSON string of the log has without an escape.
var isPlain = func() (table [256]bool) {
	for c := ' '; c < 0x7f; c++ {
		table[c] = c != '"' && c != '\\'
	}
	return table
}()

func appendText[T string | []byte](line []byte, text T) []byte {
	for i := range len(text) {
		if !isPlain[text[i]] {
			quoted, _ := json.Marshal(strings.ToValidUTF8(string(text), "\ufffd")) // a string always marshals
			return append(line, escape.JSON(quoted)...)
		}
	}
	line = append(line, '"')
	line = append(line, text...)
	return append(line, '"')
}

func appendAddr(line []byte, addr netip.Addr) []byte {
	if !addr.IsValid() {
		return append(line, `""`...)
	}
	line = append(line, '"')
	line = addr.AppendTo(line)
	return append(line, '"')
}

// appendMillis appends a duration in milliseconds, with three decimal places.
func appendMillis(line []byte, d time.Duration) []byte {
	micros := max(0, d.Microseconds())
	line = strconv.AppendInt(line, micros/1000, 10)
	line = append(line, '.')
	rest := micros % 1000
	return append(line, byte('0'+rest/100), byte('0'+rest/10%10), byte('0'+rest%10))
}
