package compression

import (
	"bytes"
	"net/http"

	"grapevine/gateway/exchange"
)

// A strong entity tag identifies the exact bytes of a body (RFC 9110 §8.8.3), so the compressed body needs another tag:
// "abc" becomes "abc~gzip". If the client sends this tag in a condition, the backend gets its original tag. A weak tag
// such as W/"abc" stays the same.
//
// Apache httpd uses the ending "-gzip". The gateway uses another ending, because a backend that adds "-gzip" itself
// must get its own tag back.
var tagEndings = map[string][]byte{gzipCoding: []byte(`~gzip"`), zstdCoding: []byte(`~zstd"`)}

var quote = []byte(`"`)

// markTag changes a strong ETag of a compressed response.
func markTag(x *exchange.Exchange) {
	if tag := x.Response.Fields.Get("ETag"); isStrong(tag) {
		x.Response.Fields.Set("ETag", marked(x, tag))
	}
}

func marked(x *exchange.Exchange, tag []byte) []byte {
	return x.Keep(append(append(x.Scratch(), tag[:len(tag)-1]...), tagEndings[x.Coding]...))
}

// isStrong reports whether a tag identifies the exact bytes of a body.
func isStrong(tag []byte) bool { return len(tag) >= 2 && tag[0] == '"' && tag[len(tag)-1] == '"' }

// restoreTags restores the backend's entity tags in If-None-Match and If-Match. The client may have sent the changed
// tags of compressed responses.
//
// If-None-Match is only changed for the coding that this client would get. Otherwise, a 304 could tell a cache to use a
// body that the client can't decode. If-Range stays unchanged. The backend then doesn't recognize the tag, and responds
// with the whole body. This is necessary, because the backend has no ranges of the compressed body.
func restoreTags(x *exchange.Exchange) {
	fields := x.Request.Fields
	for i := range fields {
		f := &fields[i]
		switch {
		case exchange.EqualName(f.Name, "If-None-Match"):
			if ending := tagEndings[x.Coding]; ending != nil && bytes.Contains(f.Value, ending) {
				x.KnownTags = f.Value
				f.Value = bytes.ReplaceAll(f.Value, ending, quote)
			}
		case guardsChange(f.Name):
			restoreAll(f)
		}
	}
}

// guardsChange reports whether a field has the tags that a change requires. If is WebDAV's (RFC 4918 §10.4).
func guardsChange(name []byte) bool {
	return exchange.EqualName(name, "If-Match") || exchange.EqualName(name, "If")
}

func restoreAll(f *exchange.Field) {
	for _, ending := range tagEndings {
		if bytes.Contains(f.Value, ending) {
			f.Value = bytes.ReplaceAll(f.Value, ending, quote)
		}
	}
}

// withoutPolicy is the step of routes without compression. The client may still know the entity tag of a compressed
// response, from another route or from before compression was turned off. The step restores the backend's tag in
// If-Match. Otherwise, the backend would refuse the client's changes.
var withoutPolicy = exchange.Step{Name: "entity tags", Request: func(x *exchange.Exchange) bool {
	if x.Request.Method == http.MethodGet || x.Request.Method == http.MethodHead {
		return true
	}
	for i := range x.Request.Fields {
		if f := &x.Request.Fields[i]; guardsChange(f.Name) {
			restoreAll(f)
		}
	}
	return true
}}

// notModified sets the ETag of a 304 to the tag that the client knows, or removes the ETag if the gateway can't
// determine this tag. notModified always adds Vary, because most 304 responses have no Content-Type. So the gateway
// can't determine whether the content would be compressed.
func (p *Policy) notModified(x *exchange.Exchange) {
	r := &x.Response
	if x.Request.Method != http.MethodGet && x.Request.Method != http.MethodHead {
		return
	}
	r.Fields.AddVary("Accept-Encoding")
	if x.Coding == identity || x.Coding == "" {
		return
	}
	switch tag := r.Fields.Get("ETag"); {
	case !isStrong(tag):
	case x.Request.Fields.Has("If-None-Match"):
		if known := marked(x, tag); bytes.Contains(x.KnownTags, known) {
			r.Fields.Set("ETag", known)
		}
	case x.Request.Fields.Has("Range"): // responses to requests with Range are not compressed
	case !r.Fields.Has("Content-Type"): // the client sent a date instead of a tag, so it is unknown whether its body is compressed
		r.Fields.Del("ETag")
	case p.suitsContent(r):
		markTag(x)
	}
	r.ContentLength = -1 // Content-Length was the length of the original body
}
