package httpcache

import (
	"bytes"
	"io"
	"net/http"
	"strconv"
	"time"

	"grapevine/gateway/exchange"
	"grapevine/gateway/steps/action"
)

// respond responds with an entry that has its body.
func (l *lookup) respond(e *entry, age time.Duration) {
	r := &l.x.Response
	if !l.respondHead(e, age, int64(len(e.body))) {
		return
	}
	r.Body = l
	l.rest = e.body
	l.users = e.users
	l.users.add(oneReader)
	value := l.x.Request.Fields.Get("Range")
	hasRange := value != nil && e.status == http.StatusOK && len(e.body) > 0
	if hasRange && e.hasRanges() && isCurrent(l.x.Request.Fields, e) {
		l.cutRange(value)
	}
}

// hasRanges reports whether clients may get parts of the body. A backend that compresses while it sends has ranges only of
// the original, and a part of its compressed body can't be decoded.
func (e *entry) hasRanges() bool {
	return !e.fields.Has("Content-Encoding") || exchange.ListContains(e.fields.Get("Accept-Ranges"), "bytes")
}

// respondHead reports whether the response needs a body.
func (l *lookup) respondHead(e *entry, age time.Duration, length int64) bool {
	x := l.x
	r := &l.x.Response
	x.DropResponse()
	l.fields = append(l.fields[:0], e.fields...)
	l.fields.Add("Age", x.Keep(strconv.AppendInt(x.Scratch(), int64(age/time.Second), 10)))
	const extra = 12 // for the fields of later steps
	l.fields = append(l.fields, make(exchange.Fields, extra)...)
	r.Status = e.status
	r.Fields = l.fields[:len(l.fields)-extra]
	r.ContentLength = length
	r.StoredFrom = e.from
	r.SetPhrase(e.phrase)
	if e.status/100 == 2 && isKnown(x.Request.Fields, e.fields) {
		r.Status = http.StatusNotModified
		return false
	}
	return x.Request.Method != http.MethodHead && e.status != http.StatusNoContent
}

// isKnown reports whether the client has the response already (RFC 9111 §4.3.2).
func isKnown(request, response exchange.Fields) bool {
	if request.Has("If-None-Match") {
		return action.MatchesWeakly(request, "If-None-Match", bytes.TrimPrefix(response.Get("ETag"), []byte("W/")))
	}
	since := request.Get("If-Modified-Since")
	if since == nil {
		return false
	}
	name := "Last-Modified"
	if !response.Has(name) {
		name = "Date"
	}
	if bytes.Equal(since, response.Get(name)) { // the usual case, which needs no allocation
		return true
	}
	modified := dateOf(response, name)
	return !modified.IsZero() && !modified.After(dateOf(request, "If-Modified-Since"))
}

// isCurrent evaluates If-Range (RFC 9110 §13.1.5).
func isCurrent(request exchange.Fields, e *entry) bool {
	condition := request.Get("If-Range")
	if bytes.HasPrefix(condition, []byte(`"`)) {
		return bytes.Equal(condition, e.fields.Get("ETag"))
	}
	if condition == nil {
		return true
	}
	sameDate := !e.modified.IsZero() && e.modified.Equal(dateOf(request, "If-Range"))
	return sameDate && dateOf(e.fields, "Date").After(e.modified)
}

// cutRange reduces the response to one range. Several ranges and invalid ones are ignored (RFC 9110 §14.2).
func (l *lookup) cutRange(value []byte) {
	x := l.x
	r := &x.Response
	size := int64(len(l.rest))
	unit, span, _ := bytes.Cut(value, []byte("="))
	from, to, dash := bytes.Cut(span, []byte("-"))
	first, hasFirst := number(from)
	last, hasLast := number(to)
	switch {
	case !dash || !exchange.EqualName(unit, "bytes"):
		return
	case len(from) == 0 && hasLast:
		first, last = max(0, size-last), size
	case hasFirst && len(to) == 0:
		last = size
	case !hasFirst || !hasLast || last < first:
		return
	}
	text := append(x.Scratch(), "bytes "...)
	if first >= size {
		r.Status = http.StatusRequestedRangeNotSatisfiable
		r.Fields = r.Fields[:0]
		l.rest = nil
		text = append(text, '*')
	} else {
		last = min(last, size-1)
		r.Status = http.StatusPartialContent
		l.rest = l.rest[first : last+1]
		text = strconv.AppendInt(text, first, 10)
		text = append(text, '-')
		text = strconv.AppendInt(text, last, 10)
		r.Fields.Del("Content-Digest")
		r.Fields.Del("Content-MD5")
	}
	r.ContentLength = int64(len(l.rest))
	r.Fields.Set("Content-Range", x.Keep(strconv.AppendInt(append(text, '/'), size, 10)))
}

func (l *lookup) Read(p []byte) (int, error) {
	if len(l.rest) == 0 {
		return 0, io.EOF
	}
	n := copy(p, l.rest)
	l.Discard(n)
	return n, nil
}

// Buffered and Discard let a server send the body without a copy. The bytes never change.
func (l *lookup) Buffered() []byte { return l.rest }

func (l *lookup) Discard(n int) { l.rest = l.rest[n:] }

func (l *lookup) Close() error { return nil }

const statusName = "grapevine; "

// setStatus records what the cache has done, and tells the client (RFC 9211).
func setStatus(x *exchange.Exchange, result exchange.CacheResult, parameters string) {
	x.SetCacheResult(result)
	if x.Response.Status != 0 {
		x.Response.Fields.Add("Cache-Status", x.Keep(append(append(x.Scratch(), statusName...), parameters...)))
	}
}

// setStored is like setStatus for a stored response. left is the rest of its lifetime.
func setStored(x *exchange.Exchange, result exchange.CacheResult, parameters string, left time.Duration, detail string) {
	x.SetCacheResult(result)
	if left <= 0 {
		left -= time.Second // a stale response has a negative ttl
	}
	text := append(append(append(x.Scratch(), statusName...), parameters...), "; ttl="...)
	text = strconv.AppendInt(text, int64(left/time.Second), 10)
	if detail != "" {
		text = append(append(text, "; detail="...), detail...)
	}
	x.Response.Fields.Add("Cache-Status", x.Keep(text))
}
