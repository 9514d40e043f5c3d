package listeners

import (
	"context"
	"maps"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"grapevine/agent/drain/floating"
	"grapevine/gateway"
	"grapevine/gateway/exchange"
	"grapevine/gateway/http1"
	"grapevine/internal/base/sleep"
	"grapevine/internal/base/sockdiag"
)

// dismissEvery is the interval at which Dismiss looks for idle connections. Polling costs a request nothing, unlike a
// notification whenever a connection becomes idle.
const dismissEvery = 100 * time.Millisecond

// stalledAfter is how long a client may take no data from a closed connection until it is given up. A slow reader takes data
// in bursts, whenever its own buffer has room.
const stalledAfter = 20 * time.Second

// Dismiss keeps closing the clients' connections whenever they are between two requests, until ctx is done. It also ends
// subscriptions, such as WebSockets, at times that are distributed over spread. The listeners stay open. Call it after
// GiveNotice.
func (s *Servers) Dismiss(ctx context.Context, spread time.Duration) {
	var ending sync.WaitGroup
	defer ending.Wait()
	ending.Go(func() { gateway.EndSubscriptions(ctx, s.main, spread) })
	for ok := true; ok; ok = sleep.For(ctx, dismissEvery) {
		for _, server := range s.main.all() {
			server.Dismiss()
		}
	}
}

// DismissEarlier is like Dismiss, but spares the clients that are served meanwhile. It closes only the HTTP/1.1 connections
// that become idle, and ends only the subscriptions whose requests have arrived before a time. Call it after Dismiss.
func (s *Servers) DismissEarlier(ctx context.Context, before time.Time) {
	var ending sync.WaitGroup
	defer ending.Wait()
	ending.Go(func() { gateway.EndSubscriptions(ctx, gateway.StartedBefore(s.main, before), 0) })
	for ok := true; ok; ok = sleep.For(ctx, dismissEvery) {
		for _, server := range s.tcpServers() {
			server.CloseIdle()
		}
	}
}

func (s *Servers) tcpServers() []*http1.Server { return append(s.main.named.all(), s.main.tcp) }

// Redirect redirects the long polls at some local addresses, and all with HTTP/3. It returns their number.
func (s *Servers) Redirect(polls *gateway.LongPolls, at []netip.Addr) int {
	peers := map[netip.AddrPort]bool{}
	for _, server := range s.tcpServers() {
		for _, peer := range server.Peers(at) {
			peers[peer] = true
		}
	}
	return polls.Redirect(func(r *exchange.Request) bool { return peers[r.Peer] || strings.HasPrefix(r.Protocol, "HTTP/3") })
}

// Open counts the open connections that were accepted before a time, at one of the local addresses in at. If at is empty, all
// addresses count.
func (s *Servers) Open(before time.Time, at []netip.Addr) (n int) {
	for _, server := range s.main.all() {
		n += server.Open(before, at)
	}
	return n
}

// Sending returns the ids of the connections that the servers have closed, but whose clients are still receiving what the kernel
// has buffered. at is as for Open.
func (s *Servers) Sending(at []netip.Addr) (ids map[uint64]bool, err error) {
	closed, err := s.unacknowledged()
	ids = map[uint64]bool{}
	for _, c := range closed {
		if c.Stalled < stalledAfter && (len(at) == 0 || slices.Contains(at, c.Local.Addr())) {
			ids[c.ID] = true
		}
	}
	return ids, err
}

// Stalled counts the connections that Sending leaves out because their clients take no data.
func (s *Servers) Stalled() int {
	closed, _ := s.unacknowledged() // Sending returns the error
	return len(slices.DeleteFunc(closed, func(c sockdiag.Socket) bool { return c.Stalled < stalledAfter }))
}

// unacknowledged returns the listeners' closed sockets that still have data for their clients.
func (s *Servers) unacknowledged() ([]sockdiag.Socket, error) {
	closed, err := sockdiag.Closed()
	listening := s.addresses()
	return slices.DeleteFunc(closed, func(c sockdiag.Socket) bool {
		return c.SendQueue <= 1 || !slices.ContainsFunc(listening, func(l netip.AddrPort) bool {
			return l.Port() == c.Local.Port() && (l.Addr().IsUnspecified() || l.Addr() == c.Local.Addr())
		})
	}), err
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

// Delay makes new connections to some addresses wait until end is called, as well as all new connections with HTTP/3. Call end
// after an error too.
func (s *Servers) Delay(addresses []netip.Addr) (end func(), err error) {
	sockets, err := s.Sockets()
	if err != nil {
		return func() {}, err
	}
	endTCP, err := floating.Delay(sockets, addresses)
	for _, socket := range sockets {
		socket.Close()
	}
	if s.main.udp == nil {
		return endTCP, err
	}
	endUDP := s.main.udp.Delay()
	return func() {
		endTCP()
		endUDP()
	}, err
}

// Port returns the port of the listener http.
func (s *Servers) Port() uint16 {
	address, _ := s.o.HTTP.Addr().(*net.TCPAddr)
	return address.AddrPort().Port()
}
