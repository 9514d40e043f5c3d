package httpcache

import (
	"bytes"
	"errors"
	"hash/maphash"
	"io"

	"grapevine/gateway/exchange"
)

var errChanged = errors.New("the client fell behind others that shared a response too large for the cache, and a second request for it had another result")

// fallback is a client's own request, for the case that the window of a shared body leaves the client behind.
type fallback struct {
	x    *exchange.Exchange
	sum  maphash.Hash // of what the client has read
	sent bool
}

// newFallback returns nil for a body of known length, which needs no window. It copies the request now, because the route's
// secrets are removed from it before the body is read.
func (f *fetch) newFallback(from *exchange.Exchange) *fallback {
	if f.length >= 0 {
		return nil
	}
	b := &fallback{x: copyRequest(from.Context(), from)}
	if codings := f.codings(); codings != nil { // the client's own list could select another coding
		b.x.Request.Fields.Set("Accept-Encoding", codings)
	}
	return b
}

// resume sends the request, and skips the bytes that the client has. It fails unless they are the same, because the
// client must not get parts of two responses.
func (b *fallback) resume(f *fetch, at int64) error {
	if b.sent {
		return errChanged
	}
	b.sent = true
	if b.x.OnRetry != nil {
		b.x.OnRetry(b.x)
	}
	f.policy.sendCopy(b.x)
	r := &b.x.Response
	same := func(name string) bool { return bytes.Equal(r.Fields.Get(name), f.entry.fields.Get(name)) }
	failed := b.x.Reason != "" || r.Status != f.entry.status || r.Body == nil
	if failed || !same("ETag") || !same("Content-Encoding") || !same("Content-Type") {
		return errChanged
	}
	var sum maphash.Hash
	sum.SetSeed(b.sum.Seed())
	if _, err := io.CopyN(&sum, r.Body, at); err != nil || sum.Sum64() != b.sum.Sum64() {
		return errChanged
	}
	return nil
}
