package api

import (
	"net"
	"time"

	"grapevine/internal/base/socket"
)

// boundUnsent closes the connection if sent data is not acknowledged within bound (tcp(7), RFC 5482).
func boundUnsent(conn *net.TCPConn, bound time.Duration) error {
	raw, err := conn.SyscallConn()
	if err != nil {
		return err
	}
	controlErr := raw.Control(func(fd uintptr) { err = socket.LimitSilence(fd, bound) })
	if controlErr != nil {
		return controlErr
	}
	return err
}
