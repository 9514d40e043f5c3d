package instanceservice

import (
	"errors"
	"io"
	"net"
	"net/http"
	"strings"

	"grapevine/agent/announcing"
	"grapevine/agent/operation"
	"grapevine/agent/operation/endpoint"
	"grapevine/agent/service/tunnelservice"
)

// tunnelUpgrade is the value of the header Upgrade for a connection of a tunnel.
const tunnelUpgrade = "grapevine-tunnel/1"

func tunnelOperation(h *Handler) operation.Operation {
	return operation.Operation{
		Endpoint: endpoint.ConnectTunnel, Serve: h.withLease(connectTunnel), Bearer: true,
		Summary: "Open a connection of a tunnel",
		Text: "An instance that was announced with tunnel sends this request for each dial event (Dial), on a new connection, with the headers " +
			"Connection: Upgrade and Upgrade: " + tunnelUpgrade + ". After the response, the instance is the server on this connection.",
		Responses: []operation.Response{
			{Status: 101, Text: "the connection now carries the protocol of the dial event"},
			operation.BadRequest,
			operation.Fails(404, "not_found: the lease has ended, or no gateway waits for this connection"),
			operation.Refused,
		},
	}
}

func connectTunnel(c *operation.Call, lease *announcing.Lease) error {
	if got := c.R.Header.Get("Upgrade"); !strings.EqualFold(got, tunnelUpgrade) {
		return operation.CodeBadRequest.Errorf("header Upgrade %.80q: must be %s", got, tunnelUpgrade)
	}
	err := lease.Accept(c.Named[1], func() (net.Conn, error) { return upgrade(c) })
	switch {
	case c.W.Status == http.StatusSwitchingProtocols:
		return nil // no other response can be sent
	case errors.Is(err, tunnelservice.ErrNoDial):
		return operation.CodeNotFound.Errorf("%v", err)
	}
	return err
}

// upgrade takes over the request's connection, and responds with 101.
func upgrade(c *operation.Call) (net.Conn, error) {
	// The buffer is empty, because the instance waits for the response.
	conn, _, err := http.NewResponseController(c.W).Hijack()
	if err != nil {
		return nil, err
	}
	c.W.Status = http.StatusSwitchingProtocols
	if _, err := io.WriteString(conn, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: "+tunnelUpgrade+"\r\n\r\n"); err != nil {
		return nil, errors.Join(err, conn.Close())
	}
	return conn, nil
}
