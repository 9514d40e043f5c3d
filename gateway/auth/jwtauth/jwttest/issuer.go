// Package jwttest issues tokens for tests.
package jwttest

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"time"

	"github.com/MicahParks/jwkset"
	"github.com/golang-jwt/jwt/v5"
)

// Issuer signs tokens like an OpenID provider. Its methods panic if something is wrong with the test.
type Issuer struct {
	// URL is the claim iss.
	URL  string
	keys []*Key
}

// Key is a key pair of an issuer.
type Key struct {
	ID      string
	Private crypto.Signer
	Method  jwt.SigningMethod
}

// New returns an issuer with one key for ES256.
func New(url string) *Issuer {
	i := &Issuer{URL: url}
	i.Rotate()
	return i
}

// Rotate adds a key and signs new tokens with it. The earlier keys stay valid.
func (i *Issuer) Rotate() {
	private, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		panic(err)
	}
	i.Add(&Key{ID: fmt.Sprintf("key-%d", len(i.keys)+1), Private: private, Method: jwt.SigningMethodES256})
}

// Add adds a key and signs new tokens with it.
func (i *Issuer) Add(key *Key) { i.keys = append(i.keys, key) }

// Token returns a token with these claims. Unless claims says otherwise, it is for the subject ann and valid for an hour.
// A claim that is nil is left out.
func (i *Issuer) Token(claims map[string]any) string {
	return i.Sign(claims, map[string]any{})
}

// Sign is like Token, and sets fields of the token's header.
func (i *Issuer) Sign(claims, header map[string]any) string {
	all := jwt.MapClaims{"iss": i.URL, "sub": "ann", "exp": time.Now().Add(time.Hour).Unix()}
	maps.Copy(all, claims)
	maps.DeleteFunc(all, func(_ string, value any) bool { return value == nil })
	key := i.keys[len(i.keys)-1]
	token := jwt.NewWithClaims(key.Method, all)
	token.Header["kid"] = key.ID
	maps.Copy(token.Header, header)
	maps.DeleteFunc(token.Header, func(_ string, value any) bool { return value == nil })
	text, err := token.SignedString(key.Private)
	if err != nil {
		panic(err)
	}
	return text
}

// KeySet returns the public keys as a JSON Web Key Set.
func (i *Issuer) KeySet() json.RawMessage {
	set := jwkset.JWKSMarshal{}
	for _, key := range i.keys {
		public, err := jwkset.NewJWKFromKey(key.Private.Public(), jwkset.JWKOptions{
			Metadata: jwkset.JWKMetadataOptions{KID: key.ID, ALG: jwkset.ALG(key.Method.Alg()), USE: jwkset.UseSig},
		})
		if err != nil {
			panic(err)
		}
		set.Keys = append(set.Keys, public.Marshal())
	}
	return marshal(set)
}

// Document returns the value of gateway/jwks/{provider}.
func (i *Issuer) Document() string {
	return string(marshal(map[string]any{"authority": i.URL, "issuer": i.URL, "fetchedAt": time.Now(), "keys": i.KeySet()}))
}

// ServeHTTP responds with the metadata and the keys of the issuer, whose URL must be the URL of the server. It has no other
// endpoints. Package logintest has a provider at which users can log in.
func (i *Issuer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	switch r.URL.Path {
	case "/.well-known/openid-configuration":
		w.Write(marshal(map[string]any{"issuer": i.URL, "jwks_uri": i.URL + "/keys", "authorization_endpoint": i.URL + "/authorize", "token_endpoint": i.URL + "/token"}))
	case "/keys":
		w.Write(i.KeySet())
	default:
		http.NotFound(w, r)
	}
}

func marshal(value any) json.RawMessage {
	text, err := json.Marshal(value)
	if err != nil {
		panic(err)
	}
	return text
}
