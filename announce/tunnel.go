package announce

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"os"
	"os/signal"
	"syscall"
	"time"
)

const (
	// tunnelUpgrade is the value of the header Upgrade for a connection of a tunnel.
	tunnelUpgrade = "grapevine-tunnel/1"
	// tunnelSilence is the read timeout on the connections of an instance with a tunnel. It is shorter than the usual timeout, the
	// constant silence, because the agent sends such an instance a line at least every 2 s.
	tunnelSilence = 10 * time.Second
)

// ServeTunnel announces a service that listens on no port. The service connects to the agent, and handler gets the
// requests of all gateways through these connections. Config.Address must be empty.
//
// ServeTunnel stops as Serve does: on SIGTERM, an interrupt or the end of ctx, it drains the instance, waits for
// requests in progress, and returns nil. It returns an error if the announcement is refused or ends later, and if
// requests had to be aborted.
func ServeTunnel(ctx context.Context, handler http.Handler, config Config) error {
	if config.Tunnel = handler; handler == nil {
		return errors.New("announce: ServeTunnel: the handler is nil")
	}
	ctx, stop := signal.NotifyContext(ctx, os.Interrupt, syscall.SIGTERM)
	defer stop()
	a, err := Start(context.WithoutCancel(ctx), config)
	if err != nil {
		return err
	}
	select {
	case <-a.Done():
	case <-ctx.Done():
	}
	stop()
	a.closeOrWarn()
	return errors.Join(a.Err(), a.tunnel.stop())
}

// answerDial opens a connection to the agent, and serves requests on it. The agent asks for such a connection with a dial event
// when a gateway needs one, because it can't connect to the instance itself.
func (a *Announcer) answerDial(l *lease, dial event) {
	conn, err := l.upgrade(dial.ID)
	if err == nil {
		if conn.onlyHTTP2 = dial.OnlyHTTP2; dial.Protocol == "h2c" {
			conn.Conn = newGatheringConn(conn.Conn) // sends the frames of several responses in one packet
		}
		a.tunnel.serve(conn)
	} else if l.ctx.Err() == nil {
		a.log.Warn("a connection of the tunnel can't be opened", "err", err)
	}
}

// upgrade opens a connection of the tunnel. The connection outlives the lease, so that its requests can finish.
func (l *lease) upgrade(id string) (*upgradedConn, error) {
	ctx, cancel := context.WithTimeout(l.ctx, tunnelSilence)
	defer cancel()
	var conn net.Conn
	ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{GotConn: func(got httptrace.GotConnInfo) { conn = got.Conn }})
	request, err := l.request(ctx, http.MethodGet, "/v1/announce/"+url.PathEscape(l.id)+"/tunnel/"+url.PathEscape(id), nil)
	if err != nil {
		return nil, err
	}
	request.Header.Set("Connection", "Upgrade")
	request.Header.Set("Upgrade", tunnelUpgrade)
	response, err := l.client.Transport.RoundTrip(request) // the HTTP client's errors would contain the lease id, which is a secret
	if err != nil {
		return nil, fmt.Errorf("agent at %s: %w", l.agent, err)
	}
	if response.StatusCode != http.StatusSwitchingProtocols {
		defer response.Body.Close()
		return nil, refusal(l.agent.String(), response)
	}
	return &upgradedConn{Conn: conn, body: response.Body}, nil
}

// upgradedConn is a connection after a 101 response. It reads from the response's body, which begins with the bytes
// that arrived together with the head.
type upgradedConn struct {
	net.Conn
	body      io.Reader
	onlyHTTP2 bool
}

// OnlyHTTP2 reports whether the instance's cluster has http2: on. A handler that passes requests on to another program, as in
// agent announce, must then use HTTP/2 for them.
func (c *upgradedConn) OnlyHTTP2() bool { return c.onlyHTTP2 }

func (c *upgradedConn) Read(p []byte) (int, error) { return c.body.Read(p) }

func (c *upgradedConn) CloseWrite() error {
	if half, ok := c.Conn.(interface{ CloseWrite() error }); ok {
		return half.CloseWrite()
	}
	return errors.ErrUnsupported
}
