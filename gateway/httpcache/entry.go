package httpcache

import (
	"bytes"
	"cmp"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"time"
	"unsafe"

	"grapevine/gateway/auth/dpop"
	"grapevine/gateway/auth/identity"
	"grapevine/gateway/exchange"
	"grapevine/gateway/httpcache/purge"
	"grapevine/gateway/steps/action"
)

const (
	maxTags = 256
	maxVary = 16
	// maxHeuristic limits the lifetime that follows from Last-Modified (RFC 9111 §4.2.2).
	maxHeuristic = 24 * time.Hour
)

// audience says what a request reveals about its user. A response is stored for, and served to, only requests up to its
// own audience.
type audience byte

const (
	anonymous  audience = iota // any response that HTTP allows
	withCookie                 // the backend must give it a lifetime
	identified                 // the backend must mark it as shareable
	oneCaller                  // the key has the credential, so private responses are allowed too
)

// entry is a stored response. It is immutable once it is stored. There are two other kinds, without a status: the Vary
// of a URL, whose responses have longer keys; and a note on why a response was not stored.
type entry struct {
	key string
	resource
	vary []string
	note string

	status   int
	phrase   []byte
	from     string // the destination
	fields   exchange.Fields
	body     []byte
	users    *users
	modified time.Time
	audience audience
	// shareable is set by public or s-maxage.
	shareable bool
	// guessed is set if it may be served without asking the backend, which has neither given it a lifetime nor made it shareable.
	guessed bool

	received time.Time
	// The response had the age initial when it was received. The other two count from the end of its lifetime.
	initial, lifetime, whileRevalidate, ifError time.Duration

	refreshing atomic.Bool // a fetch in the background replaces it
	removed    bool        // guarded by Cache.mu
	links      []link      // guarded by index.mu
}

func (e *entry) age() time.Duration { return e.initial + time.Since(e.received) }

func (e *entry) isFresh() bool { return e.age() < e.lifetime }

// coversErrors reports whether the response may replace an error now. e may be nil.
func (e *entry) coversErrors() bool { return e != nil && e.age() < e.lifetime+e.ifError }

func (e *entry) isUseless() bool {
	expired := e.status != 0 && e.age() >= e.lifetime+max(e.whileRevalidate, e.ifError)
	return expired && !e.fields.Has("ETag") && e.modified.IsZero()
}

// weight returns the bytes that the entry keeps in memory.
func (e *entry) weight() uint32 {
	const bookkeeping = 240 // in otter and in the index
	n := bookkeeping + int(unsafe.Sizeof(*e)+2*unsafe.Sizeof(link{})) + len(e.key) + len(e.at.Host) + len(e.at.Path) + len(e.at.Query) + len(e.note) + len(e.phrase) + cap(e.body)
	for _, f := range e.fields {
		n += int(unsafe.Sizeof(f)) + len(f.Name) + len(f.Value)
	}
	for _, name := range slices.Concat(e.tags, e.vary, e.aliases) {
		n += bookkeeping/2 + len(name)
	}
	return uint32(n)
}

// newEntry returns the entry for the head of a response that took delay, without its key and body. It shares the memory
// of fields. If the response must not be stored for the audience, why is the reason.
func (p *Policy) newEntry(status int, fields exchange.Fields, delay time.Duration, who audience, affinity string) (e *entry, why string) {
	e = &entry{status: status, fields: fields, received: time.Now(), modified: dateOf(fields, "Last-Modified")}
	c := p.controlOf(fields)
	e.shareable = c.public || c.sharedMaxAge != absent
	p.setTimes(e, c, delay, who)
	e.vary = words(fields, "Vary")
	e.tags = words(fields, "Cache-Tag", "Surrogate-Key")
	for i, name := range e.vary {
		e.vary[i] = strings.ToLower(name)
	}
	if fields.Has("Content-Encoding") { // some backends compress without Vary, such as nginx without gzip_vary
		e.vary = append(e.vary, acceptEncoding)
	}
	slices.Sort(e.vary)
	e.vary = slices.Compact(e.vary)
	switch {
	case c.noStore:
		why = "it has " + c.field + ": no-store"
	case c.private && who != oneCaller:
		why = "it has " + c.field + ": private"
		if p.spec.PerCaller {
			why += ", and perCaller needs a credential that the gateway knows"
		}
	case !isStorable(status, c) || (!isHeuristic(status) && !c.public && !c.hasLifetime()):
		why = fmt.Sprintf("it has the status %d", status)
	case p.spec.Lifetime != nil && *p.spec.Lifetime == 0 && !c.hasLifetime():
		why = "it has no lifetime of its own, and cache.lifetime is 0s"
	case slices.Contains(e.vary, "*") || len(e.vary) > maxVary:
		why = fmt.Sprintf("its Vary has * or more than %d names", maxVary)
	case len(e.tags) > maxTags:
		why = fmt.Sprintf("it has more than %d tags", maxTags)
	case p.FileHeader != "" && fields.Has(p.FileHeader):
		why = "it names a file to send"
	case action.IsEventStream(fields):
		why = "it is an event stream"
	case e.audience < who && who == identified && p.ownCredential:
		why = "the request has an identity, or a cookie beside the route's own credential, and the response has neither public nor s-maxage in Cache-Control"
	case e.audience < who && who == identified:
		why = "the request has an identity, and the response has neither public nor s-maxage in Cache-Control"
	case e.audience < who && who == withCookie:
		why = "the request has a cookie that is not in the key, and the response has no lifetime of its own"
	case setsCookie(fields, affinity) && (e.audience == anonymous || e.lifetime == 0):
		why = "it sets a cookie, and has no lifetime of its own"
	case e.isUseless():
		why = "it has no lifetime left, and neither ETag nor Last-Modified"
	}
	if who == oneCaller {
		e.audience = oneCaller
	}
	return e, why
}

// setTimes sets the age, the lifetimes and the audience (RFC 9111 §4.2).
func (p *Policy) setTimes(e *entry, c control, delay time.Duration, who audience) {
	date := cmp.Or(dateOf(e.fields, "Date"), e.received)
	age, _, _ := bytes.Cut(e.fields.Get("Age"), []byte(","))
	stated := seconds(bytes.TrimSpace(age))
	// Date has whole seconds, which would otherwise take up to a second from each lifetime.
	e.initial = max(min(e.received.Sub(date), purge.MaxAge)-time.Second, stated+delay)
	own := c.hasLifetime()
	switch {
	case c.noCache:
	case c.sharedMaxAge != absent:
		e.lifetime = c.sharedMaxAge
	case c.maxAge != absent:
		e.lifetime = c.maxAge
	case own:
		e.lifetime = max(0, dateOf(e.fields, "Expires").Sub(date)) // an invalid date is in the past
	case who == withCookie || who == identified:
	case p.spec.Lifetime != nil:
		e.lifetime = time.Duration(*p.spec.Lifetime)
		e.initial = stated // a slow backend, or its wrong clock, would use up a short lifetime
	case !e.modified.IsZero():
		e.lifetime = min(max(0, date.Sub(e.modified)/10), maxHeuristic)
	}
	switch {
	case !own && e.lifetime > 0:
	case e.shareable:
		e.audience = identified
	case e.lifetime > 0:
		e.audience = withCookie
	}
	if c.sharedMaxAge == absent { // it forbids stale responses that the backend doesn't allow itself (RFC 9111 §5.2.2.10)
		e.whileRevalidate = time.Duration(p.spec.StaleWhileRevalidate)
		e.ifError = time.Duration(p.spec.StaleIfError)
	}
	if c.whileRevalidate != absent {
		e.whileRevalidate = c.whileRevalidate
	}
	if c.ifError != absent {
		e.ifError = c.ifError
	}
	if c.noCache || c.mustRevalidate {
		e.whileRevalidate, e.ifError = 0, 0
	}
	e.guessed = !own && !e.shareable && max(e.lifetime, e.whileRevalidate, e.ifError) > 0
	e.lifetime = min(e.lifetime, purge.MaxAge)
	e.whileRevalidate = min(e.whileRevalidate, purge.MaxAge-e.lifetime)
	e.ifError = min(e.ifError, purge.MaxAge-e.lifetime)
}

// isStorable excludes the statuses that are about one request or client, whatever their lifetime is.
func isStorable(status int, c control) bool {
	switch status {
	case 206, 304, 401, 407, 408, 412, 413, 416, 417, 421, 428, 429, 431, 511:
		return false
	}
	return status >= 200 && (!c.mustUnderstand || http.StatusText(status) != "")
}

// isHeuristic reports whether a status may be stored without a lifetime from the backend (RFC 9110 §15.1).
func isHeuristic(status int) bool {
	return slices.Contains([]int{200, 203, 204, 300, 301, 308, 404, 405, 410, 414, 501}, status)
}

// isFailure reports whether a stale response may replace one with this status (RFC 5861 §4).
func isFailure(status int) bool { return status == 500 || (status >= 502 && status <= 504) }

func isSetCookie(name []byte) bool {
	return exchange.EqualName(name, "Set-Cookie") || exchange.EqualName(name, "Set-Cookie2")
}

// setsCookie ignores the gateway's own cookie for session affinity.
func setsCookie(fields exchange.Fields, affinity string) bool {
	return slices.ContainsFunc(fields, func(f exchange.Field) bool {
		return isSetCookie(f.Name) && (affinity == "" || !bytes.HasPrefix(f.Value, []byte(affinity+"=")))
	})
}

// words returns the elements of lists with commas or spaces.
func words(fields exchange.Fields, names ...string) (all []string) {
	for _, name := range names {
		for line := range fields.Values(name) {
			all = append(all, strings.FieldsFunc(string(line), func(r rune) bool { return r == ',' || r == ' ' || r == '\t' })...)
		}
	}
	return all
}

// rateLimits are the fields of all drafts of RateLimit, and the customary ones before them.
var rateLimits = identity.NewNames("RateLimit", "RateLimit-*", "X-RateLimit-*")

// detach gives the entry its own copy of the fields, without those that are for one client or one moment. It returns
// the fields for the client whose request has fetched the response: cookies, a nonce, and what is left of its rate limits.
func (e *entry) detach() (personal exchange.Fields) {
	kept := make(exchange.Fields, 0, len(e.fields)+1)
	for _, f := range e.fields {
		if isSetCookie(f.Name) || rateLimits.Has(f.Name) || exchange.EqualName(f.Name, dpop.NonceHeader) {
			personal = append(personal, f)
		} else if !exchange.EqualName(f.Name, "Age") {
			kept = append(kept, f)
		}
	}
	if !kept.Has("Date") { // RFC 9110 §6.6.1
		kept.Add("Date", e.received.UTC().AppendFormat(nil, http.TimeFormat))
	}
	e.fields = cloneFields(kept)
	return cloneFields(personal)
}

// cloneFields copies fields into one block of memory.
func cloneFields(fields exchange.Fields) exchange.Fields {
	size := 0
	for _, f := range fields {
		size += len(f.Name) + len(f.Value)
	}
	memory := make([]byte, 0, size)
	clone := make(exchange.Fields, len(fields))
	keep := func(b []byte) []byte {
		memory = append(memory, b...)
		return slices.Clip(memory[len(memory)-len(b):])
	}
	for i, f := range fields {
		clone[i] = exchange.Field{Name: keep(f.Name), Value: keep(f.Value)}
	}
	return clone
}

// updated returns the fields of the entry after a 304 of a destination (RFC 9111 §3.2). Those that describe the stored
// bytes stay.
func (e *entry) updated(by exchange.Fields, from string) exchange.Fields {
	fixed := []string{"ETag", "Content-Encoding", "Content-Range", "Content-MD5"}
	if from != e.from { // restorePaths finds only one destination's address in them
		fixed = append(fixed, "Location", "Content-Location")
	}
	by = slices.DeleteFunc(slices.Clone(by), func(f exchange.Field) bool {
		return slices.ContainsFunc(fixed, func(name string) bool { return exchange.EqualName(f.Name, name) })
	})
	kept := slices.DeleteFunc(slices.Clone(e.fields), func(f exchange.Field) bool {
		// The gateway may have added a name to the Vary of the 304, which must not replace the backend's names.
		replaced := by.Has(string(f.Name)) && !exchange.EqualName(f.Name, "Vary")
		return replaced || exchange.EqualName(f.Name, "Date")
	})
	for _, f := range by {
		if !exchange.EqualName(f.Name, "Vary") {
			kept = append(kept, f)
		}
	}
	for _, name := range words(by, "Vary") {
		kept.AddVary(name)
	}
	return kept
}
