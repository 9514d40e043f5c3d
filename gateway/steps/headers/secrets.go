package headers

import (
	"bytes"
	"slices"

	"grapevine/gateway/errcode"
	"grapevine/gateway/exchange"
	"grapevine/gateway/spec"
)

// Secrets replaces the references that a route has put into the headers of a request by the secrets. A request has them
// only while it is sent, so that nothing that describes it can show them.
type Secrets []secretField

type secretField struct{ name, reference, value []byte }

// secretsOfRequest has the fields of FromRequest with secrets, whose other text differs for each request.
var secretsOfRequest exchange.Slot[Secrets]

// NewSecrets returns the secrets of a route's own requests, or those that only the copies for its mirror have.
func NewSecrets(all []spec.SecretHeader, mirror bool, text func(spec.SecretRef) string) (s Secrets) {
	for _, h := range all {
		if h.Mirror == mirror { // the bytes are shared by all requests, so append must copy them
			s = append(s, secretField{[]byte(h.Name), slices.Clip([]byte(h.Value)), slices.Clip([]byte(h.Value.WithSecrets(text)))})
		}
	}
	return s
}

// Insert replaces the references. The route's own changes must have been applied.
func (s Secrets) Insert(fields exchange.Fields) {
	for _, secret := range s {
		replaceLast(fields, secret.name, secret.reference, secret.value)
	}
}

func (s Secrets) remove(fields exchange.Fields) {
	for _, secret := range s {
		replaceLast(fields, secret.name, secret.value, secret.reference)
	}
}

// replaceLast changes only the last field that matches, because an earlier one can be the client's.
func replaceLast(fields exchange.Fields, name, old, now []byte) {
	for i := len(fields) - 1; i >= 0; i-- {
		if bytes.Equal(fields[i].Name, name) && bytes.Equal(fields[i].Value, old) {
			fields[i].Value = now
			return
		}
	}
}

// Step returns the step that inserts the secrets, or the zero Step if there are none.
func (s Secrets) Step() exchange.Step {
	if s == nil {
		return exchange.Step{}
	}
	return exchange.Step{Name: "secrets", Request: func(x *exchange.Exchange) bool {
		if x.Request.Method == "TRACE" { // a backend would respond with the headers that it receives (RFC 9110 §9.3.8)
			x.Fail(errcode.MethodNotSupported.Problem("TRACE is not supported on this route."))
			return false
		}
		if x.DryRun == nil {
			s.Insert(x.Request.Fields)
			secretsOfRequest.Get(x).Insert(x.Request.Fields)
		}
		return true
	}}
}

// Until returns last, after which the request has the references again.
func (s Secrets) Until(last exchange.Step) exchange.Step {
	if s == nil {
		return last
	}
	send := last.Request
	last.Request = func(x *exchange.Exchange) bool {
		goOn := send(x)
		s.remove(x.Request.Fields)
		secretsOfRequest.Get(x).remove(x.Request.Fields)
		return goOn
	}
	return last
}
