// Package tlsconn is the client's end of a TLS connection to a destination. In addition to what crypto/tls offers, it
// can encrypt without sending, read without waiting, and tell whether received bytes are still in memory. So an upstream
// can check, write and wait for the socket in the same way with and without TLS.
package tlsconn

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"strings"
	"sync"
	"syscall"

	"grapevine/gateway/errcode"
)

// The names of the protocols in the handshake (ALPN).
const (
	HTTP1 = "http/1.1"
	HTTP2 = "h2"
)

// Config returns a copy of base that offers the protocols, and resumes sessions. base may be nil. The connections of
// one configuration must go to the same destination.
func Config(base *tls.Config, protocols ...string) *tls.Config {
	config := base.Clone()
	if config == nil {
		config = new(tls.Config)
	}
	if config.ClientSessionCache == nil {
		config.ClientSessionCache = tls.NewLRUClientSessionCache(1)
	}
	// Small first records only help a browser that renders a page while it arrives.
	config.NextProtos, config.DynamicRecordSizingDisabled = protocols, true
	return config
}

// Conn is a connection whose handshake is complete. One goroutine may read while another one writes.
type Conn struct {
	*tls.Conn
	transport transport
	// closing is held by Seal and Close, which both change how the transport writes.
	closing sync.Mutex
	probe   [1]byte
}

// ErrNoProtocol means that the destination has refused all protocols that were offered.
var ErrNoProtocol = errors.New("tls: the destination supports none of the offered protocols")

// Handshake returns the TLS connection over conn. If it fails, it closes conn.
func Handshake(ctx context.Context, conn net.Conn, config *tls.Config) (*Conn, error) {
	c := new(Conn)
	c.transport.init(conn)
	c.Conn = tls.Client(&c.transport, config)
	if err := c.HandshakeContext(ctx); err != nil {
		conn.Close()
		if isAlert(err) && strings.HasSuffix(err.Error(), "no application protocol") { // crypto/tls doesn't export received alerts
			return nil, ErrNoProtocol
		}
		return nil, err
	}
	return c, nil
}

// Protocol returns the protocol that the destination has chosen. Without a choice, that is HTTP1.
func (c *Conn) Protocol() string {
	if chosen := c.ConnectionState().NegotiatedProtocol; chosen != "" {
		return chosen
	}
	return HTTP1
}

// Socket gives access to the connection's descriptor. It returns nil if there is none. Seal and ReadNow need one.
func (c *Conn) Socket() syscall.RawConn { return c.transport.raw }

// Seal appends the records that contain p to dst. The caller must send them, or close the connection. No other
// goroutine may read or write meanwhile.
func (c *Conn) Seal(dst, p []byte) ([]byte, error) {
	c.closing.Lock()
	defer c.closing.Unlock()
	t := &c.transport
	t.sealing, t.sealed = true, dst
	_, err := c.Conn.Write(p)
	dst, t.sealing, t.sealed = t.sealed, false, nil
	return dst, err
}

// Read returns an exchange.Refused if the destination has sent an alert.
func (c *Conn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	switch r := &c.transport.records; {
	case err == syscall.EAGAIN:
		r.unread = 0
	case err != nil && isAlert(err):
		err = alertError{err}
	case err == nil && n < len(p): // one call returns data of only one record
		r.unread--
	}
	return n, err
}

// ReadNow reads all complete records that have arrived, as far as they fit into p. If there is none, the error is
// syscall.EAGAIN, and the socket is empty. fd is the descriptor, which the caller keeps open.
func (c *Conn) ReadNow(fd uintptr, p []byte) (n int, err error) {
	t := &c.transport
	t.source, t.fd, t.full = fromDescriptor, fd, false
	for n < len(p) && err == nil {
		var more int
		more, err = c.Read(p[n:])
		if n += more; !t.full { // another system call would probably find nothing
			if t.source = fromNowhere; t.records.unread == 0 {
				break
			}
		}
	}
	t.source = fromConn
	if n > 0 {
		return n, nil // crypto/tls returns a final error again
	}
	return 0, err
}

// IsDrained reports whether all received bytes have been read, and the destination has not ended the connection in
// them. It doesn't check the socket. If it returns false, the connection must be closed.
func (c *Conn) IsDrained() bool {
	t := &c.transport
	if t.records.unread > 0 {
		t.source = fromNowhere
		n, err := c.Read(c.probe[:])
		if t.source = fromConn; n > 0 || err != syscall.EAGAIN {
			return false
		}
	}
	return t.records.between()
}

// Close never waits for the destination. It sends close_notify only if the socket has room for it.
func (c *Conn) Close() error {
	if c.transport.raw == nil {
		return c.transport.Close()
	}
	c.closing.Lock()
	defer c.closing.Unlock()
	c.transport.hurried.Store(true)
	return c.Conn.Close()
}

func isAlert(err error) bool {
	op, ok := errors.AsType[*net.OpError](err)
	return ok && op.Op == "remote error"
}

// alertError is an alert that follows the handshake. With TLS 1.3, a destination refuses the gateway's certificate in
// this way.
type alertError struct{ error }

// Reason implements exchange.Refused.
func (alertError) Reason() string { return errcode.TLSAlert.Name }

func (e alertError) Unwrap() error { return e.error }
