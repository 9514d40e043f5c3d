package agent

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"grapevine/agent/cluster"
)

// portTries is the number of attempts to find a TCP port whose UDP port is free too, if the system chooses the
// port.
const portTries = 16

// packetBuffer is the size of the UDP socket's receive buffer, as in memberlist's own transport. The leader of a large
// cluster gets 20,000 reports a second, which would fill Linux's default buffer in a pause of 10 ms.
const packetBuffer = 2 << 20

// maxUnsent is how many bytes the kernel accepts for a connection beyond those that are on their way. By default it accepts
// megabytes, and the writer then sees no progress while a slow link sends them.
const maxUnsent = 64 << 10

// limitUnsent sets maxUnsent on a socket. Accepted connections inherit it from their listener.
func limitUnsent(_, _ string, c syscall.RawConn) error {
	return c.Control(func(fd uintptr) {
		_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_NOTSENT_LOWAT, maxUnsent) // some sandboxes lack the option
	})
}

// listenPort opens a TCP port and the UDP port of the same number.
func listenPort(address string) (cluster.Port, error) {
	dialer := &net.Dialer{Timeout: 10 * time.Second, Control: limitUnsent}
	port := cluster.Port{Dial: func(ctx context.Context, address string) (net.Conn, error) {
		return dialer.DialContext(ctx, "tcp", address)
	}}
	listening := net.ListenConfig{Control: limitUnsent}
	var err error
	for range portTries {
		if port.Listener, err = listening.Listen(context.Background(), "tcp", address); err != nil {
			return port, bindError(err)
		}
		if port.Packets, err = net.ListenPacket("udp", port.Listener.Addr().String()); err == nil {
			_ = port.Packets.(*net.UDPConn).SetReadBuffer(packetBuffer) // the system may allow less, which suits small clusters
			return port, nil
		}
		err = errors.Join(bindError(err), port.Listener.Close())
		if _, number, _ := net.SplitHostPort(address); number != "0" {
			break
		}
	}
	return port, fmt.Errorf("UDP: %w", err)
}

// lateHandler is an http.Handler that is set later. Earlier requests wait for it.
type lateHandler struct {
	known   chan struct{}
	handler http.Handler
}

// set sets the handler. It must be called only once.
func (l *lateHandler) set(handler http.Handler) {
	l.handler = handler
	close(l.known)
}

func (l *lateHandler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	select {
	case <-l.known:
		l.handler.ServeHTTP(w, r)
	case <-r.Context().Done():
	}
}
