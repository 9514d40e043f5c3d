package httpcache

import (
	"context"
	"io"
	"net/http"
	"strconv"
	"time"

	"grapevine/gateway/errcode"
	"grapevine/gateway/errcode/failure"
	"grapevine/gateway/exchange"
	"grapevine/internal/base/notify"
)

// client is a request that waits for a fetch. It is also the body of a response that is still arriving.
type client struct {
	lookup *lookup
	fetch  *fetch // nil once the client has left it
	leads  bool
	at     int64 // in the body
	// source is the exchange whose body the client reads directly: the fetch's exchange if it is not shared, or the exchange of fallback.
	source   *exchange.Exchange
	fallback *fallback
	// stopCancel is set if the client has taken the fetch's own response.
	stopCancel func() bool
}

// await responds with the result of the fetch. It returns false if that is not for this request. stale may be nil.
func (c *client) await(stale *entry) bool {
	l := c.lookup
	f := c.fetch
	x := l.x
	if !c.waitForHead() {
		return true
	}
	if f.outdated {
		c.Finished(x, nil)
		l.refetches = true
		if c.leads && x.OnRetry != nil {
			x.OnRetry(x)
		}
		return false
	}
	e := f.entry
	if !c.leads && (!f.shared || !l.accepts(e)) {
		e = nil
	}
	// A response that has begun can't be replaced if its body breaks off.
	needsWhole := e != nil && (stale.coversErrors() || x.Request.Fields.Has("Range"))
	if needsWhole && !c.wait(f.ended) {
		return true
	}
	ended := notify.IsClosed(f.ended)
	failed := (f.failed() && e == nil) || (ended && f.broken)
	if failed && l.serveInsteadOfError(c.failureStatus(), "stale-if-error") {
		c.Finished(x, nil)
		return true
	}
	switch {
	case e != nil && ended && f.whole:
		c.Finished(x, nil)
		l.respond(e, e.age())
	case e != nil:
		if l.respondHead(e, e.age(), f.length) {
			x.Response.Body = c
			c.fallback = f.newFallback(x)
		} else {
			c.Finished(x, nil)
		}
	case c.leads:
		c.takeResponse()
	default:
		c.Finished(x, nil)
		l.alone = f.failed() || (f.shared && !f.entry.isFresh())
		return false
	}
	c.report(f, stale != nil || l.refetches)
	return true
}

// accepts reports whether a response to another request is fresh, and of this request's variant.
func (l *lookup) accepts(e *entry) bool {
	if !e.isFresh() || !l.mayReceive(e) {
		return false
	}
	variant := l.appendVariant(l.key[:l.url], e.vary)
	return e.key == string(l.appendCoding(variant, e))
}

// KeepsFetchOpen reports whether a hook keeps a request to the backend open.
func KeepsFetchOpen(h exchange.Hook) bool {
	_, is := h.(*client)
	return is
}

// waitForHead returns false if the exchange ends first, or may not wait.
func (c *client) waitForHead() bool {
	f := c.fetch
	x := c.lookup.x
	arrived := f.stage.follow(x, c.lookup.cluster.OwnerOf(x), f.head)
	if !c.leads {
		if !arrived {
			c.abandon()
		}
		return arrived
	}
	f.leaderMu.Lock()
	f.leader = nil
	f.leaderMu.Unlock()
	if !arrived {
		c.abandon()
		if f.ctx.Err() == nil { // it goes on for other clients
			return false
		}
		<-f.head // the fetch ends at once, and may have reached the backend just before
	}
	x.SetForwarding(f.Forwarding)
	if x.Recording != nil {
		x.Recording.Spans = append(x.Recording.Spans, f.spans...)
	}
	return arrived
}

// wait returns false if the exchange ends first.
func (c *client) wait(done <-chan struct{}) bool {
	closed := closesFirst(done, c.lookup.x)
	if !closed {
		c.abandon()
	}
	return closed
}

// closesFirst reports whether done is closed before the exchange ends.
func closesFirst(done <-chan struct{}, x *exchange.Exchange) bool {
	select {
	case <-done:
		return true
	case <-x.Context().Done():
		return false
	}
}

// abandon leaves the fetch because the exchange has ended, or may not wait.
func (c *client) abandon() {
	x := c.lookup.x
	switch {
	case x.Context().Err() == nil:
		failure.Unavailable(x, errcode.QueueFull, "Too many requests wait at the gateway.")
	case !x.Aborted():
		x.Reason = errcode.ClientGone.Name
	}
	x.SetCacheResult(exchange.CacheMiss)
	c.Finished(x, x.Context().Err())
}

// takeResponse gives the leader a response that is not stored.
func (c *client) takeResponse() {
	x := c.lookup.x
	from := c.fetch.x
	r := &x.Response
	c.source = from
	c.stopCancel = context.AfterFunc(x.Context(), c.fetch.cancel)
	x.Reason = from.Reason
	x.Detail = from.Detail
	x.Cause = from.Cause
	*r = from.Response
	r.Fields = cloneFields(r.Fields)
	r.Trailers = cloneFields(r.Trailers)
	// The backend didn't get the client's conditions. Date replaces Last-Modified only for a stored response.
	hasValidator := x.Request.Fields.Has("If-None-Match") || r.Fields.Has("Last-Modified")
	if r.Status == http.StatusOK && hasValidator && isKnown(x.Request.Fields, r.Fields) {
		r.Status, r.Body = http.StatusNotModified, nil
	}
	if r.Body != nil {
		r.Body = c
	}
}

// failureStatus returns the parameters of Cache-Status for a stored response that replaces the fetch's.
func (c *client) failureStatus() string {
	f := c.fetch
	status := "fwd=stale"
	if f.Attempts == 0 { // a limit or the circuit breaker has refused it
		return "hit"
	}
	if f.answered {
		status += "; fwd-status=" + strconv.Itoa(f.status)
	}
	if !c.leads {
		status += "; collapsed"
	}
	return status
}

func (c *client) report(f *fetch, hadStale bool) {
	x := c.lookup.x
	result := exchange.CacheMiss
	status := "fwd=miss"
	if hadStale {
		status = "fwd=stale; fwd-status=" + strconv.Itoa(f.status)
	}
	if f.status == http.StatusNotModified {
		result = exchange.CacheRevalidated
	}
	if !c.leads {
		setStatus(x, exchange.CacheCollapsed, status+"; collapsed")
		return
	}
	x.Response.Fields = append(x.Response.Fields, f.personal...)
	if f.shared {
		status += "; stored"
	}
	setStatus(x, result, status)
}

func (c *client) Read(p []byte) (int, error) { return c.ReadWithin(p, 0) }

// ReadWithin is for the comments in event streams, see http1.Stream.
func (c *client) ReadWithin(p []byte, d time.Duration) (n int, err error) {
	x := c.lookup.x
	exchange.WillBlock(x.Context())
	if c.source == nil {
		if n, err = c.readShared(p); err != errBehind {
			return n, err
		}
		if err = c.fallback.resume(c.fetch, c.at); err != nil {
			return 0, err
		}
		c.source = c.fallback.x
	}
	from := &c.source.Response
	timed, ok := from.Body.(interface {
		ReadWithin([]byte, time.Duration) (int, error)
	})
	if ok && d > 0 {
		n, err = timed.ReadWithin(p, d)
	} else {
		n, err = from.Body.Read(p)
	}
	if err == io.EOF {
		x.Response.Trailers = cloneFields(from.Trailers)
	}
	return n, err
}

func (c *client) readShared(p []byte) (int, error) {
	s := &c.fetch.body
	x := c.lookup.x
	n, err := s.read(x.Context(), p, &c.at)
	if c.fallback != nil {
		c.fallback.sum.Write(p[:n])
	}
	if err == io.EOF && s.trailers != nil {
		x.Response.Trailers = cloneFields(s.trailers)
	}
	return n, err
}

// Close does nothing, because Finished knows how the exchange has ended.
func (c *client) Close() error { return nil }

// Finished leaves the fetch. It implements exchange.Hook, and may be called earlier too.
func (c *client) Finished(x *exchange.Exchange, err error) {
	f := c.fetch
	if f == nil {
		return
	}
	c.fetch = nil // which may have a large body
	wasLast := f.body.leave(&c.at)
	if wasLast && !f.background && !notify.IsClosed(f.head) {
		c.lookup.policy.cache.mu.Lock()
		f.retire()
		c.lookup.policy.cache.mu.Unlock()
		f.cancel()
	}
	if c.stopCancel != nil {
		c.stopCancel()
	}
	if c.source != nil {
		c.source.BodyErr, c.source.BytesOut = x.BodyErr, x.BytesOut
	}
	if c.fallback != nil {
		c.fallback.x.Finish(err)
	}
	if c.leads {
		f.released <- err
	}
}
