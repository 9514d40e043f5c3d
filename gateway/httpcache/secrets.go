package httpcache

import (
	"bytes"
	"crypto/sha256"
	"slices"

	"grapevine/gateway/exchange"
)

// No list of the headers by which backends recognize callers is complete. So a response that isn't marked as shareable
// implicitly varies by all headers whose names suggest a credential. A URL gets these variants only once a request has had
// such a header.

// secretsVary stands for these headers in entry.vary. No header can have this name.
const secretsVary = " secrets"

// namesSecret reports whether a header's name contains token, key, auth, session, jwt or secret.
func namesSecret(name []byte) bool {
	for i, c := range name {
		rest := name[i:]
		switch c | 0x20 { // in lower case
		case 't':
			if begins(rest, "token") {
				return true
			}
		case 'k', 'a', 'j':
			if begins(rest, "key") || begins(rest, "auth") || begins(rest, "jwt") {
				return true
			}
		case 's':
			if begins(rest, "session") || begins(rest, "secret") {
				return true
			}
		}
	}
	return false
}

func begins(name []byte, word string) bool {
	return len(name) >= len(word) && exchange.EqualName(name[:len(word)], word)
}

// appendSecrets appends a digest of the headers that may be credentials.
func (r *request) appendSecrets(k []byte) []byte {
	if !r.hasSecrets {
		return k
	}
	return r.appendDigest(k, func(name []byte) bool { return namesSecret(name) && !r.policy.IdentityHeaders.Has(name) })
}

// appendDigest appends a digest of the headers that match, whatever their order is. It appends nothing if there are none.
func (r *request) appendDigest(k []byte, matches func(name []byte) bool) []byte {
	found := make([]exchange.Field, 0, 8)
	for _, f := range r.forwarded {
		if matches(f.Name) {
			found = append(found, f)
		}
	}
	if len(found) == 0 {
		return k
	}
	slices.SortStableFunc(found, func(a, b exchange.Field) int { return bytes.Compare(a.Name, b.Name) })
	start := len(k)
	for _, f := range found {
		k = appendSized(append(appendLower(k, f.Name), ':'), f.Value)
	}
	digest := sha256.Sum256(k[start:])
	return append(append(k[:start], '#'), digest[:]...)
}

// mayReceive reports whether a response is for the request's audience. The caller has compared the keys.
func (r *request) mayReceive(e *entry) bool {
	if e.audience < r.who {
		return false
	}
	if e.guessed && !e.variesByUnknown() && r.hasUnknown() {
		return false
	}
	return !r.hasSecrets || e.shareable || e.variesBySecrets()
}

func (e *entry) variesBySecrets() bool { return slices.Contains(e.vary, secretsVary) }

// varyImplicitly restricts a new response to requests with the same secrets and unknown headers. If its request has none, the
// response still becomes a variant beside existing ones, because it would otherwise displace them.
func (f *fetch) varyImplicitly(e *entry) {
	if e.shareable {
		return
	}
	known, found := f.policy.cache.entries.GetIfPresent(f.url)
	if f.hasSecrets || (found && known.variesBySecrets()) {
		e.vary = append(e.vary, secretsVary)
	}
	if e.guessed && (f.hasUnknown() || (found && known.variesByUnknown())) {
		e.vary = append(e.vary, unknownVary)
	}
}
