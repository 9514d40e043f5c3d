package announce

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"
)

// IdentityHeader is the request header with the caller's identity, set by the gateway. It contains a JSON Web Token,
// signed with HS256.
const IdentityHeader = "X-Gw-Identity"

// Identity is the caller of a request, as the gateway has identified it.
type Identity struct {
	// Subject is the claim sub of the caller's token, or the name of a consumer.
	Subject string
	// Tenant is the caller's tenant, or "".
	Tenant string
	// Route is the id of the gateway's route for the request.
	Route string
	// Claims are the claims that gateway/config/identity includes, decoded as by encoding/json.
	Claims map[string]any
	// Scopes are those that the gateway's rules see: from the claims scope and scp, with the scopes that they imply. They
	// are sorted and in lower case.
	Scopes []string
}

// Reasons of an IdentityError.
const (
	IdentityMissing   = "missing"   // the request has no header X-Gw-Identity
	IdentityMalformed = "malformed" // it has several, or one with an unexpected content
	IdentityForged    = "forged"    // no key fits the signature
	IdentityExpired   = "expired"   // it is too old, or from the future
	IdentityReplayed  = "replayed"  // another request had the same header
	IdentityMisrouted = "misrouted" // it is for another route
)

// IdentityError is the error for a request whose caller can't be verified.
type IdentityError struct{ Reason string }

func (e *IdentityError) Error() string { return "identity of the caller: " + e.Reason }

// IdentityVerifier verifies the header X-Gw-Identity of requests. It is safe for concurrent use; its fields must not
// change after the first request. It remembers accepted headers until they expire, to refuse repeated ones. That
// takes about 100 bytes for each request of the last minutes. Several instances of a service don't share this memory,
// so a copied request can reach each of them once.
type IdentityVerifier struct {
	// Keys are the secrets that verify the signature. They must contain the secret from gateway/config/identity. While
	// this secret is being replaced, list both the old and the new one. Keys shorter than 32 bytes are ignored.
	Keys []string
	// Routes are the ids of the routes that lead to this service; empty: any route. If other services have the
	// same key, set Routes. Then they can't send the identities that they have received to this service.
	Routes []string
	// ClockSkew is how much the clocks of gateways and this host may differ; 0: 30 seconds.
	ClockSkew time.Duration
	// Observe, if set, makes Handler accept all requests. Handler calls it for each request that would otherwise be
	// refused. Use Observe until all requests come through gateways that sign identities.
	Observe func(*http.Request, error)

	mu       sync.Mutex           // guards what follows
	seen     map[string]time.Time // ids of accepted headers, with the time until which they would be valid
	purge    int                  // size of seen at which expired ids are deleted
	rejected map[string]uint64    // by reason
}

const (
	minIdentityKey  = 32 // RFC 7518 §3.2
	maxIdentityAge  = 10 * time.Minute
	defaultSkew     = 30 * time.Second
	minIdentityLoad = 1024 // ids in memory before the first purge
)

// Handler passes requests with a verified identity to next, and responds to others with 403. In next, IdentityOf
// returns the identity.
func (v *IdentityVerifier) Handler(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		identity, err := v.Verify(r)
		switch {
		case err == nil:
			r = r.WithContext(context.WithValue(r.Context(), identityKey{}, identity))
		case v.Observe != nil:
			v.Observe(r, err)
		default:
			http.Error(w, "The gateway's identity header is missing or invalid.", http.StatusForbidden)
			return
		}
		next.ServeHTTP(w, r)
	})
}

type identityKey struct{}

// IdentityOf returns the identity that an IdentityVerifier's Handler has verified, or nil.
func IdentityOf(ctx context.Context) *Identity {
	identity, _ := ctx.Value(identityKey{}).(*Identity)
	return identity
}

// Verify returns the identity of a request's caller. It accepts a request only once. The error is an *IdentityError.
func (v *IdentityVerifier) Verify(r *http.Request) (*Identity, error) {
	var token *identityToken
	reason := IdentityMalformed
	switch headers := r.Header.Values(IdentityHeader); len(headers) {
	case 0:
		reason = IdentityMissing
	case 1:
		if token, reason = v.open(headers[0]); reason == "" {
			reason = v.validate(token, time.Now())
		}
	}
	if reason != "" {
		v.count(reason)
		return nil, &IdentityError{reason}
	}
	return &Identity{Subject: token.Subject, Tenant: token.Tenant, Route: token.Audience[0], Claims: token.Claims, Scopes: strings.Fields(token.Scope)}, nil
}

func (v *IdentityVerifier) count(reason string) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.rejected == nil {
		v.rejected = map[string]uint64{}
	}
	v.rejected[reason]++
}

// Rejections returns how many requests Verify has rejected so far, for each reason of an IdentityError, including the reasons
// with the count 0. Requests that Observe admits count too. Export the numbers as a counter with the label reason.
func (v *IdentityVerifier) Rejections() map[string]uint64 {
	counts := map[string]uint64{IdentityMissing: 0, IdentityMalformed: 0, IdentityForged: 0, IdentityExpired: 0, IdentityReplayed: 0, IdentityMisrouted: 0}
	v.mu.Lock()
	defer v.mu.Unlock()
	maps.Copy(counts, v.rejected)
	return counts
}

// identityToken is the payload of the token in IdentityHeader.
type identityToken struct {
	Subject  string         `json:"sub"`
	Tenant   string         `json:"tenant"`
	Audience []string       `json:"aud"`
	ID       string         `json:"jti"`
	Issued   int64          `json:"iat"`
	Expires  int64          `json:"exp"`
	Scope    string         `json:"scope"`
	Claims   map[string]any `json:"claims"`
}

// open verifies the signature of a token, and returns its content. It reads nothing else before the signature is
// verified, so a token can't choose its algorithm or key.
func (v *IdentityVerifier) open(text string) (*identityToken, string) {
	signed, signature, ok := cutLast(text, ".")
	head, payload, dotted := strings.Cut(signed, ".")
	sum, err := base64.RawURLEncoding.Strict().DecodeString(signature)
	if !ok || !dotted || err != nil {
		return nil, IdentityMalformed
	}
	if !slices.ContainsFunc(v.Keys, func(key string) bool { return signs(key, signed, sum) }) {
		return nil, IdentityForged
	}
	var header struct {
		Algorithm string `json:"alg"`
		Critical  any    `json:"crit"`
	}
	token := new(identityToken)
	if !decodePart(head, &header) || header.Algorithm != "HS256" || header.Critical != nil ||
		!decodePart(payload, token) || token.ID == "" || len(token.Audience) != 1 {
		return nil, IdentityMalformed
	}
	return token, ""
}

func cutLast(text, separator string) (before, after string, found bool) {
	at := strings.LastIndex(text, separator)
	if at < 0 {
		return "", "", false
	}
	return text[:at], text[at+len(separator):], true
}

func signs(key, text string, sum []byte) bool {
	key = strings.TrimRight(key, "\r\n") // of a file; the gateway ignores them too
	if len(key) < minIdentityKey {
		return false
	}
	mac := hmac.New(sha256.New, []byte(key))
	mac.Write([]byte(text))
	return hmac.Equal(mac.Sum(nil), sum)
}

func decodePart(part string, to any) bool {
	data, err := base64.RawURLEncoding.Strict().DecodeString(part)
	return err == nil && json.Unmarshal(data, to) == nil
}

// validate checks a token whose signature is valid. It returns the reason to refuse the token, or "". It records
// accepted tokens, so that they are refused if they are sent again.
func (v *IdentityVerifier) validate(token *identityToken, now time.Time) string {
	if len(v.Routes) > 0 && !slices.Contains(v.Routes, token.Audience[0]) {
		return IdentityMisrouted
	}
	skew := v.ClockSkew
	if skew == 0 {
		skew = defaultSkew
	}
	issued, expires := time.Unix(token.Issued, 0), time.Unix(token.Expires, 0).Add(skew)
	if issued.After(now.Add(skew)) || !expires.After(now) || token.Expires-token.Issued > int64(maxIdentityAge/time.Second) {
		return IdentityExpired
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	if _, again := v.seen[token.ID]; again {
		return IdentityReplayed
	}
	if len(v.seen) >= v.purge {
		v.forget(now)
	}
	v.seen[token.ID] = expires
	return ""
}

// forget deletes expired ids. It is only called when the number of ids has doubled, so the average cost per request is
// low. The caller holds v.mu.
func (v *IdentityVerifier) forget(now time.Time) {
	if v.seen == nil {
		v.seen = map[string]time.Time{}
	}
	for id, expires := range v.seen {
		if !expires.After(now) {
			delete(v.seen, id)
		}
	}
	v.purge = max(2*len(v.seen), minIdentityLoad)
}
