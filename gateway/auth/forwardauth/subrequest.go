package forwardauth

import (
	"bytes"
	"cmp"

	"grapevine/gateway/exchange"
	"grapevine/gateway/spec"
	"grapevine/gateway/trace"
)

const (
	proxyAuthorization = "Proxy-Authorization"
	forwardedFor       = "X-Forwarded-For"
	forwardedMethod    = "X-Forwarded-Method"
	forwardedURI       = "X-Forwarded-Uri"
)

// alwaysSent contains the headers that the service always gets, even if requestHeaders doesn't contain them. The
// gateway has set or checked their values.
var alwaysSent = []string{
	"X-Forwarded-Host", "X-Forwarded-Port", "X-Forwarded-Proto", "X-Real-Ip",
	"Via", "X-Gateway-Hops", // without them, a loop through the service could not be detected
	correlation, trace.ParentHeader, trace.StateHeader,
}

const correlation = "X-Correlation-Id"

// subrequest returns the request to the service for x. The caller must call finish with it.
func (a *checker) subrequest(x *exchange.Exchange) *exchange.Exchange {
	q := exchanges.Get().(*exchange.Exchange)
	q.Reset(x.Context())
	q.Started, q.CorrelationID, q.Route = x.Started, x.CorrelationID, x.Route
	q.TraceID, q.Recording, q.AuthRequest = x.TraceID, x.Recording, true
	q.WaitLimit, q.Table = x.WaitLimit, x.Table
	from, to := &x.Request, &q.Request
	to.Method, to.Target, to.Authority, to.Protocol, to.Scheme = cmp.Or(string(a.spec.Method), "GET"), a.Target, a.Host, from.Protocol, from.Scheme
	to.Peer, to.Client, to.Conn = from.Peer, from.Client, from.Conn
	for _, f := range from.Fields {
		if a.sends(f.Name) {
			to.Fields = append(to.Fields, f)
		}
	}
	if from.ProxyAuthorization != nil && (a.spec.RequestHeaders == nil || contains(a.spec.RequestHeaders, []byte(proxyAuthorization))) {
		to.Fields.Add(proxyAuthorization, from.ProxyAuthorization)
	}
	// Services take the first address of the list for the client's, and a client can put any address there.
	if from.Client.IsValid() {
		to.Fields.Add(forwardedFor, x.Keep(from.Client.AppendTo(x.Scratch())))
	}
	to.Fields.Add(forwardedMethod, x.Keep(append(x.Scratch(), from.Method...)))
	to.Fields.Add(forwardedURI, x.Keep(append(append(x.Scratch(), x.PathPrefix...), from.Target...)))
	if a.spec.OriginalHeaders {
		to.Fields.Set("X-Original-URL", originalURL(x))
		to.Fields.Set("X-Original-Method", x.Keep(append(x.Scratch(), from.Method...)))
	}
	return q
}

func originalURL(x *exchange.Exchange) []byte {
	r := &x.Request
	origin := append(append(append(x.Scratch(), r.Scheme...), "://"...), r.Authority...)
	return x.Keep(append(append(origin, x.PathPrefix...), r.Target...))
}

// sends reports whether the service gets a field of the request.
func (a *checker) sends(name []byte) bool {
	for _, always := range alwaysSent {
		if exchange.EqualName(name, always) {
			return true
		}
	}
	if a.spec.RequestHeaders != nil {
		return contains(a.spec.RequestHeaders, name) && !exchange.SameField(name, forwardedFor) &&
			!exchange.SameField(name, forwardedMethod) && !exchange.SameField(name, forwardedURI)
	}
	return !describesRequest(name) && !dependsOnBody(name)
}

// describesRequest reports whether a service could take the field for a description of the request by the gateway. A
// client must not be able to describe another request than it sends.
func describesRequest(name []byte) bool {
	return begins(name, "X-Forwarded-") || begins(name, "X-Original-") || begins(name, "X-Rewrite-")
}

// dependsOnBody reports whether a header has no meaning in a request without a body, or belongs to a range request or a
// conditional request.
func dependsOnBody(name []byte) bool {
	return begins(name, "Content-") || begins(name, "If-") || exchange.EqualName(name, "Range") || exchange.EqualName(name, "TE")
}

// begins compares like exchange.SameField.
func begins(name []byte, prefix string) bool {
	return len(name) >= len(prefix) && exchange.SameField(name[:len(prefix)], prefix)
}

func contains(list []spec.HeaderName, name []byte) bool {
	for _, header := range list {
		if exchange.EqualName(name, string(header)) {
			return true
		}
	}
	return false
}

// decision is the part of an accepting response that the gateway uses. It is immutable, because several requests can
// share it.
type decision struct {
	granted   exchange.Granted
	principal string
	size      int // bytes of all names and values
}

// read copies the headers that the gateway uses, because a response's headers are invalid once the response has
// finished.
func (a *checker) read(fields exchange.Fields) *decision {
	d := new(decision)
	for _, f := range fields {
		forBackend, forClient := contains(a.spec.ResponseHeaders, f.Name), contains(a.clientHeaders, f.Name)
		if a.spec.PrincipalHeader != "" && exchange.EqualName(f.Name, string(a.spec.PrincipalHeader)) {
			d.principal = string(f.Value)
		}
		if !forBackend && !forClient {
			continue
		}
		kept := exchange.Field{Name: bytes.Clone(f.Name), Value: bytes.Clone(f.Value)}
		d.size += len(f.Name) + len(f.Value)
		if forBackend {
			d.granted.Backend = append(d.granted.Backend, kept)
		}
		if forClient {
			d.granted.Client = append(d.granted.Client, kept)
		}
	}
	return d
}

func (d *decision) apply(x *exchange.Exchange, realm exchange.Realm) {
	x.Granted = &d.granted
	if d.principal != "" {
		x.Principal, x.Realm = d.principal, realm
	}
}
