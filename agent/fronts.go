package agent

import (
	"context"
	"errors"
	"net"
	"net/netip"

	"grapevine/agent/internal/named"
	"grapevine/gateway"
	"grapevine/gateway/http1"
	"grapevine/gateway/http3"
	"grapevine/internal/base/xslices"
	"grapevine/internal/peer"
)

// newFront returns a server for the proxy's TCP listeners.
func (a *Agent) newFront() *http1.Server {
	server := a.gateway.Server()
	server.Logger = a.logger.With("listener", "http")
	return server
}

// fronts combines the proxy's servers. Each method applies to all of them.
type fronts struct {
	tcp   *http1.Server
	udp   *http3.Server // nil without HTTP/3
	named *named.Set    // may be nil
}

func (a *Agent) fronts() fronts { return fronts{a.front, a.http3, a.named} }

type front interface {
	stopper
	gateway.Recaller
}

func (f fronts) all() []front {
	all := []front{f.tcp}
	if f.udp != nil {
		all = append(all, f.udp)
	}
	if f.named != nil {
		all = append(all, f.named)
	}
	return all
}

func (f fronts) Recall(match func(by any, client netip.Addr) bool) (n int) {
	for _, server := range f.all() {
		n += server.Recall(match)
	}
	return n
}

func (f fronts) Shutdown(ctx context.Context) error {
	return errors.Join(peer.Map(f.all(), len(f.all()), func(server front) error { return server.Shutdown(ctx) })...)
}

func (f fronts) Close() (err error) {
	return errors.Join(xslices.Map(f.all(), front.Close)...)
}

// listenFront opens a listener of the proxy. It uses plain TCP, because the proxy uses the sockets' descriptors directly;
// package net would use MPTCP.
func listenFront(address string) (net.Listener, error) {
	var config net.ListenConfig
	config.SetMultipathTCP(false)
	listener, err := config.Listen(context.Background(), "tcp", address)
	return listener, bindError(err)
}
