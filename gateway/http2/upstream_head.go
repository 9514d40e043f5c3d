package http2

import (
	"bytes"
	"net/http"

	"grapevine/gateway/errcode"
	"grapevine/gateway/exchange"
	"grapevine/gateway/http1"
	"grapevine/gateway/http2/hpack"
	"grapevine/gateway/overload/inflight"
)

// The limits of a response's heads are the same as in HTTP/1.1, and so are the codes of its faults.
const (
	maxResponseHead = 256 << 10
	maxInterim      = 10
)

var (
	errStatus       = refusal(errcode.BadStatusLine, "the head does not begin with one valid :status")
	errField        = refusal(errcode.BadFieldName, "a field has an invalid name or value, or is not allowed in HTTP/2")
	errLength       = refusal(errcode.BadContentLength, "Content-Length is invalid, or the response ends without the body")
	errManyLengths  = refusal(errcode.ManyContentLengths, "the response has different values for Content-Length")
	errFramingName  = refusal(errcode.UnderscoreFraming, errUnderscore.Detail)
	errResponseHead = refusal(errcode.HeadTooLarge, "the response's head is larger than 256 KiB")
	errManyFields   = refusal(errcode.TooManyFields, errHeadCount.Detail)
	errInterimFlood = refusal(errcode.InterimFlood, "more than 10 informational responses")
	errSwitched     = refusal(errcode.UnexpectedSwitch, "HTTP/2 has no status 101")
	errInterimEnd   = violation("an informational response ends the stream")
)

// response is what a call has received. The parts of the head don't change once status is set.
type response struct {
	isHead   bool // the request's method is HEAD
	interims []interim
	heads    int // number of informational responses

	status    int // 0 until the final head has arrived
	fields    exchange.Fields
	announced exchange.Fields
	length    int64 // Content-Length, or -1
	bodiless  bool
	free      []byte // unused memory after the fields

	left     int64 // bytes of the body that have yet to arrive, or -1
	body     queue
	unread   int
	bytes    inflight.Account // counts unread
	recv     window
	trailers exchange.Fields
	ended    bool  // the response is complete
	quietAt  int64 // when the first of consecutive calls of ReadWithin began that have returned nothing
}

type interim struct {
	status int
	fields exchange.Fields
}

// decodeHead decodes the header block of a response. It always decodes the whole block, because that changes the
// decoder's table. c.mu is held.
func (k *call) decodeHead(block []byte, end bool) (refused *http1.Refusal, code errorCode) {
	k.fields, k.announced, k.length = k.fieldMemory[:0], nil, -1
	b, f := hpack.Block{Rest: block, Memory: k.page[:0]}, hpack.Field{}
	status, size := 0, 0
	for count := 0; ; count++ {
		more, err := k.c.decoder.Next(&b, &f)
		if err != nil {
			return nil, codeCompression
		}
		if !more {
			break
		}
		switch size += len(f.Name) + len(f.Value) + fieldOverhead; {
		case refused != nil:
			b.Memory = b.Memory[:0]
		case size > maxResponseHead:
			refused = errResponseHead
		case count > http1.MaxFields:
			refused = errManyFields
		case count > 0:
			refused = k.noteField(&f)
		case f.Class == classStatus && len(f.Value) == 3:
			status = int(parseLength(f.Value))
		}
	}
	k.free = b.Memory[len(b.Memory):]
	switch {
	case refused != nil:
	case status < 100 || status > 599:
		refused = errStatus
	case status < http.StatusOK:
		refused = k.noteInterim(status, end)
	default:
		refused = k.noteFinal(status, end)
	}
	return refused, codeNone
}

func (k *call) noteField(f *hpack.Field) *http1.Refusal {
	value := trimBlanks(f.Value)
	switch {
	case isPseudo(f.Class):
		return errStatus
	case f.Class == classMalformed:
		return errField
	case f.Class == classUnderscore:
		return errFramingName
	case f.Class == classTrailer:
		if !appendAnnounced(&k.announced, value) {
			return errManyFields
		}
	case f.Class == classLength:
		n := parseLength(value)
		if n < 0 {
			return errLength
		}
		if k.length >= 0 && n != k.length {
			return errManyLengths
		}
		k.length = n
	default:
		k.fields.Append(f.Name, value)
	}
	return nil
}

func (k *call) noteInterim(status int, end bool) *http1.Refusal {
	switch k.heads++; {
	case status == http.StatusSwitchingProtocols:
		return errSwitched
	case end:
		return errInterimEnd
	case k.heads > maxInterim:
		return errInterimFlood
	}
	one := interim{status: status}
	for _, f := range k.fields { // the next head reuses their memory
		one.fields.Append(capitalize(bytes.Clone(f.Name)), bytes.Clone(f.Value))
	}
	k.interims = append(k.interims, one)
	return nil
}

func (k *call) noteFinal(status int, end bool) *http1.Refusal {
	k.left, k.bodiless = 0, true
	switch {
	case status == http.StatusNoContent:
		k.length = -1
	case status == http.StatusResetContent:
		k.length = 0
	case status == http.StatusNotModified || k.isHead:
	case end && k.length > 0:
		return errLength
	case !end:
		k.left, k.bodiless = k.length, false
	}
	k.status = status
	return nil
}

// fillResponse fills in the exchange's response from the final head. It ends a call whose response has no body.
func (k *call) fillResponse() {
	x, r := k.x, &k.x.Response
	r.Status, r.ContentLength, r.Tunnel = k.status, k.length, nil
	if len(x.Request.Protocol) != len("2") { // some clients of HTTP/1.1 only find the usual spelling
		for i := range k.fields {
			k.fields[i].Name = capitalize(x.Keep(append(x.Scratch(), k.fields[i].Name...)))
		}
	}
	if !k.bodiless {
		r.Fields, r.Trailers, r.Body = k.fields, k.announced, k
		if len(k.announced) > 0 { // in HTTP/1.1, trailers need the chunked coding
			r.ContentLength = -1
		}
		return
	}
	// Without a body, a front ends the response with its head, as gRPC requires for a call that has failed at once.
	r.Fields, r.Trailers, r.Body = r.Fields[:0], nil, nil
	for i := range k.fields {
		f := &k.fields[i]
		r.Fields.Append(x.Keep(append(x.Scratch(), f.Name...)), x.Keep(append(x.Scratch(), f.Value...)))
	}
	k.end(true)
}

// capitalize changes a name such as content-type to Content-Type, in place.
func capitalize(name []byte) []byte {
	for i, c := range name {
		if 'a' <= c && c <= 'z' && (i == 0 || name[i-1] == '-') {
			name[i] -= 'a' - 'A'
		}
	}
	return name
}
