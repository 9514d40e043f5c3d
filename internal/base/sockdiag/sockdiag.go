// Package sockdiag asks the kernel for the TCP sockets of this network namespace, with sock_diag(7). That includes sockets
// which no process has open any more. Systems other than Linux report none.
package sockdiag

import (
	"net/netip"
	"time"
)

// Socket is a TCP socket.
type Socket struct {
	ID        uint64 // no other socket has it until the next boot
	Local     netip.AddrPort
	Listens   bool
	UID       int
	IsOrphan  bool // no process has it open
	SendQueue int  // the bytes that the peer has not acknowledged; the end of the stream counts as one
	// Stalled is how long the peer has taken no data. Only Closed sets it.
	Stalled time.Duration
}
