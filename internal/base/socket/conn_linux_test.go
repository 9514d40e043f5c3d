//go:build !portable

package socket_test

import (
	"net"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"grapevine/internal/base/socket"
)

func TestAckEarly(t *testing.T) {
	c, client := pair(t)
	raw, err := c.Conn.(*net.TCPConn).SyscallConn()
	if err != nil {
		t.Fatal(err)
	}
	option := func(do func(fd int) error) {
		t.Helper()
		var err error
		if controlErr := raw.Control(func(fd uintptr) { err = do(int(fd)) }); controlErr != nil || err != nil {
			t.Fatal(controlErr, err)
		}
	}
	// 0 makes the kernel delay acknowledgements.
	option(func(fd int) error { return unix.SetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_QUICKACK, 0) })
	c.AckEarly = true
	read := make(chan error, 1)
	go func() {
		_, err := c.Read(make([]byte, 1))
		read <- err
	}()
	for quick, deadline := 0, time.Now().Add(5*time.Minute); quick == 0; time.Sleep(time.Millisecond) {
		option(func(fd int) (err error) {
			quick, err = unix.GetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_QUICKACK)
			return err
		})
		if time.Now().After(deadline) {
			t.Fatal("acknowledgements are still delayed")
		}
	}
	if _, err := client.Write([]byte("x")); err != nil {
		t.Fatal(err)
	}
	if err := <-read; err != nil || c.AckEarly {
		t.Errorf("%v, AckEarly is still %v", err, c.AckEarly)
	}
}

func TestStatsShowUnsentData(t *testing.T) {
	c, _ := pair(t)
	if stats := socket.StatsOfConn(c.Conn); stats.Unsent || stats.Awaits {
		t.Errorf("a new connection: %+v", stats)
	}
	raw, err := c.Conn.(*net.TCPConn).SyscallConn()
	if err != nil {
		t.Fatal(err)
	}
	err = raw.Control(func(fd uintptr) { // the client doesn't read, so the buffers fill
		for block, err := make([]byte, 64<<10), error(nil); err == nil; {
			_, err = unix.Write(int(fd), block)
		}
	})
	if stats := socket.StatsOfConn(c.Conn); err != nil || !stats.Unsent {
		t.Errorf("a full connection: %+v, %v", stats, err)
	}
}
