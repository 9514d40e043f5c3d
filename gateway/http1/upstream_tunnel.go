package http1

import (
	"bytes"
	"net"
	"net/http"
	"slices"
	"sync"
	"syscall"

	"grapevine/gateway/exchange"
	"grapevine/internal/base/socket"
)

// tunnel is a connection that has switched to another protocol. Bytes that arrived together with the 101 are
// read first. Reading, writing and closing may be done by different goroutines.
type tunnel struct {
	net.Conn
	direct  socket.Conn // reads Conn if that has no TLS
	early   bytes.Reader
	close   sync.Once
	pool    *linkPool
	link    *link
	unwatch func() bool
}

// acceptSwitch makes the connection the response's tunnel if its protocol is the requested one.
func (a *upstreamAttempt) acceptSwitch() error {
	switch {
	case a.x.Request.Upgrade == "" || !exchange.EqualName(a.head.protocol, a.x.Request.Upgrade):
		return errSwitched
	case a.expects100 || !a.sender.finish():
		return errSwitchedEarly
	case !a.link.clearDeadline() || !a.link.reset():
		return errLinkEnded
	}
	t := &tunnel{Conn: a.link.conn, pool: a.u.pool, link: a.link, unwatch: a.unwatch}
	t.early.Reset(bytes.Clone(a.buf[a.from:a.to]))
	t.direct.Init(t.Conn)
	a.from = a.to
	a.link, a.unwatch = nil, nil
	a.body = NoBody
	a.moveHead()
	a.fillResponse()
	a.dropPage()
	a.x.Response.Status, a.x.Response.Tunnel = http.StatusSwitchingProtocols, t
	return nil
}

// moveHead copies the response's head out of the page, which a tunnel would keep for long.
func (a *upstreamAttempt) moveHead() {
	h := &a.head
	size := len(h.Phrase)
	for _, f := range h.Fields {
		size += len(f.Name) + len(f.Value)
	}
	memory := make([]byte, 0, size)
	move := func(b []byte) []byte {
		memory = append(memory, b...)
		return slices.Clip(memory[len(memory)-len(b):])
	}
	h.Phrase, h.Fields, h.Trailers = move(h.Phrase), slices.Clone(h.Fields), nil
	for i, f := range h.Fields {
		h.Fields[i] = exchange.Field{Name: move(f.Name), Value: move(f.Value)}
	}
}

// Socket implements asyncread.Socket.
func (t *tunnel) Socket() syscall.RawConn {
	if t.link.rawIO.tls != nil {
		return t.link.raw
	}
	return t.direct.Socket()
}

// ReadNow implements asyncread.Socket.
func (t *tunnel) ReadNow(fd uintptr, arrived bool, p []byte) (int, error) {
	switch {
	case t.early.Len() > 0:
		return t.early.Read(p)
	case t.link.rawIO.tls != nil:
		return t.link.rawIO.tls.ReadNow(fd, p)
	}
	return t.direct.ReadNow(fd, arrived, p)
}

// Read reads the early bytes, then the connection.
func (t *tunnel) Read(p []byte) (int, error) {
	if t.early.Len() > 0 {
		return t.early.Read(p)
	}
	return t.Conn.Read(p)
}

// CloseWrite tells the destination that no more bytes follow. If the connection doesn't support that, it is
// closed.
func (t *tunnel) CloseWrite() error {
	if half, ok := t.Conn.(interface{ CloseWrite() error }); ok {
		return half.CloseWrite()
	}
	return t.Close()
}

// Close closes the connection. It can be called more than once.
func (t *tunnel) Close() error {
	t.close.Do(func() {
		if t.unwatch != nil {
			t.unwatch()
		}
		t.pool.drop(t.link)
	})
	return nil
}
