package stdhttp

import (
	"context"
	"net"
	"sync"
	"syscall"
	"time"

	"grapevine/internal/base/socket"
)

// conns holds the open connections of an upstream, because a transport doesn't expose its own.
type conns struct {
	dial func(ctx context.Context, network, address string) (net.Conn, error)

	// mu guards open.
	mu   sync.Mutex
	open map[*trackedConn]struct{}
}

func (c *conns) connect(ctx context.Context, network, address string) (net.Conn, error) {
	conn, err := c.dial(ctx, network, address)
	if err != nil {
		return nil, err
	}
	limitSilence(conn)
	one := &trackedConn{Conn: conn, conns: c}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.open == nil {
		c.open = map[*trackedConn]struct{}{}
	}
	c.open[one] = struct{}{}
	return one, nil
}

// maxSilence is how long data that was sent to a destination may stay unacknowledged. After this time, the
// kernel closes the connection. Without this limit, requests could be sent on an HTTP/2 connection to an
// unreachable host for up to 15 minutes.
const maxSilence = 20 * time.Second

func limitSilence(conn net.Conn) {
	inner, ok := conn.(syscall.Conn)
	if !ok {
		return
	}
	if raw, err := inner.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) { // errors are ignored, because the connection also works without the limit
			_ = socket.LimitSilence(fd, maxSilence)
		})
	}
}

type trackedConn struct {
	net.Conn
	conns *conns
}

func (c *trackedConn) Close() error {
	c.conns.mu.Lock()
	delete(c.conns.open, c)
	c.conns.mu.Unlock()
	return c.Conn.Close()
}

// count returns the number of open connections, and how many of them keep refuses by their remote address.
func (c *conns) count(keep func(end net.Addr) bool) (open, refused int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for conn := range c.open {
		if !keep(conn.RemoteAddr()) {
			refused++
		}
	}
	return len(c.open), refused
}

// Drain stops sending requests on the connections for whose remote address keep returns false. A transport can't
// close single connections, so the transports are replaced if there are any. Connections in use close after
// their idle timeout. open is the number of connections that are still open.
func (u *Upstream) Drain(keep func(end net.Addr) bool) (open int) {
	open, refused := u.conns.count(keep)
	if refused == 0 {
		return open
	}
	u.replacing.Lock()
	defer u.replacing.Unlock()
	u.replace(u.transports.Load().lasting.IdleConnTimeout)
	open, _ = u.conns.count(keep)
	return open
}
