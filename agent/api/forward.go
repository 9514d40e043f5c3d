package api

import (
	"bytes"
	"errors"
	"io"
	"net/http"
	"strings"
)

// remoteNode returns a handler that forwards the request if it names another node, and nil otherwise.
func (a *API) remoteNode(c *call) (http.Handler, error) {
	node, given := c.query["node"]
	if !given {
		return nil, nil
	}
	m, err := FindMember(a.Cluster.Members(), node)
	switch {
	case err != nil:
		return nil, err
	case m.Self:
		return nil, nil
	case c.listener == Peers:
		return nil, codeLoop.errorf("node %q: %s received the request from another node and does not forward it again", node, a.Node().Name)
	}
	return a.Cluster.Ask(m.ID)
}

// forward sends a request to another node. That node doesn't repeat the listener's checks, and trusts the author
// that this node sends.
func (a *API) forward(c *call, op operation, other http.Handler) error {
	c.audited = true
	if len(c.prefixes()) > 0 && op.scope == keysInBody {
		return c.limited("this request (%s) must go to the other node itself, and not through this one with --node", op.purpose())
	}
	ctx := c.r.Context()
	if op.endless {
		closing, cancel := a.host.untilClosed(ctx)
		defer cancel(nil)
		ctx = closing
	}
	r := c.r.Clone(ctx)
	query := r.URL.Query()
	query.Del("node")
	r.URL.RawQuery = query.Encode()
	r.Header.Del("Connection") // it could remove the following headers on the way
	r.Header.Set(AuthorHeader, c.by())
	r.Header.Set(RoleHeader, string(c.role()))
	r.Header.Set(prefixesHeader, strings.Join(c.prefixes(), " "))
	if op.body != nil {
		// Read the whole body first, so that a slow client does not occupy the other node, and the limit is
		// enforced.
		data, err := c.read(op.body.limit)
		if err != nil {
			return err
		}
		r.Body, r.ContentLength = io.NopCloser(bytes.NewReader(data)), int64(len(data))
		r.TransferEncoding = nil
	}
	// The other node sets these headers, and its log contains the id.
	c.w.Header().Del(correlationHeader)
	c.w.Header().Del(sniffHeader)
	other.ServeHTTP(c.w, r)
	return nil
}

func isNotFound(err error) bool {
	return errors.As(err, new(*NotFoundError))
}
