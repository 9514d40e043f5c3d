package agent

import (
	"context"
	"net"
)

// listenFront opens a listener of the proxy. It uses plain TCP, because the proxy uses the sockets' descriptors directly;
// package net would use MPTCP.
func listenFront(address string) (net.Listener, error) {
	var config net.ListenConfig
	config.SetMultipathTCP(false)
	listener, err := config.Listen(context.Background(), "tcp", address)
	if err != nil {
		return nil, bindError(err)
	}
	return listener, nil
}
