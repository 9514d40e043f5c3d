package headers

import (
	"bytes"
	"strings"
	"unicode"

	"grapevine/gateway/exchange"
	"grapevine/gateway/routing"
	"grapevine/gateway/spec"
	"grapevine/internal/base/httpsyntax"
)

// maxText limits the length of a text after its placeholders are replaced. A request's head is never larger.
const maxText = 64 << 10

// text is a spec.RequestText that is prepared for one route.
type text []piece

type piece struct {
	spec.RequestPiece
	withSecrets string // of literal text
	segment     int    // of a parameter: the number of segments before it
	catchAll    bool
}

// newText prepares a text for a route with a path. secret is nil if references to secrets stay as they are.
func newText(t spec.RequestText, path spec.Path, secret func(spec.SecretRef) string) (pieces text) {
	segments := path.Template().Segments
	for _, each := range t.Pieces() {
		p := piece{RequestPiece: each, withSecrets: each.Text}
		if p.Placeholder == "" && secret != nil {
			p.withSecrets = spec.HeaderValue(p.Text).WithSecrets(secret)
		}
		for i, s := range segments {
			if p.Placeholder == "param" && s.Kind != spec.Literal && s.Text == p.Text {
				p.segment, p.catchAll = i, s.Kind == spec.CatchAll
			}
		}
		pieces = append(pieces, p)
	}
	return pieces
}

// source is the request that provides the values. Its path is the one by which the route was chosen.
type source struct {
	*exchange.Exchange
	fields                 exchange.Fields
	authority, path, query []byte
}

// current returns the source for a request whose host and target no step has changed yet.
func current(x *exchange.Exchange) source {
	path, query, _ := bytes.Cut(x.Request.Target, []byte("?"))
	return source{x, x.Request.Fields, x.Request.Authority, path, query}
}

// unchanged has the fields of a request before the route's transforms, if texts for its response need them.
var unchanged exchange.Slot[*exchange.Fields]

// asked returns the source for the response to a request, which transforms may have changed.
func asked(x *exchange.Exchange) source {
	path, query, _ := bytes.Cut(x.OriginalTarget, []byte("?"))
	if normal, err := routing.Canonical(path); err == nil && normal.Restructured {
		path = normal.Canonical
	}
	fields := x.Request.Fields
	if kept := unchanged.Get(x); kept != nil {
		fields = *kept
	}
	return source{x, fields, x.OriginalHost, httpsyntax.CutSegments(path, bytes.Count(x.PathPrefix, []byte("/"))), query}
}

// render returns the text for a request, which is valid until the exchange finishes. It never looks at the inserted
// values again, so a client can't refer to a secret or to a placeholder. ok is false if the text is too long.
func (t text) render(s source, withSecrets bool) (_ []byte, ok bool) {
	b := s.Scratch()
	for i := range t {
		b = t[i].appendTo(b, s, withSecrets)
		if len(b) > maxText {
			return nil, false
		}
	}
	return bytes.Trim(s.Keep(b), " \t"), true
}

func (p *piece) appendTo(b []byte, s source, withSecrets bool) []byte {
	switch p.Placeholder {
	case "client":
		return s.Request.Client.AppendTo(b)
	case "scheme":
		return append(b, s.Request.Scheme...)
	case "host":
		var memory [256]byte
		host, _ := routing.Hostname(s.authority, memory[:0]) // a request with an invalid host has no route
		return append(b, host...)
	case "port":
		return append(b, PortOf(s.authority, s.Request.Scheme)...)
	case "method":
		return append(b, s.Request.Method...)
	case "uri", "path":
		b = append(append(b, s.PathPrefix...), s.path...)
		if p.Placeholder == "uri" && s.query != nil {
			b = append(append(b, '?'), s.query...)
		}
		return b
	case "query":
		return append(b, s.query...)
	case "correlationId":
		return append(b, s.CorrelationID...)
	case "caller":
		return append(b, Caller(s.Exchange)...)
	case "param":
		value := bytes.TrimPrefix(httpsyntax.CutSegments(s.path, p.segment), []byte("/"))
		if !p.catchAll {
			value, _, _ = bytes.Cut(value, []byte("/"))
		}
		return append(b, value...)
	case "header":
		return s.appendHeader(b, p.Text)
	}
	if withSecrets {
		return append(b, p.withSecrets...)
	}
	return append(b, p.Text...)
}

// Caller returns the value of {caller}. That is "" for a name that a header can't carry unchanged, because any repair
// could turn it into the name of another caller.
func Caller(x *exchange.Exchange) string {
	name := x.Principal
	if _, user, isOwn := strings.Cut(name, ":"); isOwn && x.Realm.Kind == "consumer" {
		name = user
	}
	if strings.ContainsFunc(name, unicode.IsControl) || strings.Trim(name, " ") != name {
		return ""
	}
	return name
}

// appendHeader appends the lines of a header as one value (RFC 9110 §5.3, and RFC 6265 §5.4 for cookies).
func (s source) appendHeader(b []byte, name string) []byte {
	separator, start := ", ", len(b)
	switch {
	case exchange.EqualName([]byte("Host"), name):
		return append(b, s.authority...)
	case exchange.EqualName([]byte("Cookie"), name):
		separator = "; "
	}
	for value := range s.fields.Values(name) {
		if len(b) > start {
			b = append(b, separator...)
		}
		b = append(b, value...)
	}
	return b
}

// addVary names the headers of the text in a response, for the caches of clients and CDNs.
func (t text) addVary(response *exchange.Fields) {
	for _, p := range t {
		if p.Placeholder == "header" && !strings.EqualFold(p.Text, "Host") {
			response.AddVary(p.Text)
		}
	}
}
