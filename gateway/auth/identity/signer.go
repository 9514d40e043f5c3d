package identity

import (
	"bytes"
	"cmp"
	"crypto/rand"
	"strings"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"grapevine/gateway/exchange"
	"grapevine/gateway/spec"
)

// signer signs the identity of callers for backends. announce.IdentityVerifier checks it.
type signer struct {
	id       string // name of the key
	key      []byte
	claims   []string
	lifetime time.Duration
}

func newSigner(s *spec.SignedIdentity, key []byte) *signer {
	return &signer{
		id: strings.TrimPrefix(string(s.Key), "secret:"), key: bytes.TrimRight(key, "\r\n"), claims: s.Claims,
		lifetime: time.Duration(cmp.Or(s.Lifetime, spec.DefaultSignedLifetime)),
	}
}

// signedIdentity is the payload of the token. The caller's claims are in a separate object, so that no claim can
// replace a field of the gateway.
type signedIdentity struct {
	jwt.RegisteredClaims
	Tenant string         `json:"tenant,omitempty"`
	Scope  string         `json:"scope,omitempty"` // separated by spaces (RFC 8693 §4.2)
	Claims map[string]any `json:"claims,omitempty"`
}

// sign returns a new token for the caller of x. Its audience is the route.
func (s *signer) sign(x *exchange.Exchange, route string) []byte {
	now := time.Now()
	payload := signedIdentity{Tenant: x.Tenant, RegisteredClaims: jwt.RegisteredClaims{
		Subject: x.Principal, Audience: jwt.ClaimStrings{route}, ID: rand.Text(),
		IssuedAt: jwt.NewNumericDate(now), ExpiresAt: jwt.NewNumericDate(now.Add(s.lifetime)),
	}}
	if x.Identity != nil {
		payload.Scope, payload.Claims = strings.Join(x.Identity.Scopes, " "), map[string]any{}
		for _, name := range s.claims {
			if value := x.Identity.Claim(name); value != nil {
				payload.Claims[name] = value
			}
		}
	}
	token := jwt.NewWithClaims(jwt.SigningMethodHS256, payload)
	token.Header["kid"] = s.id
	signed, err := token.SignedString(s.key)
	if err != nil {
		panic(err) // the payload was decoded from JSON, and the key is a []byte
	}
	return []byte(signed)
}
