package dpop

import (
	"bytes"
	"strings"

	"grapevine/gateway/exchange"
	"grapevine/gateway/spec"
)

// NonceHeader has the nonce for the client's next proof.
const NonceHeader = "DPoP-Nonce"

const (
	authenticate = "WWW-Authenticate"
	expose       = "Access-Control-Expose-Headers"
)

// Request is the state of a request whose provider verifies proofs.
type Request struct {
	// Expected is set if the client uses DPoP, or must use it.
	Expected bool
	// Thumbprint is the thumbprint of the verified proof's key, or "". Bound is set once the token is known to name that key.
	Thumbprint string
	Bound      bool
	// Caller is set when the token and the proof have passed all checks.
	Caller *exchange.Identity
}

// Requests has nil for a request whose provider doesn't verify proofs.
var Requests exchange.Slot[*Request]

// Proven reports whether the caller of a request has proven that it has the key of its token.
func Proven(x *exchange.Exchange) bool {
	r := Requests.Get(x)
	return r != nil && r.Caller != nil && r.Caller == x.Identity
}

var algorithms = `algs="` + strings.Join(spec.DefaultAlgorithms(), " ") + `"`

// Challenge adapts the Bearer challenge in an error of the gateway to DPoP (RFC 9449 §7). It must follow all steps, which
// add to the challenge, set the headers of CORS, and may allow caching.
func Challenge(x *exchange.Exchange) {
	r, fields := Requests.Get(x), &x.Response.Fields
	if r == nil {
		return
	}
	parameters, isBearer := bytes.CutPrefix(fields.Get(authenticate), []byte("Bearer "))
	if isBearer && r.Expected {
		fields.Set(authenticate, []byte("DPoP "+errorFirst(string(parameters))+", "+algorithms))
	} else if isBearer {
		fields.Add(authenticate, []byte("DPoP "+algorithms))
	}
	if exposed := fields.Get(expose); exposed != nil {
		fields.Set(expose, []byte(string(exposed)+", "+authenticate+", "+NonceHeader))
	}
	if fields.Has(NonceHeader) {
		fields.DelFunc(exchange.InstructsCaches)
		fields.Add("Cache-Control", []byte("no-store"))
	}
}

// errorFirst moves the parameter error to the start, which is the only place where Duende.AccessTokenManagement finds it.
func errorFirst(parameters string) string {
	before, rest, found := strings.Cut(parameters, `, error="`)
	if !found {
		return parameters
	}
	code, after, _ := strings.Cut(rest, `"`)
	return `error="` + code + `", ` + before + after
}
