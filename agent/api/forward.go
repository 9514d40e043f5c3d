package api

import (
	"bytes"
	"errors"
	"io"
	"net/http"
	"strings"

	"grapevine/internal/operation"
)

// remoteNode returns a handler that forwards the request if it names another node, and nil otherwise.
func (a *API) remoteNode(c *operation.Call) (http.Handler, error) {
	node, given := c.Query["node"]
	if !given {
		return nil, nil
	}
	m, err := FindMember(a.Cluster.Members(), node)
	switch {
	case err != nil:
		return nil, err
	case m.Self:
		return nil, nil
	case c.Listener == Peers:
		return nil, operation.CodeLoop.Errorf("node %q: %s received the request from another node and does not forward it again", node, a.Node().Name)
	}
	return a.Cluster.Ask(m.ID)
}

// forward sends a request to another node. That node doesn't repeat the listener's checks, and trusts the author
// that this node sends.
func (a *API) forward(c *operation.Call, op operation.Operation, other http.Handler) error {
	c.Audited = true
	if len(c.Prefixes()) > 0 && op.Scope == operation.KeysInBody {
		return c.Limited("this request (%s) must go to the other node itself, and not through this one with --node", op.Purpose())
	}
	ctx := c.R.Context()
	if op.Endless {
		closing, cancel := a.host.UntilClosed(ctx)
		defer cancel(nil)
		ctx = closing
	}
	r := c.R.Clone(ctx)
	query := r.URL.Query()
	query.Del("node")
	r.URL.RawQuery = query.Encode()
	r.Header.Del("Connection") // it could remove the following headers on the way
	r.Header.Set(AuthorHeader, c.By())
	r.Header.Set(RoleHeader, string(c.Role()))
	r.Header.Set(prefixesHeader, strings.Join(c.Prefixes(), " "))
	if op.Body != nil {
		// Read the whole body first, so that a slow client does not occupy the other node, and the limit is
		// enforced.
		data, err := c.Read(op.Body.Limit)
		if err != nil {
			return err
		}
		r.Body, r.ContentLength = io.NopCloser(bytes.NewReader(data)), int64(len(data))
		r.TransferEncoding = nil
	}
	// The other node sets these headers, and its log contains the id.
	c.W.Header().Del(correlationHeader)
	c.W.Header().Del(sniffHeader)
	other.ServeHTTP(c.W, r)
	return nil
}

func isNotFound(err error) bool {
	return errors.As(err, new(*NotFoundError))
}
