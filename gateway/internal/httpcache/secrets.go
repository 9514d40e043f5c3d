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

// appendSecrets appends a digest of the headers that may be credentials, whatever their order is.
func (r *request) appendSecrets(k []byte) []byte {
	if !r.hasSecrets {
		return k
	}
	secrets := make([]exchange.Field, 0, 8)
	for _, f := range r.forwarded {
		if namesSecret(f.Name) && !r.policy.IdentityHeaders.Has(f.Name) {
			secrets = append(secrets, f)
		}
	}
	slices.SortStableFunc(secrets, func(a, b exchange.Field) int { return bytes.Compare(a.Name, b.Name) })
	start := len(k)
	for _, f := range secrets {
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
	return !r.hasSecrets || e.shareable || e.variesBySecrets()
}

func (e *entry) variesBySecrets() bool { return slices.Contains(e.vary, secretsVary) }

// varyBySecrets restricts a new response to requests with the same secrets. If its request has none, the response still becomes
// a variant beside existing ones, because it would otherwise displace them.
func (f *fetch) varyBySecrets(e *entry) {
	if e.shareable {
		return
	}
	known, found := f.policy.cache.entries.GetIfPresent(f.url)
	if f.hasSecrets || (found && known.variesBySecrets()) {
		e.vary = append(e.vary, secretsVary)
	}
}
