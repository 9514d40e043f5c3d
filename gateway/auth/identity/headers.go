package identity

import (
	"bytes"
	"encoding/json"
	"maps"
	"slices"

	"grapevine/gateway/errcode"
	"grapevine/gateway/errcode/failure"
	"grapevine/gateway/exchange"
	"grapevine/gateway/spec"
)

// Headers tells backends who the caller is, as gateway/config/identity defines it. It is immutable.
type Headers struct {
	faulty   bool // the section has no valid value
	replaces bool // the headers replace Authorization
	claims   []claim
	signer   *signer // nil: no signed identity
}

type claim struct{ header, name string }

const subject = "sub"

// NewHeaders returns the headers for a section. key is the signing key that the section's field signed refers to. If
// the section is faulty, requests with a known caller are refused. Otherwise backends could treat them as anonymous.
func NewHeaders(s *spec.Identity, faulty bool, key []byte) *Headers {
	h := &Headers{faulty: faulty, replaces: s.Mode == "replace"}
	names := s.Headers
	if names == nil {
		names = spec.DefaultIdentityHeaders()
	}
	for _, header := range slices.Sorted(maps.Keys(names)) {
		h.claims = append(h.claims, claim{string(header), names[header]})
	}
	if s.Signed != nil && !faulty {
		h.signer = newSigner(s.Signed, key)
	}
	return h
}

// Step returns the step that sets the headers of a route's requests, and removes Authorization if the route doesn't
// forward it. identifies is true if an earlier step can identify callers. If there is nothing to set or remove, Step
// returns the zero Step.
func (h *Headers) Step(route string, forwardAuthorization *bool, identifies bool) exchange.Step {
	if !identifies && (forwardAuthorization == nil || *forwardAuthorization) {
		return exchange.Step{}
	}
	r := &rule{Headers: h, route: route, keeps: !h.replaces}
	if forwardAuthorization != nil {
		r.keeps, r.always = *forwardAuthorization, !*forwardAuthorization
	}
	r.renewal = r.renew
	return exchange.Step{Name: "identity headers", Request: r.apply}
}

// rule has the settings of one route.
type rule struct {
	*Headers
	route   string
	keeps   bool // Authorization is forwarded for callers with a token or session
	always  bool // Authorization is never forwarded
	renewal func(*exchange.Exchange)
}

func (r *rule) apply(x *exchange.Exchange) bool {
	if r.always || !r.keeps && x.Identity != nil {
		x.Request.Fields.Del("Authorization")
		x.Request.Fields.Del("DPoP") // proves the possession of a key for the token in Authorization (RFC 9449)
	}
	if x.Principal == "" && x.Identity == nil {
		return true
	}
	if r.faulty {
		const detail = "The gateway has no valid configuration for the headers that identify callers."
		if x.DryRun != nil {
			x.DryRun.GovernedBy("gateway/config/identity; agent status lists its faults")
			errcode.RouteQuarantined.Predict(x, detail+" See gateway/config/identity.")
			return true
		}
		failure.Unavailable(x, errcode.RouteQuarantined, detail)
		return false
	}
	r.set(x)
	if r.signer != nil {
		x.Request.Fields.Set(spec.IdentityHeader, r.signer.sign(x, r.route))
		x.OnRetry = r.renewal
	}
	return true
}

// renew replaces the signed identity before another attempt, since a backend accepts each only once, and after a
// wait, in which it may have expired.
func (r *rule) renew(x *exchange.Exchange) {
	if x.Request.Fields.Has(spec.IdentityHeader) { // else a transform of the route has removed it
		x.Request.Fields.Set(spec.IdentityHeader, r.signer.sign(x, r.route))
	}
}

// set sets the headers of the rule. If the caller has no claim for a header, set removes the header, because a
// trusted proxy may have sent it for another identity.
func (r *rule) set(x *exchange.Exchange) {
	for i := range r.claims {
		c := &r.claims[i]
		x.Request.Fields.Del(c.header)
		var value []byte
		switch {
		case c.name == subject:
			value = appendText(x.Scratch(), x.Principal)
		case x.Identity != nil:
			value = appendClaim(x.Scratch(), x.Identity.Claim(c.name))
		}
		if len(value) > 0 {
			x.Request.Fields.Add(c.header, x.Keep(value))
		}
	}
}

// appendClaim appends a claim as the value of a header. The elements of a list are separated by commas. Objects and
// nested lists are JSON. A missing claim, null and an empty list append nothing.
func appendClaim(b []byte, value any) []byte {
	list, ok := value.([]any)
	if !ok {
		return appendOne(b, value)
	}
	for _, element := range list {
		before := len(b)
		if before > 0 {
			b = append(b, ',')
		}
		begin := len(b)
		if b = appendOne(b, element); len(b) == begin {
			b = b[:before]
		}
	}
	return b
}

func appendOne(b []byte, value any) []byte {
	switch v := value.(type) {
	case nil:
		return b
	case string:
		return appendText(b, v)
	case json.Number:
		return appendText(b, v.String())
	}
	var text bytes.Buffer
	encoder := json.NewEncoder(&text)
	encoder.SetEscapeHTML(false)
	if encoder.Encode(value) != nil { // can't happen, since the value was decoded from JSON
		return b
	}
	return appendText(b, string(bytes.TrimSuffix(text.Bytes(), []byte("\n"))))
}

// appendText appends a text with percent-encoding for everything that could end the header or start another element
// of a list: control characters, "," and non-ASCII. "%" itself and spaces at both ends are encoded too, so that
// decoding returns the same text.
func appendText(b []byte, text string) []byte {
	const digits = "0123456789ABCDEF"
	for i := range len(text) {
		c := text[i]
		if c < ' ' || c > '~' || c == '%' || c == ',' || c == ' ' && (i == 0 || i == len(text)-1) {
			b = append(b, '%', digits[c>>4], digits[c&15])
		} else {
			b = append(b, c)
		}
	}
	return b
}
