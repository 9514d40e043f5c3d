// Package porttest reserves ports for tests that restart a server.
package porttest

import (
	"errors"
	"fmt"
	"net"
	"runtime"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"
)

// Reserve returns an address on loopback that the system assigns to no other TCP socket until the test ends. So the
// address stays free while its server is down. Its UDP port is free when Reserve returns. Without Linux, a socket can't
// share its port with a server, so the address is only free when Reserve returns.
func Reserve(t testing.TB) string {
	t.Helper()
	for {
		address := &unix.SockaddrInet4{Addr: [4]byte{127, 0, 0, 1}}
		fd, err := unix.Socket(unix.AF_INET, unix.SOCK_STREAM, 0)
		if err != nil {
			t.Fatal(err)
		}
		unix.CloseOnExec(fd)
		if runtime.GOOS != "linux" {
			defer unix.Close(fd)
		} else {
			t.Cleanup(func() { unix.Close(fd) })
		}
		// The socket is bound, but does not listen. With SO_REUSEADDR, which package net also sets, a server can still
		// listen on the port.
		err = errors.Join(unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_REUSEADDR, 1), unix.Bind(fd, address))
		bound, nameErr := unix.Getsockname(fd)
		if err = errors.Join(err, nameErr); err != nil {
			t.Fatal(err)
		}
		reserved := fmt.Sprintf("127.0.0.1:%d", bound.(*unix.SockaddrInet4).Port)
		if isFreeForUDP(reserved) {
			return reserved
		}
	}
}

func isFreeForUDP(address string) bool {
	syscall.ForkLock.RLock() // a new child process would keep the port in use for a moment
	defer syscall.ForkLock.RUnlock()
	conn, err := net.ListenPacket("udp", address)
	if err == nil {
		conn.Close()
	}
	return !errors.Is(err, unix.EADDRINUSE)
}
