// Package sockdiag asks the kernel for the TCP sockets of this network namespace, with sock_diag(7). That includes sockets
// which no process has open any more. Systems other than Linux report none.
package sockdiag

import (
	"net/netip"
	"time"
)

// Socket is a TCP socket.
type Socket struct {
	ID          uint64 // no other socket has it until the next boot
	Local, Peer netip.AddrPort
	Listens     bool
	IsClosed    bool // its sending side is closed, which the peer has not acknowledged
	UID         int
	IsOrphan    bool // no process has it open
	SendQueue   int  // the bytes that the peer has not acknowledged; the end of the stream counts as one

	// Only Connected sets these.
	Acknowledged uint64        // the bytes that the peer has received
	Paused       time.Duration // since data was last sent
	Silent       time.Duration // since the peer's last acknowledgement, if the kernel keeps asking it in vain; otherwise 0
}
