package dpop

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"strings"

	"grapevine/gateway/exchange"
)

// maxNonce is the length in bytes of the longest nonce that a response repeats.
const maxNonce = 256

// NonceOf returns the nonce in the proof of a request, or "". It doesn't verify the proof, because clients also send one
// to open routes, and with requests that are refused before their token is checked.
func NonceOf(request exchange.Fields) string {
	proof := request.Get("DPoP")
	if len(proof) == 0 || len(proof) > maxProof {
		return ""
	}
	_, rest, _ := bytes.Cut(proof, []byte("."))
	encoded, _, _ := bytes.Cut(rest, []byte("."))
	payload, err := base64.RawURLEncoding.AppendDecode(nil, encoded)
	var claims struct{ Nonce string }
	if err != nil || json.Unmarshal(payload, &claims) != nil {
		return ""
	}
	isUnsafe := func(r rune) bool { return r <= ' ' || r > '~' }
	if len(claims.Nonce) > maxNonce || strings.ContainsFunc(claims.Nonce, isUnsafe) {
		return ""
	}
	return claims.Nonce
}

// RepeatNonce adds the result of NonceOf to the response. It must follow the cache and Challenge.
//
// Duende's OidcClient sends a failed request again if the response has no nonce or another one, even a POST that the
// backend has executed. So only a challenge may bring a newer nonce.
func RepeatNonce(x *exchange.Exchange, nonce string) {
	fields := &x.Response.Fields
	hasNewer := fields.Has(NonceHeader) && !Proven(x) // from a challenge, or a backend that verifies proofs itself
	if hasNewer || x.Response.Status == 0 {
		return
	}
	fields.Set(NonceHeader, []byte(nonce))
	if exposed := fields.Get(expose); exposed != nil && !bytes.Contains(exposed, []byte(NonceHeader)) {
		fields.Add(expose, []byte(NonceHeader))
	}
}
