// Package dpoptest makes DPoP proofs for tests.
package dpoptest

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"maps"

	"github.com/golang-jwt/jwt/v5"

	"grapevine/gateway/auth/jwtauth/jwttest"
)

// Client has a key, and a token for the audience shop that is bound to it.
type Client struct {
	Token, Thumbprint string
	Key               map[string]string
	signer            *jwttest.Issuer
}

// New returns a client with a new key.
func New(issuer *jwttest.Issuer) *Client {
	c := &Client{signer: jwttest.New("")}
	var set struct{ Keys []map[string]string }
	if err := json.Unmarshal(c.signer.KeySet(), &set); err != nil {
		panic(err)
	}
	c.Key = set.Keys[0]
	c.Thumbprint = hash(fmt.Sprintf(`{"crv":"P-256","kty":"EC","x":%q,"y":%q}`, c.Key["x"], c.Key["y"]))
	c.Token = issuer.Token(map[string]any{"aud": "shop", "cnf": map[string]string{"jkt": c.Thumbprint}})
	return c
}

// Proof returns a new proof for GET http://gateway.test/x. claims and header replace its fields, or remove them with nil.
func (c *Client) Proof(nonce string, claims, header map[string]any) string {
	all := map[string]any{"jti": rand.Text(), "iat": 1, "htm": "GET", "htu": "http://gateway.test/x", "ath": hash(c.Token), "nonce": nonce}
	maps.Copy(all, claims)
	head := map[string]any{"typ": "dpop+jwt", "jwk": c.Key}
	maps.Copy(head, header)
	return c.signer.Sign(all, head)
}

// Headers returns the lines of a request with a new proof.
func (c *Client) Headers(nonce string) string {
	return "Authorization: DPoP " + c.Token + "\nDPoP: " + c.Proof(nonce, nil, nil)
}

// AddEd25519 makes an issuer sign with a fixed key of that type, and returns the key.
func AddEd25519(issuer *jwttest.Issuer) ed25519.PublicKey {
	private := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
	issuer.Add(&jwttest.Key{ID: "ed", Private: private, Method: jwt.SigningMethodEdDSA})
	return private.Public().(ed25519.PublicKey)
}

func hash(text string) string {
	sum := sha256.Sum256([]byte(text))
	return base64.RawURLEncoding.EncodeToString(sum[:])
}
