package httpcache

import (
	"fmt"
	"strings"
	"time"

	"grapevine/gateway/exchange"
)

// Explain is the cache's step in a dry run. It adds a note to x.DryRun that says what the cache would do with the request: bypass,
// miss, hit, or find a stale response. It stores nothing, and contacts no backend.
//
// If the client would get a stored response, Explain sets that response on x and returns true. It returns false if the request
// would go on to the backend. backendFails says that the backend is expected to fail, in which case stale-if-error may allow a
// stale response.
func (p *Policy) Explain(x *exchange.Exchange, backendFails bool) bool {
	l, why := p.look(x)
	if l == nil {
		x.DryRun.Note("bypass: " + why)
		return false
	}
	stored := l.find()
	note := ""
	// If the cache has recently declined to store a response for this request, it has kept a note with the reason.
	if n := l.get(l.slot()); n != nil {
		note = fmt.Sprintf("; %s ago, a response was not stored because %s", time.Since(n.received).Round(time.Second), n.note)
	}
	if stored == nil {
		// Name the likeliest reason for the miss, since the user may expect a hit.
		switch secrets, unknown := l.unsharedSecrets(), l.unsharedUnknown(); {
		case len(x.OriginalHost) == 0:
			note = "; the host is in the key, so give a whole URL"
		case note == "" && secrets != nil:
			note = "; a header that looks like a credential (" + strings.Join(secrets, ", ") +
				") gets a copy for each value, unless the response has public or s-maxage in Cache-Control"
		case note == "" && unknown != nil:
			note = "; an unknown header (" + strings.Join(unknown, ", ") +
				") gets a copy for each value, unless the backend gives the response a lifetime, such as max-age"
		case note == "" && l.get(l.key) != nil:
			note = "; the stored one is not for requests with a cookie or an identity"
		}
		if names := l.headerNames(p.IdentityHeaders.Has); names != nil && note != "" {
			note += "; the request's identity is in " + strings.Join(names, ", ")
		}
		x.DryRun.Note("miss: this node has no response for the request" + note)
		return false
	}
	age := stored.age()
	staleFor := (age - stored.lifetime).Round(time.Second) // negative while the response is fresh
	switch {
	case age < stored.lifetime:
		x.DryRun.Note(fmt.Sprintf("hit: the stored response is fresh for another %s", -staleFor))
	case age < stored.lifetime+stored.whileRevalidate:
		x.DryRun.Note(fmt.Sprintf("stale for %s: the stored response is served while it is fetched again%s", staleFor, note))
	case stored.coversErrors():
		x.DryRun.Note(fmt.Sprintf("stale for %s: the stored response is served if the backend fails%s", staleFor, note))
		if !backendFails {
			return false
		}
	default:
		x.DryRun.Note(fmt.Sprintf("stale for %s: the backend gets the request%s", staleFor, note))
		return false
	}
	l.respond(stored, age)
	return true
}

// unsharedSecrets explains a miss that credentials have caused. Unless a response is marked public or s-maxage, the cache keeps a
// separate copy for each value of a header that looks like a credential. If that applies to what is stored for the URL,
// unsharedSecrets returns the names of the request's headers of that kind. Otherwise it returns nil.
func (l *lookup) unsharedSecrets() []string {
	stored := l.get(l.key[:l.url])
	if stored == nil || stored.shareable {
		return nil
	}
	// An entry without a status is not a response. It only lists the headers by which the responses for the URL vary.
	if stored.status == 0 && !stored.variesBySecrets() {
		return nil
	}
	return l.headerNames(namesSecret)
}

// unsharedUnknown explains a miss that unknown headers have caused. If the backend gives a response no lifetime, the cache keeps a
// separate copy for each value of a header that it doesn't know, because the backend may recognize callers by that header. If that
// applies to what is stored for the URL, unsharedUnknown returns the names of the request's unknown headers. Otherwise it returns
// nil.
func (l *lookup) unsharedUnknown() []string {
	stored := l.get(l.key[:l.url])
	if stored == nil || !(stored.guessed || stored.variesByUnknown()) {
		return nil
	}
	return l.headerNames(l.isUnknown)
}

// headerNames returns the names of the request's headers that would be forwarded to the backend, and for which matches returns
// true.
func (l *lookup) headerNames(matches func(name []byte) bool) (names []string) {
	for _, f := range l.forwarded {
		if matches(f.Name) {
			names = append(names, string(f.Name))
		}
	}
	return names
}
