package action

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"net/http"
	"slices"
	"strings"

	"grapevine/gateway/exchange"
	"grapevine/gateway/spec"
)

// Respond responds with fixed content. All responses share its memory.
type Respond struct {
	status int
	body   []byte
	fields exchange.Fields
	// etag is the body's, or nil if the status is not 200. tagged are the fields including it, and notModified
	// are the fields of a 304.
	etag                []byte
	tagged, notModified exchange.Fields
}

var _ exchange.Handler = (*Respond)(nil)

// NewRespond returns the handler for fixed content.
func NewRespond(s *spec.Respond) *Respond {
	r := &Respond{status: cmp.Or(s.Status, http.StatusOK), body: shared(s.Body), fields: fieldsOf(s.Headers)}
	r.notModified = slices.Clone(r.fields)
	r.notModified.DelFunc(describesContent)
	if hasContent(r.status) {
		r.fields.Add("Content-Type", shared(string(cmp.Or(s.ContentType, "text/plain; charset=utf-8"))))
	}
	if r.status == http.StatusOK {
		sum := sha256.Sum256(r.body)
		r.etag = shared(`"` + hex.EncodeToString(sum[:16]) + `"`)
		r.tagged = slices.Clone(r.fields)
		r.tagged.Add("ETag", r.etag)
		r.notModified.Add("ETag", r.etag)
	}
	return r
}

// describesContent reports whether a 304 should omit a field, because it describes content that the client has
// already (RFC 9110 §15.4.5).
func describesContent(name []byte) bool {
	return slices.Contains([]string{"content-encoding", "content-language", "content-range", "last-modified"}, strings.ToLower(string(name)))
}

// hasContent reports whether responses with this status have content (RFC 9110 §6.4.1, and §15.3.6 for 205).
func hasContent(status int) bool {
	return status != http.StatusNoContent && status != http.StatusResetContent && status != http.StatusNotModified
}

// Serve responds with the content, or with 304 if the client has it.
func (r *Respond) Serve(x *exchange.Exchange) {
	status, fields := r.status, r.fields
	if r.etag != nil && (x.Request.Method == http.MethodGet || x.Request.Method == http.MethodHead) {
		fields = r.tagged
		if MatchesWeakly(x.Request.Fields, "If-None-Match", r.etag) {
			status, fields = http.StatusNotModified, r.notModified
		}
	}
	x.Respond(status, "", r.body)
	x.Response.Fields = append(x.Response.Fields[:0], fields...)
	if r.status == http.StatusNotModified {
		x.Response.ContentLength = -1 // the length for a GET is unknown
	}
	if !hasContent(status) || x.Request.Method == http.MethodHead {
		x.Response.Body = nil
	}
}
