package tlsconn

import (
	"io"
	"net"
	"sync/atomic"
	"syscall"

	"grapevine/internal/base/socket"
)

// source is where a transport gets the bytes that crypto/tls asks for.
type source uint8

const (
	fromConn       source = iota // waits for them
	fromDescriptor               // takes what has arrived
	fromNowhere                  // returns EAGAIN, after which crypto/tls can continue
)

// transport is the connection below crypto/tls.
type transport struct {
	net.Conn
	direct socket.Conn
	raw    syscall.RawConn // nil without a descriptor

	source  source
	fd      uintptr // for fromDescriptor
	full    bool    // the last read from fd has filled its buffer
	records records

	sealing bool // Write appends to sealed
	sealed  []byte
	hurried atomic.Bool // Write doesn't wait
}

func (t *transport) init(conn net.Conn) {
	if t.Conn = conn; t.direct.Init(conn) {
		t.Conn = &t.direct
		t.raw, _ = conn.(syscall.Conn).SyscallConn() // it has worked in Init
	}
}

// NetConn is for socket.Innermost.
func (t *transport) NetConn() net.Conn { return t.Conn }

func (t *transport) Read(p []byte) (n int, err error) {
	switch t.source {
	case fromConn:
		n, err = t.Conn.Read(p)
	case fromDescriptor:
		n, err = t.readNow(p)
	default:
		return 0, syscall.EAGAIN
	}
	t.records.pass(p[:n])
	return n, err
}

func (t *transport) readNow(p []byte) (int, error) {
	n, errno := socket.Receive(t.fd, p, 0)
	switch {
	case errno != 0:
		return 0, errno
	case n == 0:
		return 0, io.EOF
	}
	t.full = n == len(p)
	return n, nil
}

func (t *transport) Write(p []byte) (int, error) {
	switch {
	case t.sealing:
		t.sealed = append(t.sealed, p...)
		return len(p), nil
	case t.hurried.Load():
		return t.writeNow(p)
	}
	return t.Conn.Write(p)
}

func (t *transport) writeNow(p []byte) (n int, err error) {
	err = t.raw.Control(func(fd uintptr) { n, _ = socket.Send(fd, p, 0) })
	if err == nil && n < len(p) {
		return 0, io.ErrShortWrite
	}
	return n, err
}

// records finds the ends of the records in the received bytes, because crypto/tls doesn't tell whether it holds a part
// of one.
type records struct {
	header [5]byte // type, version and length (RFC 8446 §5.1)
	have   int     // bytes in header
	left   int     // bytes of the current record that follow
	// unread is at least the number of complete records that crypto/tls still holds. Asking it would allocate memory.
	unread int
}

func (r *records) pass(p []byte) {
	for len(p) > 0 {
		if r.left > 0 {
			n := min(r.left, len(p))
			r.left, p = r.left-n, p[n:]
		} else {
			n := copy(r.header[r.have:], p)
			if r.have, p = r.have+n, p[n:]; r.have == len(r.header) {
				r.have, r.left = 0, int(r.header[3])<<8|int(r.header[4])
			}
		}
		if r.between() {
			r.unread++
		}
	}
}

func (r *records) between() bool { return r.have == 0 && r.left == 0 }
