package httpcache

import (
	"bytes"
	"context"
	"errors"
	"net/http"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"time"

	"grapevine/gateway/errcode/failure"
	"grapevine/gateway/exchange"
	"grapevine/gateway/httpcache/purge"
	"grapevine/gateway/overload/inflight"
	"grapevine/gateway/overload/pressure"
	"grapevine/gateway/trace"
	"grapevine/internal/base/panics"
)

const (
	// maxRefreshes limits the fetches that no client waits for, and that no limit of a route counts.
	maxRefreshes = 256
	tooLarge     = "its body is larger than cache.maxResponseBytes, or than an eighth of the node's cache"
	// A note is an entry that says why a URL's response was not stored (also known as hit-for-miss). While it exists, requests
	// for the URL don't wait for each other. A storable response replaces it. The cache doesn't notice when a body of unknown
	// length has become small enough, so the note for a large body expires sooner.
	noteLifetime     = purge.MaxAge
	tooLargeLifetime = 10 * time.Minute
)

// fetch is a request to the backend whose response may be stored. It has its own exchange and goroutine, so that it
// outlasts the client that has started it. That client is the leader. Others that want the same response join the fetch.
type fetch struct {
	request    // of the leader
	x          *exchange.Exchange
	ctx        context.Context // of x
	cancel     context.CancelFunc
	url        string // the key without a variant
	affinity   string
	validates  bool // the request has the validators of stale
	background bool // it has no leader
	stage      waitStage

	// Cache.mu guards these.
	resource
	stale      *entry   // the response that it replaces, or nil; only the fetch's goroutine changes it
	slot       string   // its key in Cache.joinable
	tagged     bool     // the response has arrived, so its tags are known
	purgedTags []string // the tags that were purged before that

	// head is closed when the response's head has arrived, and the fields of this group are set. If entry is nil, only the
	// leader gets the response, and reads it from x.
	head     chan struct{}
	entry    *entry
	shared   bool            // all clients may get the entry
	personal exchange.Fields // for the leader, see entry.detach
	// outdated means that there is no usable response: the backend has sent a 304 that doesn't match stale.
	outdated bool
	result

	// ended is closed when the entry has its body, or won't get it.
	ended         chan struct{}
	whole, broken bool
	body          stream
	reserved      int64 // bytes for the body, which count in Cache.filling while it arrives

	// released receives the result of the leader's exchange, when it no longer needs x.
	released chan error

	leaderMu sync.Mutex         // guards leader, and is held while the fetch uses it
	leader   *exchange.Exchange // nil unless the leader waits for the head
}

// result is what the leader takes over from the attempts.
type result struct {
	exchange.Forwarding
	status   int
	answered bool // the status is the backend's
	length   int64
	spans    []trace.Span
}

// join makes the request a client of the running fetch for its response, or the leader of a new one. stale is what find
// has returned. If another response has been stored since then, join returns nil.
func (l *lookup) join(stale *entry) *client {
	c := l.policy.cache
	exchange.WillBlock(l.x.Context())
	c.mu.Lock()
	defer c.mu.Unlock()
	var f *fetch
	if !l.alone {
		if l.find() != stale {
			return nil
		}
		f = c.joinable[string(l.slot())]
	}
	leads := f == nil
	if leads {
		f = l.newFetch(stale)
		f.leader = l.x
		if l.x.OnReached != nil {
			f.x.OnReached = f.relayReached
		}
		if l.x.Recording != nil {
			f.x.Recording = &trace.Recording{Spans: slices.Clone(l.x.Recording.Spans[:1])}
		}
	}
	own := &client{lookup: l, fetch: f, leads: leads}
	f.body.join(&own.at)
	l.x.OnFinish(own)
	if leads {
		f.start(!l.alone)
	}
	return own
}

// refresh fetches the response in the background, unless that has begun. stale may be nil.
func (l *lookup) refresh(stale *entry) {
	c := l.policy.cache
	if stale != nil && stale.refreshing.Load() { // so that the hits until then take no lock
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if l.find() != stale || c.joinable[string(l.slot())] != nil || c.refreshing == maxRefreshes {
		return
	}
	f := l.newFetch(stale)
	f.background = true
	c.refreshing++
	if stale != nil {
		stale.refreshing.Store(true)
	}
	if stale == nil && f.x.OnRetry != nil { // the request has been sent before
		f.x.OnRetry(f.x)
	}
	f.start(true)
}

// newFetch copies the request, as one for the whole response or for the validation of stale.
func (l *lookup) newFetch(stale *entry) *fetch {
	from := l.x
	f := &fetch{
		request:  l.detached(),
		url:      string(l.key[:l.url]),
		slot:     string(l.slot()),
		affinity: l.cluster.AffinityCookie(),
		stale:    stale,
		head:     make(chan struct{}),
		ended:    make(chan struct{}),
		released: make(chan error, 1),
	}
	f.scope = l.policy.scope
	f.at, _ = f.locate(from.OriginalHost, from.OriginalTarget) // the request has been routed by them
	f.at.Path = unescapedPath(f.at)
	f.aliases = forwardedHosts(from.Request.Fields, f.at.Host)
	f.ctx, f.cancel = context.WithCancel(l.policy.cache.ctx)
	f.x = copyRequest(f.ctx, from)
	f.x.Interim = f.relayInterim
	f.x.WaitLimit = &f.stage
	if stale != nil {
		stale.users.add(oneReader)
	}
	fields := &f.x.Request.Fields
	f.validates = stale != nil && !l.refetches
	if f.validates && stale.fields.Has("ETag") {
		fields.Add("If-None-Match", stale.fields.Get("ETag"))
	}
	if f.validates && !stale.modified.IsZero() {
		fields.Add("If-Modified-Since", stale.fields.Get("Last-Modified"))
	}
	return f
}

// copyRequest returns a new exchange with a request for the whole response.
func copyRequest(ctx context.Context, from *exchange.Exchange) *exchange.Exchange {
	x := new(exchange.Exchange)
	x.Reset(ctx)
	x.Started = time.Now()
	x.CorrelationID = strings.Clone(from.CorrelationID)
	x.TraceID = from.TraceID
	x.Route = from.Route
	x.Cluster = from.Cluster
	x.Principal = strings.Clone(from.Principal)
	x.Tenant = strings.Clone(from.Tenant)
	x.Identity = from.Identity
	x.OnRetry = from.OnRetry
	x.Realm = from.Realm
	x.Table = from.Table
	x.OwnCluster = from.OwnCluster
	inflight.Of(from).Attach(x)
	pressure.Of(from).Attach(x)
	r := &from.Request
	x.Request = exchange.Request{
		Method: http.MethodGet, Target: bytes.Clone(r.Target), Authority: bytes.Clone(r.Authority), Protocol: r.Protocol, Scheme: r.Scheme,
		Fields: cloneFields(r.Fields), Withheld: cloneFields(r.Withheld), Peer: r.Peer, Client: r.Client, Listener: r.Listener,
	}
	for _, name := range [...]string{"If-None-Match", "If-Modified-Since", "Range", "If-Range"} {
		x.Request.Fields.DelFunc(func(each []byte) bool { return exchange.SameField(each, name) })
	}
	return x
}

func (f *fetch) relayInterim(status int, fields exchange.Fields) {
	f.leaderMu.Lock()
	defer f.leaderMu.Unlock()
	if f.leader != nil && f.leader.Interim != nil {
		f.leader.Interim(status, fields)
	}
}

// relayReached tells the leader, the request that has started the fetch, that the backend was reached. Its quotas then count it at
// the same moment as they would count a forwarded request.
func (f *fetch) relayReached(*exchange.Exchange) {
	f.leaderMu.Lock()
	defer f.leaderMu.Unlock()
	if f.leader != nil {
		f.leader.MarkReached()
	}
}

// start starts the goroutine. The caller holds Cache.mu.
func (f *fetch) start(joinable bool) {
	c := f.policy.cache
	c.fetches[f] = struct{}{}
	if joinable {
		c.joinable[f.slot] = f
	}
	if c.closed { // its context is done, so it ends at once
		go f.run()
	} else {
		c.workers.Go(f.run)
	}
}

// retire unregisters the fetch, so that no further client joins it. It reports whether the response may still be stored:
// the fetch was not retired before, and the entry that it replaces was not removed. The caller holds Cache.mu.
func (f *fetch) retire() (active bool) {
	c := f.policy.cache
	_, active = c.fetches[f]
	delete(c.fetches, f)
	if c.joinable[f.slot] == f {
		delete(c.joinable, f.slot)
	}
	return active && (f.stale == nil || !f.stale.removed)
}

func (f *fetch) run() {
	defer f.cancel()
	f.send()
	f.outdated = f.isOutdated()
	if f.outdated {
		f.discard()
	} else {
		f.decide()
	}
	close(f.head)
	var err error
	switch {
	case f.outdated: // there is no body
	case f.shared && !f.whole:
		err = f.fill()
	case f.entry == nil && !f.background: // the leader reads the body from x
		err = <-f.released
	}
	f.x.Finish(err)
	if f.background {
		c := f.policy.cache
		c.mu.Lock()
		c.refreshing--
		c.mu.Unlock()
	}
}

var errPanicked = errors.New(`a panic: the log line "request panicked" has the stack`)

// sendCopy sends a request of copyRequest, outside of the handler that recovers the panics of a client's exchange.
func (p *Policy) sendCopy(x *exchange.Exchange) {
	defer func() {
		if cause := recover(); cause != nil {
			panics.Recovered(cause)
			p.cache.logger.Error("request panicked", "route", x.Route, x.LogIDs(), "err", cause, "stack", string(debug.Stack()))
			failure.Internal(x)
			x.Cause = errPanicked
		}
	}()
	p.Send(x)
}

func (f *fetch) send() {
	x := f.x
	f.policy.sendCopy(x)
	if !pressure.AdmitResponse(x) { // fail now, because its client would notice the lack of memory much later
		failure.NoMemory(x)
	}
	f.result = result{Forwarding: x.Forwarding(), status: x.Response.Status, length: x.Response.ContentLength}
	f.answered = f.status != 0 && x.Reason == ""
	if x.Recording != nil {
		f.spans = slices.Clone(x.Recording.Spans[1:])
		last := len(f.spans) - 1
		if last >= 0 && f.spans[last].End.IsZero() {
			f.spans[last].End = time.Now()
		}
	}
}

func (f *fetch) failed() bool { return f.status == 0 || isFailure(f.status) }

// decide determines from the response's head whether it is stored, and which clients get it.
func (f *fetch) decide() {
	p := f.policy
	c := p.cache
	r := &f.x.Response
	status, fields := r.Status, r.Fields
	validated := status == http.StatusNotModified && f.validates
	if validated {
		status = f.stale.status
		fields = f.stale.updated(fields, f.Destination)
		f.length = int64(len(f.stale.body))
	} else if r.Body == nil || status == http.StatusNoContent {
		f.length = 0
	}
	// why is the reason not to store the response, or "". lifetime is the lifetime of the note which records the reason.
	e, why := p.newEntry(status, fields, f.Upstream, f.who, f.affinity)
	lifetime := noteLifetime
	switch {
	case f.x.Reason != "" || status == 0:
		why, lifetime = "the request failed with "+f.x.FailureReason(context.Canceled), 0
	case !validated && isFailure(status) && (why != "" || f.stale.coversErrors()):
		why, lifetime = "the backend failed", 0
	case why != "": // newEntry's reason comes before the following ones
	case len(r.Trailers) > 0:
		why = "it has trailers"
	case f.length > p.maxBody:
		why, lifetime = tooLarge, tooLargeLifetime
	case !validated && !f.reserve():
		why, lifetime = "too many other responses were being fetched", 0
	}
	if why == "" || validated {
		f.entry = e
		f.varyImplicitly(e)
		f.personal = e.detach()
		e.phrase = bytes.Clone(r.Phrase())
		e.from = f.Destination
		variant := f.appendVariant([]byte(f.url), e.vary)
		e.key = string(f.appendCoding(variant, e))
		e.scope = f.scope
		e.at = f.at
		e.aliases = f.aliases
	}
	if validated {
		e.phrase = f.stale.phrase
		e.from = f.stale.from
		e.body = f.stale.body
		e.users = f.stale.users
		f.whole = true
	}
	if why != "" || validated { // no body will be stored
		defer close(f.ended)
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	f.store(e, why, lifetime, validated)
	if !f.shared || validated { // otherwise the stale response is needed if the body breaks off
		renewed := f.shared && e.key == f.stale.key
		f.releaseStale(!renewed && f.answered && !f.failed())
	}
}

// store records the result of decide, unless the response was purged meanwhile. If why is set, it stores a note for lifetime.
// A validated entry is stored at once. Otherwise the fetch is registered again, so that clients can join while the body
// arrives. The caller holds Cache.mu.
func (f *fetch) store(e *entry, why string, lifetime time.Duration, validated bool) {
	c := f.policy.cache
	joinable := c.joinable[f.slot] == f
	f.tags = e.tags
	f.tagged = true
	active := f.retire()
	isOwnTag := func(tag string) bool { return slices.Contains(e.tags, tag) }
	if !active || slices.ContainsFunc(f.purgedTags, isOwnTag) {
		if why == "" && !validated {
			c.filling.Add(-f.reserved)
			f.entry = nil
		}
		return
	}
	if why != "" {
		f.note(why, lifetime)
		return
	}
	f.shared = true
	f.countMiss(e)
	c.entries.Invalidate(f.slot)
	if len(e.vary) > 0 { // the entry at the plain URL tells lookups which fields select a variant
		c.put(&entry{key: f.url, resource: f.withoutTags(), vary: e.vary})
	}
	if validated {
		c.put(e)
		return
	}
	c.fetches[f] = struct{}{}
	variant := f.appendVariant([]byte(f.url), e.vary)
	f.slot = string(append(variant, '0'+byte(f.who)))
	if joinable && c.joinable[f.slot] == nil {
		c.joinable[f.slot] = f
	}
}

// note stores why the response was not stored. The caller holds Cache.mu.
func (f *fetch) note(why string, lifetime time.Duration) {
	f.policy.cache.put(&entry{key: f.slot, resource: f.withoutTags(), note: why, received: time.Now(), lifetime: lifetime})
}
