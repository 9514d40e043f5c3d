package stdhttp

import (
	"context"
	"io"
	"net/http"
	"net/http/httptrace"
	"strings"
)

// switchedTo reports whether a 101 response switches to the requested protocol and provides its connection.
func switchedTo(response *http.Response, asked string) bool {
	_, ours := response.Body.(io.ReadWriteCloser)
	upgrades := response.Header.Values("Upgrade")
	return ours && asked != "" && len(upgrades) == 1 && strings.EqualFold(upgrades[0], asked)
}

// awaitable returns the request to send, and a function that waits until the body of an upgrade request is sent. The bytes
// of the new protocol must follow it.
func awaitable(r *http.Request, upgrade bool) (_ *http.Request, sent func() error) {
	if !upgrade || r.Body == nil {
		return r, func() error { return nil }
	}
	wrote := make(chan error, 1)
	ctx := httptrace.WithClientTrace(r.Context(), &httptrace.ClientTrace{WroteRequest: func(info httptrace.WroteRequestInfo) {
		select {
		case wrote <- info.Err:
		default:
		}
	}})
	return r.WithContext(ctx), func() error {
		select {
		case err := <-wrote:
			return err
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// fillTunnel fills in the response for a connection that has switched protocols. The attempt ends here, because
// the server applies its own timeouts to the tunnel.
func (a *attempt) fillTunnel(response *http.Response) {
	a.end()
	resp := &a.x.Response
	resp.Status = response.StatusCode
	resp.Fields = appendHeader(resp.Fields[:0], response.Header)
	resp.ContentLength, resp.Trailers, resp.Body = -1, nil, nil
	resp.Tunnel = response.Body.(io.ReadWriteCloser)
}
