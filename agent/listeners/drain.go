package listeners

import (
	"context"
	"net"
	"net/netip"
	"sync"
	"time"

	"grapevine/agent/drain/floating"
	"grapevine/gateway"
	"grapevine/internal/base/sleep"
)

// dismissEvery is the interval at which Dismiss looks for idle connections. Polling costs a request nothing, unlike a
// notification whenever a connection becomes idle.
const dismissEvery = 100 * time.Millisecond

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

// Open counts the open connections that were accepted before a time, at one of the local addresses in at. If at is empty, all
// addresses count.
func (s *Servers) Open(before time.Time, at []netip.Addr) (n int) {
	for _, server := range s.main.all() {
		n += server.Open(before, at)
	}
	return n
}

// AwaitClosed waits until Open returns 0 for these arguments. It returns false if ctx is done first.
func (s *Servers) AwaitClosed(ctx context.Context, before time.Time, at []netip.Addr) bool {
	for s.Open(before, at) > 0 {
		if !sleep.For(ctx, dismissEvery) {
			return false
		}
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
