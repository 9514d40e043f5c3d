//go:build !portable

package localuser

import (
	"bytes"
	"encoding/binary"
	"net"
	"os"

	"golang.org/x/sys/unix"
)

// Supported is true on systems where Of can find a user.
const Supported = true

// overflowUID stands for all users that a user namespace doesn't map. See user_namespaces(7).
const overflowUID = 65534

// socketID is inet_diag_sockid of sock_diag(7). Ports and addresses are in network byte order.
type socketID struct {
	Port, PeerPort       [2]byte
	Address, PeerAddress [16]byte
	Interface            uint32
	Cookie               uint64
}

// diagRequest is a netlink message with an inet_diag_req_v2.
type diagRequest struct {
	Header           unix.NlMsghdr
	Family, Protocol uint8
	_                [6]byte // extensions, padding and states
	ID               socketID
}

// diagResponse is a netlink message with an inet_diag_msg.
type diagResponse struct {
	Header        unix.NlMsghdr
	Family, State uint8
	_             [2]byte // timer and retransmissions
	ID            socketID
	_             [12]byte // expiry and the lengths of the queues
	UID, Inode    uint32
}

// Of returns the user who owns the other end of a TCP connection. It finds none if that end is closed, or is outside this
// network namespace.
func Of(conn net.Conn) (uid int, found bool) {
	tcp, isTCP := conn.(*net.TCPConn)
	if !isTCP {
		return 0, false
	}
	peer, err := lookUp(tcp.RemoteAddr().(*net.TCPAddr), tcp.LocalAddr().(*net.TCPAddr))
	switch {
	case err != nil || peer.Header.Type != unix.SOCK_DIAG_BY_FAMILY:
		return 0, false
	case peer.Inode == 0: // the kernel names root as the owner of a closed socket
		return 0, false
	case peer.State == unix.BPF_TCP_LISTEN: // without a connection, the kernel returns a listener on the same port
		return 0, false
	case !isConnected(tcp): // after a reset, another user's connection can have the same ports
		return 0, false
	case peer.UID == overflowUID && !mapsAllUsers():
		return 0, false
	}
	return int(peer.UID), true
}

// lookUp asks the kernel for the TCP socket that is connected from one address to another.
func lookUp(from, to *net.TCPAddr) (response diagResponse, err error) {
	request := diagRequest{Family: unix.AF_INET6, Protocol: unix.IPPROTO_TCP}
	request.Header = unix.NlMsghdr{Len: uint32(binary.Size(request)), Type: unix.SOCK_DIAG_BY_FAMILY, Flags: unix.NLM_F_REQUEST}
	address, peerAddress := from.IP, to.IP
	if address.To4() != nil {
		request.Family = unix.AF_INET
		address, peerAddress = address.To4(), peerAddress.To4()
	}
	copy(request.ID.Address[:], address)
	copy(request.ID.PeerAddress[:], peerAddress)
	binary.BigEndian.PutUint16(request.ID.Port[:], uint16(from.Port))
	binary.BigEndian.PutUint16(request.ID.PeerPort[:], uint16(to.Port))
	request.ID.Cookie = 1<<64 - 1 // INET_DIAG_NOCOOKIE
	message, err := binary.Append(nil, binary.NativeEndian, request)
	if err != nil {
		return response, err
	}

	fd, err := unix.Socket(unix.AF_NETLINK, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, unix.NETLINK_SOCK_DIAG)
	if err != nil {
		return response, err
	}
	defer unix.Close(fd)
	if _, err := unix.Write(fd, message); err != nil {
		return response, err
	}
	// The kernel has responded during the write. It drops the attributes that don't fit.
	buffer := make([]byte, binary.Size(response))
	n, _, err := unix.Recvfrom(fd, buffer, unix.MSG_DONTWAIT)
	if err != nil {
		return response, err
	}
	_, err = binary.Decode(buffer[:n], binary.NativeEndian, &response)
	return response, err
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
