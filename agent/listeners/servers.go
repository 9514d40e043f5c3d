// Package listeners owns the servers through which clients reach a node's gateway. A stop, a restart and a drain are lists of
// its steps:
//
//	stop     GiveNotice, then Stop or StopWithStandIn
//	restart  GiveNotice, Sockets, StopHTTP3, Pause, StandIn if no other process serves, Finish
//	drain    GiveNotice, Delay while a floating address moves, Dismiss, and WithdrawNotice at its end
//
// One goroutine takes the steps of a list, and each stops waiting when its context is done. Any goroutine may count and abort.
package listeners

import (
	"context"
	"log/slog"
	"net"
	"net/netip"
	"time"

	"grapevine/gateway"
	"grapevine/gateway/http1"
	"grapevine/gateway/http3"
	"grapevine/internal/base/sleep"
)

// Options configure Servers.
type Options struct {
	Gateway *gateway.Gateway
	HTTP    net.Listener
	HTTPS   net.Listener   // may be nil
	HTTP3   net.PacketConn // may be nil
	Named   *Named
	// ResetKey returns the field of http3.Server. It is called only with HTTP3.
	ResetKey func() *[32]byte
	// StopTimeout is how long a stopping server waits for its requests.
	StopTimeout time.Duration
	Logger      *slog.Logger
}

// Servers are the servers of all of the proxy's listeners.
type Servers struct {
	o    Options
	main serverGroup
}

// New returns servers that accept connections after Start.
func New(o Options) *Servers {
	s := &Servers{o: o}
	s.main = serverGroup{tcp: s.newTCPServer(), named: o.Named}
	if o.HTTP3 != nil {
		g := o.Gateway
		s.main.udp = &http3.Server{Handler: g, Refuse: g.Refuse, KeepAlive: g.KeepAlive, Limits: g.Limits, ResetKey: o.ResetKey()}
	}
	return s
}

func (s *Servers) newTCPServer() *http1.Server {
	server := s.o.Gateway.Server()
	server.Logger = s.o.Logger.With("listener", "http")
	return server
}

// Start serves all listeners. start must run its argument in a new goroutine, which ends when the server stops.
func (s *Servers) Start(start func(serve func() error)) {
	certificates := s.o.Gateway.Certificates()
	start(func() error { return s.main.tcp.Serve(s.o.HTTP) })
	if s.o.HTTPS != nil {
		start(func() error { return s.main.tcp.Serve(certificates.Listen(s.o.HTTPS)) })
	}
	s.main.named.Start()
	if s.main.udp != nil {
		start(func() error { return s.main.udp.Serve(s.o.HTTP3, certificates.Config()) })
	}
}

// Connections counts the connections of clients, without the connections of stand-ins.
func (s *Servers) Connections() int {
	n := s.main.tcpConnections()
	if s.main.udp != nil {
		n += s.main.udp.Connections()
	}
	return n
}

// Ping returns unless the server of the default TCP listeners hangs.
func (s *Servers) Ping() { s.main.tcp.Connections() }

// Abort implements gateway.Aborter.
func (s *Servers) Abort(match func(by any, client netip.Addr) bool) int { return s.main.Abort(match) }

// MinNotice is the least time for which responses announce the end of their connections, before idle ones are closed.
const MinNotice = 1500 * time.Millisecond

// GiveNotice waits for grace, while the listeners still accept connections. From now on, each HTTP/1.1 connection is closed
// after its next response, which announces this to the client. So when the servers stop, only connections that were idle
// during the whole wait are closed without an announcement.
func (s *Servers) GiveNotice(ctx context.Context, grace time.Duration) {
	s.main.closeAfterResponses()
	sleep.For(ctx, grace)
}

// WithdrawNotice undoes GiveNotice.
func (s *Servers) WithdrawNotice() {
	s.main.tcp.KeepAfterResponses()
	s.main.named.KeepAfterResponses()
}
