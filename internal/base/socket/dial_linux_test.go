//go:build !portable

package socket

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// fullListener returns a listener that ignores new connections until one is accepted.
func fullListener(t *testing.T) net.Listener {
	t.Helper()
	l, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	raw, _ := l.SyscallConn()
	_ = raw.Control(func(fd uintptr) { _ = unix.Listen(int(fd), 0) })
	first, err := Dial(t.Context(), new(net.Dialer), l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { first.Close() })
	_ = raw.Control(func(fd uintptr) { _, _ = unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}}, -1) })
	return l
}

func TestDialFailsLikePackageNet(t *testing.T) {
	full := fullListener(t).Addr().(*net.TCPAddr)
	forbid := func(string, string, syscall.RawConn) error { return errors.New("forbidden") }
	for _, row := range []struct {
		host    string
		dialer  net.Dialer
		timeout time.Duration
	}{
		{"127.0.0.2", net.Dialer{}, time.Hour},
		{"127.0.0.1", net.Dialer{}, 20 * time.Millisecond},
		{"127.0.0.1", net.Dialer{Control: forbid}, time.Hour},
	} {
		address := fmt.Sprint(row.host, ":", full.Port)
		ctx, cancel := context.WithTimeout(t.Context(), row.timeout)
		_, got := Dial(ctx, &row.dialer, address)
		_, want := row.dialer.DialContext(ctx, "tcp", address)
		cancel()
		if got == nil || got.Error() != fmt.Sprint(want) {
			t.Errorf("got %v, want %v", got, want)
		}
	}
}

func TestDialWaitsForALatePeer(t *testing.T) {
	t.Parallel()
	l := fullListener(t)
	time.AfterFunc(20*time.Millisecond, func() {
		for range 2 {
			if conn, err := l.Accept(); err == nil {
				fmt.Fprint(conn, "hello")
				conn.Close()
			}
		}
	})
	ctx, cancel := context.WithCancel(t.Context())
	conn, err := Dial(ctx, new(net.Dialer), l.Addr().String())
	cancel()
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if got := localPort(conn.(*TCP).fd); got != conn.LocalAddr().(*net.TCPAddr).Port {
		t.Errorf("got the port %d for %s", got, conn.LocalAddr())
	}
	if got, err := io.ReadAll(conn); string(got) != "hello" {
		t.Errorf("got %q, %v", got, err)
	}
}
