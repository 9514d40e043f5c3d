package certs

import (
	"crypto/tls"
	"errors"
	"io"
	"iter"
	"net"
	"os"
	"runtime"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"grapevine/internal/base/socket"
)

// reason is why a TLS handshake failed.
type reason int

const (
	reasonClosed            reason = iota // the client closed the connection, like a TCP health check
	reasonTimeout                         // the client was too slow
	reasonPlain                           // the client does not use TLS
	reasonNoCertificate                   // the gateway has no certificate
	reasonClientCertificate               // the client has no valid certificate
	reasonRefused                         // the client refused the gateway's certificate or settings
	reasonProtocol                        // no common version, cipher or protocol, or an invalid message
	reasons
)

func (r reason) String() string {
	return [...]string{"closed", "timeout", "plain", "no_certificate", "client_certificate", "refused", "protocol"}[r]
}

// failures counts failed handshakes by reason.
type failures [reasons]atomic.Uint64

// Failures yields each reason with its number of failed handshakes, for all listeners that Listen returned.
func (s *Store) Failures() iter.Seq2[string, uint64] {
	return func(yield func(string, uint64) bool) {
		for r := range reasons {
			if !yield(r.String(), s.failures[r].Load()) {
				return
			}
		}
	}
}

// Listen returns a listener that accepts TLS connections on l, with the configuration of s. The first Read of a
// connection does the handshake. Clients can choose only HTTP/1.1, unless the listener's method OfferHTTP2 was called.
func (s *Store) Listen(l net.Listener) net.Listener { return &listener{l, s, s.config, s.http2} }

type listener struct {
	net.Listener
	store  *Store
	config *tls.Config
	http2  *tls.Config
}

// NetListener returns the listener without TLS.
func (l *listener) NetListener() net.Listener { return l.Listener }

// OfferHTTP2 lets clients choose HTTP/2, unless the store's settings forbid it. Call it before the first Accept.
func (l *listener) OfferHTTP2() { l.config = l.http2 }

func (l *listener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	tlsConn := &conn{store: l.store}
	if tlsConn.socket.Init(c) {
		c = &tlsConn.socket
	}
	tlsConn.Conn = tls.Server(c, l.config)
	return tlsConn, nil
}

// conn is a TLS connection. It counts a failed handshake in the store.
type conn struct {
	*tls.Conn
	store  *Store
	begun  bool // the first Read has returned
	socket socket.Conn
}

// maxRecord is the maximum size of the data in a TLS record.
const maxRecord = 16 << 10

// Write sends all records of p together. crypto/tls would send each record separately, and wake the client each
// time.
func (c *conn) Write(p []byte) (n int, err error) {
	if most := len(p) - maxRecord; most > 0 {
		c.socket.More = true
		n, err = c.Conn.Write(p[:most])
		c.socket.More = false
		if err != nil {
			return n, err
		}
	}
	last, err := c.Conn.Write(p[n:])
	return n + last, err
}

func (c *conn) Read(p []byte) (int, error) {
	if !c.begun {
		err := c.handshake() // Read returns it, too
		if err == nil && c.ConnectionState().NegotiatedProtocol == challengeProtocol {
			return 0, io.EOF // such a connection carries no data (RFC 8737 §3), and the listener's settings were not applied to it
		}
	}
	n, err := c.Conn.Read(p)
	if !c.begun {
		c.begun = true
		if err != nil {
			c.failed(err)
		}
	}
	if err == nil && n >= maxRecord/2 && len(p)-n >= maxRecord && c.socket.Socket() != nil {
		n += c.readArrived(p[n:])
	}
	return n, err
}

// readArrived reads the further records that have arrived. crypto/tls returns one at a time, so an upload would be
// forwarded in small writes. The next Read returns an error again.
func (c *conn) readArrived(p []byte) (n int) {
	_ = c.socket.Socket().Control(func(fd uintptr) { // fails only if the connection is closed
		for more := 1; more > 0 && n < len(p); n += more {
			more, _ = c.ReadNow(fd, n == 0, p[n:])
		}
	})
	return n
}

func (c *conn) handshake() error {
	growStack()
	err := c.Conn.Handshake()
	c.socket.AckEarly = err == nil // the handshake ends with a message from the client, so no reply carries the acknowledgement
	return err
}

// growStack grows the goroutine's stack to the size that a handshake needs. Otherwise, the runtime would grow and copy
// it several times.
//
//go:noinline
func growStack() {
	var frame [9 << 10]byte
	runtime.KeepAlive(&frame)
}

// ReadNow reads without waiting. It returns EAGAIN if no complete record has arrived. See socket.Conn.BeginNow for fd
// and arrived. The handshake must be complete.
func (c *conn) ReadNow(fd uintptr, arrived bool, p []byte) (int, error) {
	c.socket.BeginNow(fd, arrived)
	n, err := c.Conn.Read(p)
	c.socket.EndNow()
	if n > 0 {
		err = nil // the next record is incomplete, which is not an error
	}
	return n, err
}

// failed counts a failed handshake. err is the error of the first Read, because with TLS 1.3 a client refuses
// the certificate only after the server has completed the handshake.
func (c *conn) failed(err error) {
	r, state := reasonOf(err), c.ConnectionState()
	if errors.Is(err, net.ErrClosed) || (r != reasonRefused && state.HandshakeComplete) {
		return // the gateway closed the connection, or the client closed it after the handshake
	}
	// OpenSSL refuses a certificate with an alert that it doesn't encrypt, and crypto/tls fails to decrypt that.
	if state.Version == tls.VersionTLS13 && strings.HasSuffix(err.Error(), "bad record MAC") {
		r = reasonRefused
	}
	c.store.failures[r].Add(1)
	if c.store.OnFailure != nil {
		c.store.OnFailure(state.ServerName, r.String(), r <= reasonTimeout)
	}
	if plain := (tls.RecordHeaderError{}); errors.As(err, &plain) && plain.Conn != nil && isHTTP(plain.RecordHeader) {
		_ = plain.Conn.SetWriteDeadline(time.Now().Add(time.Second))
		_, _ = io.WriteString(plain.Conn, plainHTTP) // the client may be gone
	}
}

const plainHTTP = "HTTP/1.1 400 Bad Request\r\nContent-Type: text/plain\r\nConnection: close\r\n\r\n" +
	"This port needs HTTPS: use a URL that begins with https://\n"

func isHTTP(first [5]byte) bool {
	switch string(first[:]) {
	case "GET /", "HEAD ", "POST ", "PUT /", "OPTIO", "DELET", "PATCH":
		return true
	}
	return false
}

func reasonOf(err error) reason {
	var remote *net.OpError
	switch {
	case errors.Is(err, ErrNone):
		return reasonNoCertificate
	case errors.Is(err, os.ErrDeadlineExceeded):
		return reasonTimeout
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF), errors.Is(err, syscall.ECONNRESET), errors.Is(err, syscall.EPIPE):
		return reasonClosed
	case errors.As(err, new(tls.RecordHeaderError)):
		return reasonPlain
	case errors.As(err, &remote) && remote.Op == "remote error": // an alert
		return reasonRefused
	case errors.As(err, new(*tls.CertificateVerificationError)), strings.Contains(err.Error(), "client didn't provide a certificate"):
		return reasonClientCertificate
	}
	return reasonProtocol
}
