package operation

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"reflect"
	"strings"
	"time"

	"grapevine/agent/apitoken"
	"grapevine/kv"
	"grapevine/kv/keyscope"
)

// ListenerKind is the kind of listener that a request came through.
type ListenerKind int

// OnTCP reports whether the request came from a client over TCP. Its body then needs a content type.
func OnTCP(d ListenerKind) bool { return d == TCP || d == Remote }

const (
	// Socket is the unix socket. Its file mode controls access, so requests need no further checks.
	Socket ListenerKind = iota
	// TCP is the loopback listener. Every web page in the operator's browser can reach it. A request counts as Remote
	// unless its user may open the socket.
	TCP
	// Remote is the listener that other hosts can reach. Each request needs a token or a client certificate.
	Remote
	// Peers is for authenticated nodes of the cluster. Forwarded requests were checked by the first node.
	Peers
)

// Call is one request to the API, from its admission to its response.
type Call struct {
	W        *Recorder
	R        *http.Request
	Listener ListenerKind
	Node     *Node
	// ID identifies the request in the log, in the response and, for a write, in the store.
	ID string
	// Named has the values of the path's parameters, such as {key}, and Rest is the first of them.
	Rest    string
	Named   []string
	Query   Query
	Token   *apitoken.Token // nil: none was sent; without a hash, it is from a client certificate
	Timeout time.Duration   // the client's time limit, or 0
	Writes  int             // number of transactions sent for this request so far
	Audited bool            // the change is already in the audit log, or another node logs it
	// DeletesGenerated is set for the one operation that may change generated keys.
	DeletesGenerated bool
}

// Reads reports whether the request can't change anything.
func (c *Call) Reads() bool { return c.R.Method == http.MethodGet || c.R.Method == http.MethodHead }

// Recorder remembers the status of a response, which is 0 until the response has begun.
type Recorder struct {
	http.ResponseWriter
	Status int
}

// WriteHeader records the status.
func (r *Recorder) WriteHeader(status int) {
	r.Status = cmp.Or(r.Status, status)
	r.ResponseWriter.WriteHeader(status)
}

// Write records 200 if no status was set.
func (r *Recorder) Write(p []byte) (int, error) {
	r.Status = cmp.Or(r.Status, http.StatusOK)
	return r.ResponseWriter.Write(p)
}

// Unwrap gives http.ResponseController access to the connection.
func (r *Recorder) Unwrap() http.ResponseWriter { return r.ResponseWriter }

// Answer responds with a JSON document, without the texts that the client must not see.
func (c *Call) Answer(status int, document any) {
	h := c.W.Header()
	if h.Get("Content-Type") == "" {
		h.Set("Content-Type", "application/json")
	}
	if hide := c.hider(); hide != nil && document != nil {
		document = hide.apply(reflect.ValueOf(document)).Interface()
	}
	c.W.WriteHeader(status)
	// An error means that the connection is broken, so it can't be reported.
	_ = Encode(c.W, document)
}

// Encode does not escape <, > and &, so that paths remain readable.
func Encode(w interface{ Write([]byte) (int, error) }, document any) error {
	enc := json.NewEncoder(w)
	enc.SetEscapeHTML(false)
	return enc.Encode(document)
}

// Role returns the role of the client, or "" if it has full access without a token.
func (c *Call) Role() apitoken.Role {
	switch {
	case c.Listener == Peers:
		return apitoken.Role(c.R.Header.Get(RoleHeader))
	case c.Token != nil:
		return c.Token.Role
	}
	return ""
}

// RoleHeader contains the role of the client's token or certificate in a forwarded request. It is only used for
// requests from other nodes (Peers).
const RoleHeader = "Grapevine-Role"

// GatewayHeader is in a response that a node without a gateway has fetched from a gateway. It contains the name of that node.
const GatewayHeader = "Grapevine-Gateway"

// Prefixes returns the prefixes to which the request is limited; none: it may use all keys.
func (c *Call) Prefixes() []string { return c.Scope().Prefixes }

// Scope returns the limits of the request's token.
func (c *Call) Scope() keyscope.Scope { return ScopeOf(c.Token) }

// ScopeOf returns the limits of a token, which may be nil.
func ScopeOf(t *apitoken.Token) keyscope.Scope {
	if t == nil {
		return keyscope.Scope{}
	}
	return keyscope.Scope{Prefixes: t.Prefixes, Hosts: t.Hosts, Paths: t.Paths}
}

// Covers returns an error unless the request's token may use a key, or all keys under a prefix.
func (c *Call) Covers(key string) error {
	if c.Owns(key) {
		return nil
	}
	if key == "" {
		return c.Limited("it can't be used for all keys")
	}
	return c.Limited("it can't be used for %q", key).About(key)
}

// Limited returns the failure for a request that the prefixes of its token don't allow.
func (c *Call) Limited(format string, args ...any) *Failure {
	f := CodeDenied.Errorf("token %q is limited to keys under %s: %s", c.Token.Name, strings.Join(c.Token.Prefixes, ", "), fmt.Sprintf(format, args...))
	f.prefixes = c.Token.Prefixes
	return f
}

// CoversKeys is Covers for the keys of a pending change. The error names none, because the client hasn't sent them.
func (c *Call) CoversKeys(keys []kv.Key) error {
	for _, key := range keys {
		if !c.Owns(string(key)) {
			return c.Limited("the pending change has other keys")
		}
	}
	return nil
}

// OK responds with 200 and the document. It returns nil, as the result of a handler.
func (c *Call) OK(document any) error {
	c.Answer(http.StatusOK, document)
	return nil
}

// Result is like OK if err is nil. Otherwise it only returns err.
func (c *Call) Result(document any, err error) error {
	if err != nil {
		return err
	}
	return c.OK(document)
}

// WithTimeout returns the request's context with the timeout that the client has set, or else with usual.
func (c *Call) WithTimeout(usual time.Duration) (context.Context, context.CancelFunc) {
	return context.WithTimeout(c.R.Context(), cmp.Or(c.Timeout, usual))
}

// OrEmpty returns a copy of list that is [] in JSON if it is empty, and not null.
func OrEmpty[T any](list []T) []T { return append([]T{}, list...) }

// RespondWithin calls ask within the request's time limit, and responds with its document.
func (c *Call) RespondWithin(ask func(context.Context) (any, error)) error {
	return c.Node.WithTimeLimit(c, func(ctx context.Context) error { return c.Result(ask(ctx)) })
}
