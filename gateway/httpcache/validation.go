package httpcache

import (
	"bytes"
	"net/http"
	"slices"

	"grapevine/gateway/exchange"
)

// isContradictedBy reports whether a 304 is about another response (RFC 9111 §4.3.4). Tags are compared weakly, because
// servers make a tag weak when they compress. A tag has precedence, because replicas can have different dates.
func (e *entry) isContradictedBy(fields exchange.Fields) bool {
	weak := []byte("W/")
	if tag := fields.Get("ETag"); tag != nil {
		return !bytes.Equal(bytes.TrimPrefix(tag, weak), bytes.TrimPrefix(e.fields.Get("ETag"), weak))
	}
	modified := dateOf(fields, "Last-Modified")
	return !modified.IsZero() && !e.modified.IsZero() && !modified.Equal(e.modified)
}

// isOutdated reports whether the response is a 304 that no client may get.
func (f *fetch) isOutdated() bool {
	return f.status == http.StatusNotModified && f.validates && f.stale.isContradictedBy(f.x.Response.Fields)
}

// discard ends an outdated fetch. Its clients then try again.
func (f *fetch) discard() {
	f.x.Finish(nil) // first, so that it no longer counts for the cluster's limits
	close(f.ended)
	f.policy.cache.mu.Lock()
	defer f.policy.cache.mu.Unlock()
	f.retire()
	f.releaseStale(true)
}

// releaseStale ends the fetch's use of the stale response. If the backend has replaced that, it is removed: it must not
// be served again, even if the new one can't be stored. The caller holds Cache.mu.
func (f *fetch) releaseStale(replaced bool) {
	c := f.policy.cache
	stale := f.stale
	if stale == nil {
		return
	}
	if current, _ := c.entries.GetIfPresent(stale.key); replaced && current == stale {
		c.entries.Invalidate(stale.key)
	}
	if replaced && slices.Contains(stale.vary, acceptEncoding) {
		f.removeOtherCodings(stale.vary)
	}
	stale.removed = stale.removed || replaced
	if f.background {
		stale.refreshing.Store(false)
	}
	stale.users.add(-oneReader)
	f.stale = nil
}

// removeOtherCodings removes the expired responses that the request would have accepted instead of the replaced one. The
// caller holds Cache.mu.
func (f *fetch) removeOtherCodings(vary []string) {
	variant := f.appendVariant([]byte(f.url), vary)
	keys := []string{string(variant)}
	for coding := range bytes.SplitSeq(f.codings(), []byte(",")) {
		keys = append(keys, string(appendCodingKey(variant, bytes.TrimSpace(coding))))
	}
	for _, key := range keys {
		if e, found := f.policy.cache.entries.GetIfPresent(key); found && e != f.entry && !e.isFresh() {
			e.removed = true
			f.policy.cache.entries.Invalidate(key)
		}
	}
}
