package api

import (
	"context"
	"crypto/rand"
	"net/http"
	"runtime/debug"
	"time"

	"grapevine/agent/access"
)

// Door is the kind of listener that a request came through.
type Door int

const (
	// Socket is the unix socket. Its file mode controls access, so requests need no further checks.
	Socket Door = iota
	// TCP is the loopback listener. Every web page in the operator's browser can reach it.
	TCP
	// Remote is the listener that other hosts can reach. Each request needs a token or a client certificate.
	Remote
	// Peers is for authenticated nodes of the cluster. Forwarded requests were checked by the first node.
	Peers
)

// onTCP reports whether the request came from a client over TCP. Its body then needs a content type.
func (d Door) onTCP() bool { return d == TCP || d == Remote }

type call struct {
	w        *recorder
	r        *http.Request
	listener Door
	node     *host
	// id identifies the request in the log, in the response and, for a write, in the store.
	id string
	// rest is the part of the path that matches braces; named are all such parts, rest the first.
	rest    string
	named   []string
	query   query
	token   *access.Token // nil: none was sent; without a hash, it is from a client certificate
	timeout time.Duration // the client's time limit, or 0
	writes  int           // number of transactions sent for this request so far
	audited bool          // the change is already in the audit log, or another node logs it
	// deletesGenerated is set for the one operation that may change generated keys.
	deletesGenerated bool
}

// Handler returns the handler for one kind of listener. The server must use this package's ConnContext.
func (a *API) Handler(listener Door) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if a.serveProfile(listener, w, r) {
			return
		}
		c := &call{w: &recorder{ResponseWriter: w}, r: r, listener: listener, node: a.host, id: rand.Text()}
		w.Header().Set(correlationHeader, c.id)
		w.Header().Set(sniffHeader, "nosniff")

		op, err := a.admit(c)
		defer func() { a.Observe(op.name, c.w.status) }()
		defer a.recoverPanic(c)
		if err == nil {
			err = a.serve(c, op)
		}
		a.audit(c, op, err)
		if err != nil {
			a.refuse(c, err)
		}
	})
}

// Headers of every response.
const (
	correlationHeader = "X-Correlation-ID"
	sniffHeader       = "X-Content-Type-Options"
)

// serve executes the operation, or forwards the request to the node that it names.
func (a *API) serve(c *call, op operation) error {
	if op.endless && c.token != nil {
		ctx, cancel := context.WithCancel(c.r.Context())
		defer cancel()
		go a.endWithToken(ctx, cancel, *c.token)
		c.r = c.r.WithContext(ctx)
	}
	other, err := a.remoteNode(c)
	switch {
	case err != nil:
		return err
	case other != nil:
		return a.forward(c, op, other)
	case op.gateway && a.Gateway == nil:
		return codeRefused.errorf("node %q runs no gateway (--no-gateway); use another node", a.Node().Name)
	}
	return op.serve(c)
}

// reads reports whether the request can't change anything.
func (c *call) reads() bool { return c.r.Method == http.MethodGet || c.r.Method == http.MethodHead }

// admit checks a request and returns its operation. The listener's checks come first, so that a rejected client
// learns nothing about the API.
func (a *API) admit(c *call) (operation, error) {
	if c.listener == TCP {
		if err := guard(c.r); err != nil {
			return operation{}, err
		}
	}
	if c.listener == Remote {
		if err := guardOrigin(c.r, "https://"); err != nil {
			return operation{}, err
		}
	}
	op, named, err := a.find(c.r.Method, c.r.URL.Path)
	if err != nil {
		return operation{}, err
	}
	if err := a.authenticate(c, op); err != nil {
		return op, err
	}
	if c.named = named; len(named) > 0 {
		c.rest = named[0]
	}
	if c.query, err = parseQuery(c.r.URL.RawQuery, op.params); err != nil {
		return op, err
	}
	if err := a.authorize(c, op); err != nil {
		return op, err
	}
	if err := a.checkReadOnly(c, op); err != nil {
		return op, err
	}
	if c.timeout, err = c.query.timeout(); err != nil {
		return op, err
	}
	return op, op.checkType(c)
}

// recoverPanic responds to a panic and logs it. If the response has begun, the connection is closed, so that the
// response does not look complete.
func (a *API) recoverPanic(c *call) {
	cause := recover()
	if cause == nil {
		return
	}
	if cause != http.ErrAbortHandler {
		a.Logger.Error("api request panicked", "id", c.id, "method", c.r.Method, "path", c.r.URL.Path,
			"panic", cause, "stack", string(debug.Stack()))
	}
	if c.w.status != 0 {
		panic(http.ErrAbortHandler)
	}
	c.answerProblem(c.internalProblem())
}
