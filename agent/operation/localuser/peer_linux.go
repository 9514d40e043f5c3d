//go:build !portable

package localuser

import (
	"bytes"
	"net"
	"os"

	"golang.org/x/sys/unix"

	"grapevine/internal/base/sockdiag"
)

// Supported is true on systems where Of can find a user.
const Supported = true

// overflowUID stands for all users that a user namespace doesn't map. See user_namespaces(7).
const overflowUID = 65534

// Of returns the user who owns the other end of a TCP connection. It finds none if that end is closed, or is outside this
// network namespace.
func Of(conn net.Conn) (uid int, found bool) {
	tcp, isTCP := conn.(*net.TCPConn)
	if !isTCP {
		return 0, false
	}
	peer, err := sockdiag.Find(tcp.RemoteAddr().(*net.TCPAddr).AddrPort(), tcp.LocalAddr().(*net.TCPAddr).AddrPort())
	switch {
	case err != nil:
		return 0, false
	case peer.IsOrphan: // the kernel names root as the owner of a closed socket
		return 0, false
	case peer.Listens: // without a connection, the kernel returns a listener on the same port
		return 0, false
	case !isConnected(tcp): // after a reset, another user's connection can have the same ports
		return 0, false
	case peer.UID == overflowUID && !mapsAllUsers():
		return 0, false
	}
	return peer.UID, true
}

func isConnected(conn *net.TCPConn) bool {
	raw, err := conn.SyscallConn()
	if err != nil {
		return false
	}
	controlErr := raw.Control(func(fd uintptr) { _, err = unix.Getpeername(int(fd)) })
	return controlErr == nil && err == nil
}

// mapsAllUsers reports whether the user namespace of this process has all 2³²-1 ids.
func mapsAllUsers() bool {
	ranges, err := os.ReadFile("/proc/self/uid_map")
	return err == nil && bytes.Contains(ranges, []byte(" 4294967295\n"))
}

func hasACL(path string) bool {
	_, err := unix.Getxattr(path, "system.posix_acl_access", nil)
	return err == nil
}
