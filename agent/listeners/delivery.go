package listeners

import (
	"context"
	"maps"
	"net"
	"net/netip"
	"slices"
	"time"

	"grapevine/internal/base/sleep"
	"grapevine/internal/base/sockdiag"
	"grapevine/internal/base/xslices"
)

// This file finds out whether clients still receive responses. The servers know their open connections, but only the kernel knows
// the data that a client has not acknowledged, and whether the client still takes any.

// A client takes data in bursts, whenever its buffers have room. A proxy can buffer megabytes, and so pauses for a minute in front
// of a slow client. So the patience with a response grows with the data that has been taken.
const (
	minPatience = 15 * time.Second
	maxPatience = 2 * time.Minute
	// patienceRate is the number of bytes that add a second.
	patienceRate = 64 << 10
)

// hasStalled reports whether the peer of a socket is gone, or has stopped reading.
func hasStalled(s sockdiag.Socket) bool {
	patience := min(minPatience+time.Duration(s.Acknowledged/patienceRate)*time.Second, maxPatience)
	return s.Silent > minPatience || s.Paused > patience
}

// Open counts the open connections that were accepted before a time, at one of the given local addresses. If none is given, all
// addresses count. It leaves out the connections whose clients have stalled.
func (s *Servers) Open(before time.Time, at []netip.Addr) (n int) {
	sockets, _ := s.unacknowledged(at) // Sending returns the error
	stalled := map[[2]netip.AddrPort]bool{}
	for _, socket := range sockets {
		stalled[[2]netip.AddrPort{socket.Local, socket.Peer}] = hasStalled(socket)
	}
	isCounted := func(local, remote netip.AddrPort) bool {
		return isAt(at, local) && !stalled[[2]netip.AddrPort{local, remote}]
	}
	for _, server := range s.tcpServers() {
		n += server.Open(before, isCounted)
	}
	if s.main.udp != nil {
		n += s.main.udp.Open(before)
	}
	return n
}

// Sending returns the ids of the connections that the servers have closed, but whose clients are still receiving what the kernel
// has buffered. The addresses select connections as for Open.
func (s *Servers) Sending(at []netip.Addr) (ids map[uint64]bool, err error) {
	sockets, err := s.unacknowledged(at)
	ids = map[uint64]bool{}
	for _, socket := range sockets {
		if socket.IsClosed && !hasStalled(socket) {
			ids[socket.ID] = true
		}
	}
	return ids, err
}

// Stalled counts the connections that Open and Sending leave out because their clients take no data.
func (s *Servers) Stalled() int {
	sockets, _ := s.unacknowledged(nil) // Sending returns the error
	return len(xslices.Without(sockets, func(s sockdiag.Socket) bool { return !hasStalled(s) }))
}

// unacknowledged returns the listeners' sockets that still have data for their clients. The addresses select them as for Open.
func (s *Servers) unacknowledged(at []netip.Addr) ([]sockdiag.Socket, error) {
	listening := s.addresses()
	return sockdiag.Connected(func(c sockdiag.Socket) bool {
		return c.SendQueue > 1 && isAt(at, c.Local) && slices.ContainsFunc(listening, func(l netip.AddrPort) bool {
			return l.Port() == c.Local.Port() && (l.Addr().IsUnspecified() || l.Addr() == c.Local.Addr())
		})
	})
}

func isAt(at []netip.Addr, local netip.AddrPort) bool {
	return len(at) == 0 || slices.Contains(at, local.Addr())
}

// addresses returns the addresses of the TCP listeners.
func (s *Servers) addresses() (all []netip.AddrPort) {
	for _, socket := range s.sockets() {
		if socket.Listener == nil {
			continue
		}
		if tcp, is := socket.Listener.Addr().(*net.TCPAddr); is {
			all = append(all, netip.AddrPortFrom(tcp.AddrPort().Addr().Unmap().WithZone(""), tcp.AddrPort().Port()))
		}
	}
	return all
}

// AwaitReceived waits until Open returns 0 for these arguments, and the clients have received what was sent on the closed
// connections. It returns false if ctx is done first. If the kernel doesn't answer, it waits only for Open.
func (s *Servers) AwaitReceived(ctx context.Context, before time.Time, at []netip.Addr) bool {
	for s.Open(before, at) > 0 {
		if !sleep.For(ctx, dismissEvery) {
			return false
		}
	}
	awaited, _ := s.Sending(at) // the drain's state reports the error
	for len(awaited) > 0 {
		if !sleep.For(ctx, dismissEvery) {
			return false
		}
		sending, _ := s.Sending(at) // it may have connections that were accepted later
		maps.DeleteFunc(awaited, func(id uint64, _ bool) bool { return !sending[id] })
	}
	return true
}
