package httpcache

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"slices"
	"strings"
	"sync"

	"grapevine/gateway/auth/dpop"
	"grapevine/gateway/auth/identity"
	"grapevine/gateway/exchange"
	"grapevine/gateway/spec"
)

// request is the record of a request and its caller, from which the key and the audience follow. The gateway removes
// credentials before the cache, so the forwarded request alone would make all callers look alike.
type request struct {
	policy *Policy
	// forwarded has the fields for the backend without the route's own, and received those that the client has sent.
	forwarded, received exchange.Fields
	who                 audience
	hasSecrets          bool // a header's name looks like a credential, as namesSecret decides
	realm               exchange.Realm
	// digest identifies the caller and its credentials. It is computed when it is first needed, from source, which is then nil.
	digest [sha256.Size]byte
	source *exchange.Exchange
}

// receivedFields are the fields of a request before any step has removed a credential.
type receivedFields struct{ fields exchange.Fields }

var (
	received     exchange.Slot[*receivedFields]
	receivedPool = sync.Pool{New: func() any { return new(receivedFields) }}
)

// RecordStep returns the step that keeps the fields as they were received. It must precede all steps that remove one.
func (p *Policy) RecordStep() exchange.Step {
	if p == nil || !p.RemovesFields {
		return exchange.Step{}
	}
	return exchange.Step{Name: "cache caller", Request: func(x *exchange.Exchange) bool {
		if Reads(x) {
			r := receivedPool.Get().(*receivedFields)
			r.fields = append(r.fields, x.Request.Fields...) // steps replace values, but don't change their bytes
			if p.Identifies {                                // most fields are then in the caller's digest, and net/http yields them in random order
				slices.SortStableFunc(r.fields, func(a, b exchange.Field) int { return bytes.Compare(a.Name, b.Name) })
			}
			received.Set(x, r)
			x.OnFinish(r)
		}
		return true
	}}
}

// Finished implements exchange.Hook.
func (r *receivedFields) Finished(*exchange.Exchange, error) {
	clear(r.fields)
	r.fields = r.fields[:0]
	receivedPool.Put(r)
}

// record returns the record of a request, with the audience that follows from the steps alone. It may append to memory.
func (p *Policy) record(x *exchange.Exchange, memory *exchange.Fields) request {
	r := request{policy: p, forwarded: x.Request.Fields, received: x.Request.Fields, realm: x.Realm, source: x}
	if len(p.OwnFields) > 0 {
		*memory = append((*memory)[:0], r.forwarded...)
		r.forwarded = withoutLast(*memory, p.OwnFields)
	}
	if kept := received.Get(x); kept != nil {
		r.received = kept.fields
	}
	if p.Identifies || x.Principal != "" || x.Identity != nil || x.Granted != nil || x.QueryToken != nil || x.Request.Certificate != nil {
		r.who = identified
	}
	return r
}

// withoutLast removes the last field with each of the names. An earlier one is the client's.
func withoutLast(fields exchange.Fields, names []string) exchange.Fields {
	for _, name := range names {
		for i, f := range slices.Backward(fields) {
			if exchange.EqualName(f.Name, name) {
				fields = slices.Delete(fields, i, i+1)
				break
			}
		}
	}
	return fields
}

// detached returns a record that outlives the exchange.
func (r *request) detached() request {
	if r.who >= identified {
		r.appendCaller(nil)
	}
	return request{
		policy: r.policy, forwarded: cloneFields(r.forwarded), received: cloneFields(r.received),
		who: r.who, hasSecrets: r.hasSecrets, realm: r.realm, digest: r.digest,
	}
}

// hasCredential reports whether the cache knows what identifies the caller. Forward authentication and custom steps may
// identify callers by anything.
func (r *request) hasCredential(x *exchange.Exchange) bool {
	if r.policy.Consumers || x.Request.Certificate != nil {
		return true
	}
	if x.Identity != nil && (x.Realm.Kind == "provider" || x.Realm.Kind == "forwardAuth") {
		return true
	}
	return !r.policy.Identifies && (r.forwarded.Has("Authorization") || r.forwarded.Has("X-API-Key"))
}

// appendCaller appends the digest of the caller.
func (r *request) appendCaller(k []byte) []byte {
	if r.source != nil {
		// The description is only needed for a moment, so it uses the unused capacity of the key.
		described := r.describeCaller(k)
		r.digest = sha256.Sum256(described[len(k):])
		r.source = nil
		k = described[:len(k)]
	}
	return append(append(k, '@'), r.digest[:]...)
}

// describeCaller appends the caller's name and credentials, and all that steps have told the backend about it.
func (r *request) describeCaller(b []byte) []byte {
	x := r.source
	p := r.policy
	b = appendSized(appendSized(r.appendRealm(b), x.Principal), x.QueryToken)
	if c := x.Request.Certificate; c != nil {
		b = appendSized(append(b, 'c'), c.Raw)
	}
	if len(p.scope.credentials) > 0 {
		_, raw, _ := bytes.Cut(x.OriginalTarget, []byte("?"))
		query, _ := exchange.ParseQueryFor(raw, p.scope.names) // an ambiguous one is in the key as a whole
		for parameter := range query.All() {
			if slices.ContainsFunc(p.scope.credentials, parameter.Named) {
				b = appendSized(append(b, 'q'), parameter.Raw)
			}
		}
	}
	for _, f := range r.received {
		if exchange.EqualName(f.Name, "DPoP") && dpop.Proven(x) {
			continue // it differs in each request, and the token names its key
		}
		known := p.IdentityHeaders.Has(f.Name) || p.CredentialHeaders.Has(f.Name)
		if known || (p.Identifies && mayIdentify(x, f)) {
			b = appendSized(appendSized(append(b, 'r'), f.Name), f.Value)
		}
	}
	for _, f := range r.forwarded {
		if r.isAdded(f) {
			b = appendSized(appendSized(append(b, 'a'), f.Name), f.Value)
		}
	}
	if p.spec.PerCaller || p.cookiesIdentify() {
		b = appendCookies(b, r.received, func(name, _ []byte) bool { return p.isSession(name) || !p.ignoresCookie(name) })
		b = appendCookies(append(b, 'f'), r.forwarded, func(_, _ []byte) bool { return true })
	}
	return b
}

// aboutTheRequest are headers that differ between the requests of one caller. Cookies are compared one by one.
var aboutTheRequest = identity.NewNames("Accept*", "Cache-Control", "Pragma", "If-*", "Range", "Referer", "Origin", "Priority", "Sec-Fetch-*",
	"Upgrade-Insecure-Requests", "Cookie", "Forwarded", "X-Forwarded-For", "Traceparent", "Tracestate", "B3", "X-B3-*", "X-Request-Id")

// mayIdentify reports whether forward authentication or a custom step may have identified the caller by a field. Users who
// share an API key can differ in any other header.
func mayIdentify(x *exchange.Exchange, f exchange.Field) bool {
	return !aboutTheRequest.Has(f.Name) && (!isRequestID(f.Name) || namesSecret(f.Name)) && string(f.Value) != x.CorrelationID
}

// isAdded reports whether a step has set a field that may describe the caller. The signed identity differs in each request.
func (r *request) isAdded(f exchange.Field) bool {
	if exchange.EqualName(f.Name, spec.IdentityHeader) || exchange.EqualName(f.Name, "If-None-Match") || exchange.EqualName(f.Name, "Cookie") {
		return false
	}
	return !slices.ContainsFunc(r.received, func(sent exchange.Field) bool {
		return bytes.Equal(sent.Name, f.Name) && bytes.Equal(sent.Value, f.Value)
	})
}

func (r *request) appendRealm(k []byte) []byte {
	return appendSized(appendSized(appendSized(k, r.realm.Kind), r.realm.Name), r.realm.Issuer)
}

// appendHeader appends the values of a header that the route's settings or Vary name.
func (r *request) appendHeader(k []byte, name string) []byte {
	p := r.policy
	start := len(k)
	k = appendField(k, name, r.forwarded)
	isCookie := strings.EqualFold(name, "Cookie")
	switch {
	case r.who < identified, isCookie && !p.cookiesIdentify():
		return k
	case isCookie, p.CredentialHeaders.Has([]byte(name)):
		// The backend distinguishes callers, and gets the same headers whichever of the credentials they have used.
		return r.appendCaller(k)
	case p.IdentityHeaders.Has([]byte(name)) && r.realm != exchange.Realm{}: // a name counts only together with its realm
		return r.appendRealm(k)
	}
	return cutRepetition(appendField(k, name, r.received), start, len(k)) // a step may have replaced a credential of its own
}

// cutRepetition removes k[middle:] if it repeats k[start:middle], so that the key equals the key of an anonymous request.
func cutRepetition(k []byte, start, middle int) []byte {
	if bytes.Equal(k[start:middle], k[middle:]) {
		return k[:middle]
	}
	return k
}

// appendNamedCookies appends the cookies that the route's settings name.
func (r *request) appendNamedCookies(k []byte) []byte {
	p := r.policy
	start := len(k)
	k = appendCookies(k, r.forwarded, p.mayBeKeyed)
	if r.who < identified || !p.cookiesIdentify() {
		return k
	}
	k = cutRepetition(appendCookies(k, r.received, p.mayBeKeyed), start, len(k))
	if slices.ContainsFunc(p.spec.Cookies, func(name string) bool { return p.isSession([]byte(name)) }) {
		return r.appendCaller(k)
	}
	return k
}

func appendSized[T string | []byte](b []byte, part T) []byte {
	return append(binary.AppendUvarint(b, uint64(len(part))), part...)
}
