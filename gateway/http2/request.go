package http2

import (
	"bytes"
	"fmt"
	"net/http"

	"grapevine/gateway/errcode"
	"grapevine/gateway/exchange"
	"grapevine/gateway/http1"
	"grapevine/gateway/http2/hpack"
	"grapevine/internal/base/httpsyntax"
)

// Reasons to refuse a well-formed request. The error codes are the same as for HTTP/1.1.
var (
	errTarget     = refusalFor(errcode.BadTarget, `The path or query has an invalid byte, such as a space, "#" or a control character.`)
	errTargetForm = refusalFor(errcode.BadTargetForm, `The path must begin with "/", or be "*" with OPTIONS.`)
	errTargetSize = refusalFor(errcode.TargetTooLong, "The path and query are longer than 8 KiB.")
	errNoHost     = refusalFor(errcode.NoHost, "The request has neither :authority nor Host.")
	errManyHosts  = refusalFor(errcode.ManyHosts, "The request has more than one host.")
	errHost       = refusalFor(errcode.BadHost, "The host must be a name or an address, with an optional port.")
	errMethod     = refusalFor(errcode.MethodTooLong, "The method is longer than 32 bytes.")
	errConnect    = refusalFor(errcode.MethodNotSupported, "CONNECT is only supported for WebSockets.")
	errExpect     = refusalFor(errcode.ExpectationFailed, "The only supported expectation is 100-continue.")
	errUnderscore = refusalFor(errcode.UnderscoreFraming, `A field is named like Content-Length or Transfer-Encoding, but with "_".`)
	errHeadCount  = refusalFor(errcode.TooManyFields, "The head has more than 100 fields, or announces as many trailers.")
)

const (
	maxMethod = 32
	// fieldOverhead is added to the size of each field, so that Limits.MaxHead has the same meaning as for HTTP/1.1.
	// In HTTP/1.1, each field also has a colon, a space and a line break.
	fieldOverhead = 4
)

// requestHead contains the parsed head of a request, except the parts that are stored in the exchange.
type requestHead struct {
	method, scheme, path, authority, protocol, host []byte

	length    int64 // Content-Length, or -1
	expects   bool
	grpc      bool
	websocket bool // a request for a WebSocket (RFC 8441)
	size      int
	count     int // number of fields; all Cookie fields together count as one
	cookieAt  int // index of the Cookie field, or -1
	seen      uint16
	regular   bool // a regular field was seen, so no pseudo-header field may follow
	malformed bool
	refusal   *http1.Refusal // the first reason to refuse the request, or nil
}

func (h *requestHead) refuse(r *http1.Refusal) {
	if h.refusal == nil {
		h.refusal = r
	}
}

// decode decodes the header block of a request into s.x, which must be empty. It always decodes the whole block,
// even of an invalid request, because the block changes the decoder's table. After an error, the connection
// can't be used any more.
func (s *stream) decode(d *hpack.Decoder, block []byte, maxHead int) error {
	h := &s.head
	*h = requestHead{length: -1, cookieAt: -1}
	b := hpack.Block{Rest: block, Memory: s.page[:0]}
	var f hpack.Field
	for {
		more, err := d.Next(&b, &f)
		if err != nil {
			return err
		}
		if !more {
			break
		}
		h.grpc = h.grpc || f.Class == classGRPC
		if h.size += len(f.Name) + len(f.Value) + fieldOverhead; h.size > maxHead {
			h.refuse(refusalFor(errcode.HeadTooLarge, fmt.Sprintf("The head is larger than %d bytes.", maxHead)))
		}
		if h.refusal != nil || h.malformed { // the field is not needed
			b.Memory = b.Memory[:0]
			h.malformed = h.malformed || f.Class == classMalformed
			continue
		}
		s.note(&f)
	}
	s.free = b.Memory[len(b.Memory):]
	if !h.malformed && h.refusal == nil {
		s.finishHead()
	}
	return nil
}

// note handles one field of the request's head. If the field is forwarded to backends, note adds it to
// s.x.Request.
func (s *stream) note(f *hpack.Field) {
	h, r := &s.head, &s.x.Request
	if isPseudo(f.Class) {
		h.notePseudo(f)
		return
	}
	h.regular = true
	if f.Class != classCookie || h.cookieAt < 0 {
		if h.count++; h.count > http1.MaxFields {
			h.refuse(errHeadCount)
			return
		}
	}
	switch f.Class {
	case classHost:
		if h.host != nil {
			h.refuse(errManyHosts)
		}
		h.host = f.Value
		return
	case classLength:
		h.noteLength(f.Value)
		return
	case classCookie:
		if h.cookieAt >= 0 {
			s.joinCookie(f.Value)
			return
		}
		h.cookieAt = len(r.Fields)
	case classExpect:
		if h.expects = exchange.EqualName(f.Value, "100-continue"); !h.expects {
			h.refuse(errExpect)
		}
	case classTrailer:
		s.announceTrailers(f.Value)
	case classUnderscore:
		h.refuse(errUnderscore)
	case classMalformed:
		h.malformed = true
	}
	r.Fields = append(r.Fields, exchange.Field{Name: f.Name, Value: f.Value})
}

func (h *requestHead) notePseudo(f *hpack.Field) {
	bit := uint16(1) << f.Class
	h.malformed = h.malformed || h.regular || h.seen&bit != 0 // §8.3: pseudo-header fields come first, and each only once
	h.seen |= bit
	switch f.Class {
	case classMethod:
		h.method = f.Value
	case classScheme:
		h.scheme = f.Value
	case classPath:
		h.path = f.Value
	case classAuthority:
		h.authority = f.Value
	case classProtocol:
		h.protocol = f.Value
	}
}

func (h *requestHead) noteLength(value []byte) {
	n := parseLength(value)
	h.malformed = h.malformed || n < 0 || h.length >= 0
	h.length = n
}

// joinCookie appends a value to the request's Cookie field. HTTP/2 allows several Cookie fields in a request, but
// HTTP/1.1 allows only one (§8.2.3).
func (s *stream) joinCookie(value []byte) {
	field := &s.x.Request.Fields[s.head.cookieAt]
	if len(s.cookies) == 0 {
		s.cookies = append(s.cookies, field.Value...)
	}
	s.cookies = append(append(s.cookies, "; "...), value...)
	field.Value = s.cookies[:len(s.cookies):len(s.cookies)]
}

// announceTrailers adds the names in a Trailer field to the request's trailers.
func (s *stream) announceTrailers(value []byte) {
	if !appendAnnounced(&s.x.Request.Trailers, value) {
		s.head.refuse(errHeadCount)
	}
}

// appendAnnounced appends the names in a Trailer field that are allowed in trailers. It returns false if there are too
// many.
func appendAnnounced(trailers *exchange.Fields, value []byte) bool {
	names := len(*trailers)
	for name := range bytes.SplitSeq(value, []byte(",")) {
		if names++; names > http1.MaxFields {
			return false
		}
		if name = bytes.TrimSpace(name); http1.ValidName(name) && exchange.MayTrail(name) {
			trailers.Append(name, nil)
		}
	}
	return true
}

// finishHead checks the complete head (§8.3.1, §8.5, RFC 8441 §4), and sets the request's method, target and
// authority.
func (s *stream) finishHead() {
	h, r := &s.head, &s.x.Request
	const connect, tunnel = 1 << classMethod, 1<<classMethod | 1<<classScheme | 1<<classPath
	isConnect := string(h.method) == http.MethodConnect
	h.websocket = isConnect && exchange.EqualName(h.protocol, "websocket")
	switch {
	case isConnect && h.seen&(1<<classProtocol) == 0:
		if h.seen&tunnel != connect || len(h.authority) == 0 {
			h.malformed = true
			return
		}
		h.refuse(errConnect)
		return
	case h.seen&tunnel != tunnel, !isConnect && h.seen&(1<<classProtocol) != 0, len(h.path) == 0, !http1.ValidName(h.method), !validScheme(h.scheme):
		h.malformed = true
		return
	case isConnect && !h.websocket:
		h.refuse(errConnect)
		return
	case len(h.method) > maxMethod:
		h.refuse(errMethod)
		return
	case len(h.path) > http1.MaxRequestLine:
		h.refuse(errTargetSize)
		return
	case !http1.ValidTarget(h.path):
		h.refuse(errTarget)
		return
	case h.path[0] != '/' && (string(h.path) != "*" || string(h.method) != http.MethodOptions):
		h.refuse(errTargetForm)
		return
	}
	r.Target = h.path
	r.Authority = h.authority
	if len(r.Authority) == 0 {
		r.Authority = h.host
	}
	switch {
	case len(r.Authority) == 0:
		h.refuse(errNoHost)
	case !http1.ValidAuthority(r.Authority):
		h.refuse(errHost)
	case h.host != nil && len(h.authority) > 0 && !sameHost(h.host, h.authority):
		h.refuse(errManyHosts)
	}
	r.Method = http1.MethodName(h.method)
	if h.websocket {
		s.askUpgrade()
	}
}

func validScheme(scheme []byte) bool {
	return exchange.EqualName(scheme, "https") || exchange.EqualName(scheme, "http")
}

func sameHost(a, b []byte) bool {
	if len(a) != len(b) {
		return false
	}
	for i := range a {
		if httpsyntax.Lower(a[i]) != httpsyntax.Lower(b[i]) {
			return false
		}
	}
	return true
}

func refusalFor(c *errcode.Code, detail string) *http1.Refusal {
	return &http1.Refusal{Status: c.Status, Code: c.Name, Detail: detail}
}
