package gateway

import (
	"bytes"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"

	"grapevine/gateway/exchange"
)

// A floating address can move only while it has no connections, and a long poll always has one. So a drain can redirect the GETs
// that wait for a response to their own URLs. Their clients then connect again, and reach the address's next host.

// LongPolls has the GETs without a body that have arrived since WatchLongPolls, and have no response yet.
type LongPolls struct {
	mu      sync.Mutex // guards waiting; while it is held, none of these exchanges finishes
	waiting map[*longPoll]struct{}
}

// longPoll is an element of LongPolls.
type longPoll struct {
	client   exchange.Request // only Peer and Protocol are set
	canceler exchange.Canceler
	chosen   atomic.Bool // Redirect has ended it
}

var longPollOf exchange.Slot[*longPoll]

// WatchLongPolls collects the long polls that arrive until stop is called. It may have one caller at a time.
func (g *Gateway) WatchLongPolls() (polls *LongPolls, stop func()) {
	polls = &LongPolls{waiting: map[*longPoll]struct{}{}}
	g.longPolls.Store(polls)
	return polls, func() { g.longPolls.Store(nil) }
}

// Redirect answers long polls with 307, and returns their number. matches gets the Peer and the Protocol of each request.
func (l *LongPolls) Redirect(matches func(*exchange.Request) bool) (n int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for p := range l.waiting {
		if matches(&p.client) {
			p.chosen.Store(true)
			p.canceler.Cut()
			n++
		}
	}
	return n
}

// serve passes a request to next. If it may be a long poll, Redirect can end it meanwhile.
func (l *LongPolls) serve(x *exchange.Exchange, next exchange.Handler) {
	r := &x.Request
	if r.Method != http.MethodGet || r.Body != nil || r.Upgrade != "" || x.Canceler == nil {
		next.Serve(x)
		return
	}
	location := ownLocation(r.Target) // the route may change the target
	p := &longPoll{client: exchange.Request{Peer: r.Peer, Protocol: r.Protocol}, canceler: x.Canceler}
	longPollOf.Set(x, p)
	l.whileWaiting(p, func() { next.Serve(x) })
	if !isRedirectedPoll(x) {
		return
	}
	if x.Response.Status != http.StatusTemporaryRedirect { // it was ended before or after it was forwarded
		redirectPoll(x)
	}
	// These are set last, so that no rule of the route changes them.
	x.Response.Fields.Set("Location", location)
	x.Response.Fields.Set("Cache-Control", []byte("no-store"))
}

// whileWaiting keeps p in the set during a call of serve.
func (l *LongPolls) whileWaiting(p *longPoll, serve func()) {
	l.mu.Lock()
	l.waiting[p] = struct{}{}
	l.mu.Unlock()
	defer func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		delete(l.waiting, p)
	}()
	serve()
}

// ownLocation returns a reference to a request's own URL. Clients would read a host in a target such as //example.com.
func ownLocation(target []byte) []byte {
	if bytes.HasPrefix(target, []byte("//")) || bytes.HasPrefix(target, []byte(`/\`)) {
		return append([]byte("/."), target...)
	}
	return slices.Clone(target)
}

// isRedirectedPoll reports whether LongPolls.Redirect has ended an exchange.
func isRedirectedPoll(x *exchange.Exchange) bool {
	p := longPollOf.Get(x)
	return p != nil && p.chosen.Load() && x.Aborted()
}

// redirectPoll begins the response to a redirected long poll. The route's steps then add to it, such as the headers for CORS.
func redirectPoll(x *exchange.Exchange) {
	x.Reason, x.Cause = "", nil
	x.Respond(http.StatusTemporaryRedirect, "text/plain", nil)
}
