package httpcache

import (
	"bytes"
	"net/http"
	"sync"
	"unsafe"

	"grapevine/gateway/exchange"
	"grapevine/gateway/upstream"
)

// lookup is the state of one request. It is also the body of a stored response.
type lookup struct {
	request
	x       *exchange.Exchange
	cluster *upstream.Cluster
	// key[:url] identifies the URL. find appends the variant, if responses for the URL vary.
	key []byte
	url int
	// alone is set once the request has waited in vain for another one.
	alone bool
	// refetches is set once a validation for the request had no usable result.
	refetches bool

	unowned exchange.Fields // memory for request.forwarded
	fields  exchange.Fields // memory for the fields of the response
	rest    []byte          // of its body
	users   *users          // of that body
}

var lookups = sync.Pool{New: func() any { return new(lookup) }}

// Finished implements exchange.Hook.
func (l *lookup) Finished(*exchange.Exchange, error) {
	l.users.add(-oneReader)
	clear(l.fields)
	clear(l.unowned)
	*l = lookup{key: l.key[:0], fields: l.fields[:0], unowned: l.unowned[:0]}
	if cap(l.key) <= 2*maxKey {
		lookups.Put(l)
	}
}

func (l *lookup) get(key []byte) *entry {
	e, _ := l.policy.cache.entries.GetIfPresent(unsafe.String(unsafe.SliceData(key), len(key)))
	return e
}

// find returns the stored response for the request, fresh or not, or nil.
func (l *lookup) find() *entry {
	l.key = l.key[:l.url]
	e := l.get(l.key)
	if e != nil && e.status == 0 {
		l.key = l.appendVariant(l.key, e.vary)
		return l.findVariant(e.vary)
	}
	if e == nil || !l.mayReceive(e) {
		return nil
	}
	return e
}

// slot returns the key of fetches and notes, after find. Each audience has its own, so that the private responses of
// users don't keep the public one from being fetched once for all.
func (l *lookup) slot() []byte { return append(l.key, '0'+byte(l.who)) }

// maxJoins limits how often a request waits for another: once to learn the URL's Vary, and once for its own variant.
const maxJoins = 2

// serve returns false if the request has to try again.
func (l *lookup) serve(attempt int) bool {
	x := l.x
	e := l.find()
	if e != nil {
		l.policy.scope.misses.end()
		switch age := e.age(); {
		case age < e.lifetime:
			l.respond(e, age)
			setStored(x, exchange.CacheHit, "hit", e.lifetime-age, "")
			return true
		case age < e.lifetime+e.whileRevalidate:
			l.refresh(e)
			l.respond(e, age)
			setStored(x, exchange.CacheStale, "hit", e.lifetime-age, "stale-while-revalidate")
			return true
		}
	}
	note := l.get(l.slot())
	if note != nil && !note.isFresh() {
		note = nil
	}
	partial := x.Request.Method == http.MethodHead || x.Request.Fields.Has("Range")
	switch {
	case parseControl(x.Request.Fields).noStore:
		l.policy.Send(x)
		setStatus(x, exchange.CacheBypass, "fwd=request")
	case note != nil && !e.coversErrors(), partial && e == nil:
		l.pass(note)
	default:
		// A response without a lifetime is valid only for the request that has fetched it.
		l.alone = l.alone || attempt >= maxJoins || note != nil || (e != nil && e.lifetime <= e.initial)
		c := l.join(e)
		return c != nil && c.await(e)
	}
	return true
}

// pass forwards the request as it is, and doesn't store the response. If that could have been stored, it removes the
// note, or fetches the whole of a range.
func (l *lookup) pass(note *entry) {
	x := l.x
	p := l.policy
	r := &x.Response
	p.Send(x)
	status, size := r.Status, r.ContentLength
	if status == http.StatusPartialContent && note == nil {
		_, total, _ := bytes.Cut(r.Fields.Get("Content-Range"), []byte("/"))
		if n, ok := number(total); ok {
			status, size = http.StatusOK, n
		}
	}
	mayFit := x.Reason == "" && x.Request.Method == http.MethodGet && size <= p.maxBody
	if mayFit && (note == nil || note.note != tooLarge || size >= 0) {
		_, why := p.newEntry(status, r.Fields, 0, l.who, l.cluster.AffinityCookie())
		switch {
		case why != "" || len(r.Trailers) > 0:
		case note != nil:
			p.cache.remove(note)
		default:
			l.refresh(nil)
		}
	}
	setStatus(x, exchange.CacheMiss, "fwd=miss")
}

// serveInsteadOfError returns false if no stored response may replace an error.
func (l *lookup) serveInsteadOfError(status, detail string) bool {
	e := l.find() // again, because it may have been purged
	if !e.coversErrors() {
		return false
	}
	age := e.age()
	result := exchange.CacheStale
	if age < e.lifetime {
		result = exchange.CacheHit
	}
	l.respond(e, age)
	setStored(l.x, result, status, e.lifetime-age, detail)
	return true
}
