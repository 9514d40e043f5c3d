package agent

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"syscall"

	"grapevine/agent/cluster"
)

// nodeListeners are the listeners of a node; unused ones are nil.
type nodeListeners struct {
	http, https, admin, metrics, socket net.Listener
	// userSocket stands in for admin where the system can't name the user of a TCP connection.
	userSocket net.Listener
	// http3 is the UDP socket of the HTTP/3 server. The server closes the socket when it stops.
	http3 net.PacketConn
	// cluster has no listener if the node is in no cluster. cluster.Node closes it.
	cluster cluster.Port
}

// listen opens all listeners. For the proxy, it uses the sockets that systemd has passed, if there are any. If
// some listeners can't be opened, listen closes the others and returns an error with all problems.
func listen(s settings, sockets proxySockets) (*nodeListeners, error) {
	l := new(nodeListeners)
	var problems []error
	for _, flag := range []struct {
		setting
		listener *net.Listener
		open     func(string) (net.Listener, error)
	}{
		{s.http, &l.http, sockets.open("http")},
		{s.https, &l.https, sockets.open("https")},
		{s.admin, &l.admin, listenTCP},
		{s.metrics, &l.metrics, listenTCP},
		{s.socket, &l.socket, listenSocket},
	} {
		if flag.value == "" {
			continue
		}
		listener, err := flag.open(flag.value)
		if err != nil {
			how := " with --" + flag.name
			if s.proxyOnly && flag.name == "http" { // in this mode, the address is an argument of the command, not a flag
				how = ""
			}
			problems = append(problems, fmt.Errorf("%s listener %q: %w; choose another%s", flag.name, flag.value, err, how))
			continue
		}
		if flag.listener != &l.http && flag.listener != &l.https { // the proxy's server has its own write timeouts, and needs the original connections
			listener = timeoutListener{listener}
		}
		*flag.listener = listener
	}
	if s.http3.value != "" {
		var err error
		if l.http3, err = sockets.openPackets(s.http3.value); err != nil {
			problems = append(problems, fmt.Errorf("http3 listener %q: %w; choose another with --http3", s.http3.value, bindError(err)))
			l.http3 = nil
		}
	}
	if s.gossip.value != "" {
		var err error
		if l.cluster, err = listenPort(s.gossip.value); err != nil {
			problems = append(problems, fmt.Errorf("gossip listener %q: %w; choose another with --gossip", s.gossip.value, err))
		}
	}
	if problems != nil {
		return nil, errors.Join(append(problems, l.close(), l.closeCluster())...)
	}
	return l, nil
}

func (l *nodeListeners) all() map[string]net.Listener {
	there := map[string]net.Listener{"http": l.http, "https": l.https, "admin": l.admin, "metrics": l.metrics, "socket": l.socket}
	maps.DeleteFunc(there, func(_ string, l net.Listener) bool { return l == nil })
	return there
}

// closeCluster closes the cluster's port, if no cluster.Node owns it.
func (l *nodeListeners) closeCluster() error {
	if l.cluster.Packets == nil {
		return nil
	}
	return errors.Join(l.cluster.Listener.Close(), l.cluster.Packets.Close())
}

func (l *nodeListeners) close() error {
	var errs []error
	if l.http3 != nil {
		if err := l.http3.Close(); !errors.Is(err, net.ErrClosed) {
			errs = append(errs, err)
		}
	}
	open := l.all()
	if l.userSocket != nil {
		open["userSocket"] = l.userSocket
	}
	for _, listener := range open {
		if err := listener.Close(); !errors.Is(err, net.ErrClosed) {
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}

func listenTCP(address string) (net.Listener, error) {
	listener, err := net.Listen("tcp", address)
	return listener, bindError(err)
}

// bindError returns the cause without the address, which is already in the message.
func bindError(err error) error {
	var op *net.OpError
	switch {
	case errors.Is(err, syscall.EADDRINUSE):
		return errors.New("address already in use")
	case errors.Is(err, syscall.EACCES):
		if errors.As(err, &op) && isPrivileged(op.Addr) {
			return errors.New("permission denied: ports below 1024 need root or CAP_NET_BIND_SERVICE; " +
				"for a container in the host's network, lower the host's sysctl net.ipv4.ip_unprivileged_port_start")
		}
		return errors.New("permission denied")
	case errors.As(err, &op):
		return op.Err
	}
	return err
}

func isPrivileged(address net.Addr) bool {
	switch a := address.(type) {
	case *net.TCPAddr:
		return a.Port < 1024
	case *net.UDPAddr:
		return a.Port < 1024
	}
	return false
}

// listenFront opens a listener of the proxy. It uses plain TCP, because the proxy uses the sockets' descriptors directly;
// package net would use MPTCP.
func listenFront(address string) (net.Listener, error) {
	var config net.ListenConfig
	config.SetMultipathTCP(false)
	listener, err := config.Listen(context.Background(), "tcp", address)
	return listener, bindError(err)
}
