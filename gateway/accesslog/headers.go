package accesslog

import (
	"bytes"
	"slices"
	"strconv"
	"sync"

	"grapevine/gateway/auth/identity"
	"grapevine/gateway/exchange"
	"grapevine/gateway/spec"
)

const (
	mask      = "***"
	maxHeader = 1024 // bytes of a logged value
)

var alwaysMasked = []string{"Cookie", "Set-Cookie", "Authorization", "Proxy-Authorization", "Sec-WebSocket-Protocol", "X-API-Key", "DPoP", spec.IdentityHeader}

// noted has the end of an exchange's line. Its memory is from notes.
var (
	noted exchange.Slot[*[]byte]
	notes = sync.Pool{New: func() any { return new([]byte) }}
)

// Masking returns a policy that also hides the values of these headers.
func (p Policy) Masking(headers []string) *Policy {
	p.masked = identity.NewNames(slices.Concat(alwaysMasked, headers)...)
	return &p
}

// NoteRequest keeps the request's headers for Log. Call it before they are changed.
func (p *Policy) NoteRequest(x *exchange.Exchange) {
	if !p.combined && len(p.settings.RequestHeaders)+len(p.settings.ResponseHeaders) == 0 {
		return
	}
	r, text := &x.Request, notes.Get().(*[]byte)
	noted.Set(x, text)
	if p.combined {
		*text = appendQuoted(appendQuoted((*text)[:0], withoutSecrets(r.Fields.Get("Referer"))), r.Fields.Get("User-Agent"))
		return
	}
	*text = p.appendHeaders((*text)[:0], `,"requestHeaders":{`, p.settings.RequestHeaders, r.Fields, r.ContentLength, r.Authority)
}

// NoteResponse keeps the response's headers for Log, because their memory ends with the body.
func (p *Policy) NoteResponse(x *exchange.Exchange) {
	if len(p.settings.ResponseHeaders) > 0 {
		text := noted.Get(x)
		*text = p.appendHeaders(*text, `,"responseHeaders":{`, p.settings.ResponseHeaders, x.Response.Fields, x.Response.ContentLength, nil)
	}
}

// appendHeaders leaves out those that are absent. The length and the host are not among the fields of an exchange.
func (p *Policy) appendHeaders(line []byte, key string, names []spec.HeaderName, fields exchange.Fields, length int64, host []byte) []byte {
	if len(names) == 0 {
		return line
	}
	line = append(line, key...)
	for _, name := range names {
		value := p.valueOf(string(name), fields)
		if exchange.EqualName([]byte("Host"), string(name)) {
			value = host
		} else if exchange.EqualName([]byte("Content-Length"), string(name)) && length > 0 {
			value = strconv.AppendInt(nil, length, 10)
		}
		if len(value) > 0 {
			line = append(appendText(line, string(name)), ':')
			line = append(appendText(line, value[:min(len(value), maxHeader)]), ',')
		}
	}
	return append(bytes.TrimSuffix(line, []byte(",")), '}')
}

func (p *Policy) valueOf(name string, fields exchange.Fields) (value []byte) {
	for _, f := range fields {
		switch {
		case !exchange.EqualName(f.Name, name) || len(value) > maxHeader:
		case p.masked.Has(f.Name):
			return []byte(mask)
		case value == nil:
			value = withoutSecrets(f.Value)
		default:
			value = slices.Concat(value, []byte(", "), withoutSecrets(f.Value))
		}
	}
	return value
}

// withoutSecrets masks the query, the fragment and the user of a URL. Any header may have one.
func withoutSecrets(value []byte) []byte {
	if end := bytes.IndexAny(value, "?#"); end >= 0 && len(value) > len("?1") { // which is a boolean (RFC 9651)
		value = slices.Concat(value[:end+1], []byte(mask))
	}
	scheme, rest, _ := bytes.Cut(value, []byte("//"))
	authority, _, _ := bytes.Cut(rest, []byte("/"))
	if at := bytes.LastIndexByte(authority, '@'); at >= 0 {
		value = slices.Concat(scheme, []byte("//"+mask), rest[at:])
	}
	return value
}
