package dpop

import (
	"cmp"
	"crypto/rsa"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"errors"
	"net/url"
	"slices"
	"strings"

	"github.com/MicahParks/jwkset"
	"github.com/golang-jwt/jwt/v5"

	"grapevine/gateway/exchange"
	"grapevine/gateway/spec"
)

// maxProof is the maximum length of a proof in bytes. It leaves room for the largest key and a long URL.
const maxProof = 16 << 10

// Invalid says what is wrong with a proof, without any of its text. It continues the words "The DPoP proof".
type Invalid string

func (i Invalid) Error() string { return "The DPoP proof " + string(i) + "." }

const errKey Invalid = "needs a public key in jwk: RSA with 2048 to 8192 bits, EC or Ed25519"

// Ed25519 is the name that RFC 9864 gives to EdDSA with the only curve that the gateway supports. The library has one
// registry, so the name also works for access tokens.
func init() {
	jwt.RegisterSigningMethod("Ed25519", func() jwt.SigningMethod { return jwt.SigningMethodEdDSA })
}

// The nonce limits the age of a proof, so the client's clock doesn't matter (RFC 9449 §4.3, step 11).
var parser = jwt.NewParser(jwt.WithValidMethods(spec.DefaultAlgorithms()), jwt.WithoutClaimsValidation())

// Proof is a proof that fits its request. It may have been used before.
type Proof struct {
	Thumbprint string // of its key, as in the claim cnf.jkt
	Use
}

// Verify checks the proof of a request with an access token (RFC 9449 §4.3). The error is an Invalid.
func Verify(x *exchange.Exchange, token []byte) (p Proof, _ error) {
	values := slices.Collect(x.Request.Fields.Values("DPoP"))
	if len(values) != 1 || len(values[0]) > maxProof {
		return p, Invalid("must be in exactly one header DPoP, of at most 16 KiB")
	}
	claims := jwt.MapClaims{}
	_, err := parser.ParseWithClaims(string(values[0]), claims, p.readKey)
	if err != nil {
		reason, _ := errors.AsType[Invalid](err)
		return p, cmp.Or(reason, "is not a JSON Web Token with a valid signature")
	}
	id, _ := claims["jti"].(string)
	target, _ := claims["htu"].(string)
	_, hasTime := claims["iat"].(float64)
	switch {
	case id == "" || !hasTime:
		return p, Invalid("needs the claims jti and iat")
	case claims["htm"] != x.Request.Method:
		return p, Invalid("is for another method (htm)")
	case !isURLOf(x, target):
		return p, Invalid("is for another URL (htu)")
	case claims["ath"] != hashOf(token):
		return p, Invalid("is for another token (ath)")
	}
	p.Nonce, _ = claims["nonce"].(string)
	p.Key, p.ID = digestOf(p.Thumbprint), digestOf(p.Thumbprint+id)
	return p, nil
}

// publicMembers has the members of each type of key that its thumbprint covers (RFC 7638 §3.2, RFC 8037 §2).
var publicMembers = map[string][]string{"EC": {"crv", "kty", "x", "y"}, "OKP": {"crv", "kty", "x"}, "RSA": {"e", "kty", "n"}}

// readKey returns the key in the header of a proof, and sets the thumbprint. Both are made from the same text.
func (p *Proof) readKey(proof *jwt.Token) (any, error) {
	if _, critical := proof.Header["crit"]; critical || proof.Header["typ"] != "dpop+jwt" {
		return nil, Invalid("must have the typ dpop+jwt, and no crit")
	}
	given, _ := proof.Header["jwk"].(map[string]any)
	kind, _ := given["kty"].(string)
	public := map[string]any{}
	for _, name := range publicMembers[kind] {
		public[name] = given[name]
	}
	text, _ := json.Marshal(public) // the values are from JSON; it sorts the members
	key, err := jwkset.NewJWKFromRawJSON(text, jwkset.JWKMarshalOptions{}, jwkset.JWKValidateOptions{SkipAll: true})
	if err != nil || given["d"] != nil {
		return nil, errKey
	}
	if k, isRSA := key.Key().(*rsa.PublicKey); isRSA && (k.N.BitLen() < 2048 || k.N.BitLen() > 8192) {
		return nil, errKey
	}
	p.Thumbprint = hashOf(text)
	return key.Key(), nil
}

func hashOf(text []byte) string {
	sum := sha256.Sum256(text)
	return base64.RawURLEncoding.EncodeToString(sum[:])
}

// isURLOf reports whether the client has requested a URL, apart from its query. The headers that it reads are the gateway's own
// or come from a trusted proxy.
func isURLOf(x *exchange.Exchange, target string) bool {
	u, err := url.Parse(target)
	if err != nil || u.Scheme != x.Request.Scheme || u.User != nil {
		return false
	}
	port := ":80"
	if u.Scheme == "https" {
		port = ":443"
	}
	host, _, _ := strings.Cut(string(x.Request.Fields.Get("X-Forwarded-Host")), ",")
	host = cmp.Or(strings.TrimSpace(host), string(x.OriginalHost))
	if !strings.EqualFold(strings.TrimSuffix(u.Host, port), strings.TrimSuffix(host, port)) {
		return false
	}
	prefix := strings.TrimSuffix(string(x.Request.Fields.Get("X-Forwarded-Prefix")), string(x.PathPrefix)) // Asked has a tenant's prefix too
	path, _, _ := strings.Cut(string(x.OriginalTarget), "?")
	return slices.Equal(segmentsOf(cmp.Or(u.RawPath, u.EscapedPath(), "/")), segmentsOf(strings.TrimSuffix(prefix, "/")+path))
}

// segmentsOf decodes each segment by itself, so that %2F differs from a slash.
func segmentsOf(path string) []string {
	segments := strings.Split(path, "/")
	for i, segment := range segments {
		if decoded, err := url.PathUnescape(segment); err == nil {
			segments[i] = decoded
		}
	}
	return segments
}
