package http1

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"net"
	"net/netip"
	"os"
	"strings"
	"syscall"
	"time"

	"github.com/pires/go-proxyproto"

	"grapevine/internal/base/socket"
)

// A PROXY protocol header precedes everything else on a connection, including the TLS handshake. It is read
// directly from the socket, without any byte after it, so that the rest of the connection can be read as usual.

const (
	// proxyV1 is the beginning of a version 1 header, which is a line of at most maxProxyV1 bytes. The space
	// distinguishes it from an HTTP method.
	proxyV1    = "PROXY "
	maxProxyV1 = 107
	// proxyV2 is the beginning of a version 2 header. Its fixed part has proxyV2Fixed bytes. The last two of
	// these are the length of the rest.
	proxyV2      = "\r\n\r\n\x00\r\nQUIT\n"
	proxyV2Fixed = 16
)

var errLongProxyHeader = errors.New("the header is too long")

// readProxyHeader reads a PROXY protocol header if the peer is allowed to send one. If there is one, it sets the
// client's address from it. It returns false if the connection must be closed.
func (c *conn) readProxyHeader() bool {
	allows := c.s.ProxyProtocol
	if c.secure != nil && c.s.ProxyProtocolTLS != nil {
		allows = c.s.ProxyProtocolTLS
	}
	if allows == nil || c.poll.socket == nil || !allows(c.peer.Addr()) {
		return true
	}
	c.armRead(c.s.headTimeout())
	header, err := receiveProxyHeader(c.poll.socket)
	if !c.restRead() || errors.Is(err, net.ErrClosed) || errors.Is(err, os.ErrDeadlineExceeded) {
		return false
	}
	if err == nil && header != nil {
		err = c.useProxyHeader(header)
	}
	if err != nil {
		c.s.logProxyHeader(c.peer, err)
		return false
	}
	return true
}

// useProxyHeader sets the peer to the client's address in a header. It leaves the peer unchanged if the proxy
// connects for itself, for example for a health check, or if the client has no IP address.
func (c *conn) useProxyHeader(b []byte) error {
	header, err := proxyproto.Read(bufio.NewReader(bytes.NewReader(b)))
	if err != nil {
		return err
	}
	if source, _, ok := header.TCPAddrs(); ok && header.Command.IsProxy() {
		client := source.AddrPort()
		c.peer = netip.AddrPortFrom(client.Addr().Unmap(), client.Port())
	}
	return nil
}

// logProxyHeader logs an invalid header, but at most once per acceptQuiet.
func (s *Server) logProxyHeader(peer netip.AddrPort, err error) {
	s.mu.Lock()
	due := time.Since(s.proxyLogged) >= acceptQuiet
	if due {
		s.proxyLogged = time.Now()
	}
	s.mu.Unlock()
	if due {
		s.logger().Warn("connection closed: its PROXY protocol header is not valid", "peer", peer.String(), "err", err)
	}
}

// receiveProxyHeader waits for the first bytes of a connection. If they are a PROXY protocol header, it removes
// the header from the socket and returns it.
func receiveProxyHeader(conn syscall.RawConn) (header []byte, err error) {
	waitErr := conn.Read(func(fd uintptr) (done bool) {
		p := pages.Get().(*page)
		defer p.release()
		n, errno := socket.Receive(fd, p.b[:], syscall.MSG_PEEK)
		if n <= 0 || errno != 0 {
			return errno != syscall.EAGAIN // after EAGAIN, wait; otherwise, the next read returns the end or the error
		}
		switch size := proxyHeaderSize(p.b[:n]); {
		case size > len(p.b):
			err = errLongProxyHeader
		case size > n:
			return false // wait for more data
		case size > 0:
			_, _ = socket.Receive(fd, p.b[:size], 0) // does not wait, because these bytes have arrived
			header = bytes.Clone(p.b[:size])
		}
		return true
	})
	return header, errors.Join(waitErr, err)
}

// isProxyHeader reports whether an invalid request is a PROXY protocol header. The parser may have skipped the
// empty line at the beginning of a version 2 header.
func isProxyHeader(b []byte) bool {
	return bytes.HasPrefix(b, []byte(proxyV1)) || bytes.HasPrefix(b, []byte(proxyV2)) || bytes.HasPrefix(b, []byte(proxyV2[2:]))
}

// proxyHeaderSize returns the size of the PROXY protocol header at the beginning of b, or 0 if there is none. If
// b is too short to determine the size, the result is larger than len(b).
func proxyHeaderSize(b []byte) int {
	switch {
	case bytes.HasPrefix(b, []byte(proxyV2)) && len(b) >= proxyV2Fixed:
		return proxyV2Fixed + int(binary.BigEndian.Uint16(b[proxyV2Fixed-2:]))
	case bytes.HasPrefix(b, []byte(proxyV1)):
		line := b[:min(len(b), maxProxyV1)]
		if end := bytes.IndexByte(line, '\n'); end >= 0 {
			return end + 1
		}
		if len(line) == maxProxyV1 {
			return maxProxyV1 // not valid
		}
		return len(b) + 1
	case strings.HasPrefix(proxyV2, string(b[:min(len(b), len(proxyV2))])), strings.HasPrefix(proxyV1, string(b)):
		return len(b) + 1
	}
	return 0
}
