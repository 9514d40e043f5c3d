package httpcache

import (
	"fmt"
	"strings"
	"time"

	"grapevine/gateway/exchange"
)

// Explain notes what the cache would do with the request of a dry run. It responds and returns true if the backend is not
// needed. failing is set if the backend is expected to fail.
func (p *Policy) Explain(x *exchange.Exchange, failing bool) bool {
	l, why := p.look(x)
	if l == nil {
		x.DryRun.Note("bypass: " + why)
		return false
	}
	e := l.find()
	note := ""
	if n := l.get(l.slot()); n != nil {
		note = fmt.Sprintf("; %s ago, a response was not stored because %s", time.Since(n.received).Round(time.Second), n.note)
	}
	if e == nil {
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
	age := e.age()
	past := (age - e.lifetime).Round(time.Second)
	switch {
	case age < e.lifetime:
		x.DryRun.Note(fmt.Sprintf("hit: the stored response is fresh for another %s", -past))
	case age < e.lifetime+e.whileRevalidate:
		x.DryRun.Note(fmt.Sprintf("stale for %s: the stored response is served while it is fetched again%s", past, note))
	case e.coversErrors():
		x.DryRun.Note(fmt.Sprintf("stale for %s: the stored response is served if the backend fails%s", past, note))
		if !failing {
			return false
		}
	default:
		x.DryRun.Note(fmt.Sprintf("stale for %s: the backend gets the request%s", past, note))
		return false
	}
	l.respond(e, age)
	return true
}

// unsharedSecrets returns the names of the request's headers that keep it from the stored responses of its URL.
func (l *lookup) unsharedSecrets() []string {
	stored := l.get(l.key[:l.url])
	if stored == nil || stored.shareable {
		return nil
	}
	if stored.status == 0 && !stored.variesBySecrets() { // it only lists the headers that select a variant
		return nil
	}
	return l.headerNames(namesSecret)
}

// unsharedUnknown is like unsharedSecrets, for unknown headers.
func (l *lookup) unsharedUnknown() []string {
	stored := l.get(l.key[:l.url])
	if stored == nil || !(stored.guessed || stored.variesByUnknown()) {
		return nil
	}
	return l.headerNames(l.isUnknown)
}

// headerNames returns the names of the forwarded headers that match.
func (l *lookup) headerNames(matches func(name []byte) bool) (names []string) {
	for _, f := range l.forwarded {
		if matches(f.Name) {
			names = append(names, string(f.Name))
		}
	}
	return names
}
