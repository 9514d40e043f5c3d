package listeners

import (
	"context"
	"net"
	"net/netip"
	"strings"
	"sync"
	"time"

	"grapevine/agent/drain/floating"
	"grapevine/gateway"
	"grapevine/gateway/exchange"
	"grapevine/gateway/http1"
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
		for _, peer := range server.Peers(func(local, _ netip.AddrPort) bool { return isAt(at, local) }) {
			peers[peer] = true
		}
	}
	return polls.Redirect(func(r *exchange.Request) bool { return peers[r.Peer] || strings.HasPrefix(r.Protocol, "HTTP/3") })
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
