package api

import (
	"errors"
	"io"
	"net"
	"net/http"
	"strings"

	"grapevine/agent/access"
	"grapevine/agent/tunnel"
)

const (
	tunnelPath = "/v1/announce/{lease}/tunnel/{id}"
	// tunnelUpgrade is the value of the header Upgrade for a connection of a tunnel.
	tunnelUpgrade = "grapevine-tunnel/1"
)

func tunnelOperation(a *API) operation {
	return operation{
		name: "connectTunnel", method: http.MethodGet, path: tunnelPath, serve: a.connectTunnel, bearer: true,
		role: access.RoleAnnounce, scope: allKeys, withoutLeader: true,
		summary: "Open a connection of a tunnel",
		text: "An instance that was announced with tunnel sends this request for each dial event (Dial), on a new connection, with the headers " +
			"Connection: Upgrade and Upgrade: " + tunnelUpgrade + ". After the response, the instance is the server on this connection.",
		answers: []answer{
			{status: 101, text: "the connection now carries the protocol of the dial event"},
			badRequest,
			{status: 404, text: "not_found: the lease has ended, or no gateway waits for this connection", document: Problem{}},
			refused,
		},
	}
}

func (a *API) connectTunnel(c *call) error {
	lease, err := a.leaseOf(c)
	if err != nil {
		return err
	}
	if got := c.r.Header.Get("Upgrade"); !strings.EqualFold(got, tunnelUpgrade) {
		return codeBadRequest.errorf("header Upgrade %.80q: must be %s", got, tunnelUpgrade)
	}
	err = lease.Accept(c.named[1], c.upgrade)
	switch {
	case c.w.status == http.StatusSwitchingProtocols:
		return nil // no other response can be sent
	case errors.Is(err, tunnel.ErrNoDial):
		return codeNotFound.errorf("%v", err)
	}
	return err
}

// upgrade takes over the request's connection, and responds with 101.
func (c *call) upgrade() (net.Conn, error) {
	// The buffer is empty, because the instance waits for the response.
	conn, _, err := http.NewResponseController(c.w).Hijack()
	if err != nil {
		return nil, err
	}
	c.w.status = http.StatusSwitchingProtocols
	if _, err := io.WriteString(conn, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: "+tunnelUpgrade+"\r\n\r\n"); err != nil {
		return nil, errors.Join(err, conn.Close())
	}
	return conn, nil
}
