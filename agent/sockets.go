package agent

import (
	"errors"
	"net"

	"grapevine/internal/base/socket"
	"grapevine/internal/base/systemd"
)

// proxySockets contains the proxy's sockets. systemd keeps them open while the agent restarts, so that no connection is
// refused.
type proxySockets struct {
	manager *systemd.Manager
	// passed contains the sockets that systemd has passed to the process, by the name of the listener.
	passed map[string]systemd.Socket
	// stored contains the names of the listeners whose sockets systemd already keeps.
	stored map[string]bool
}

// takeSockets takes the sockets that systemd has passed to the process. It closes each socket whose address is no longer
// configured.
func (a *Agent) takeSockets(s settings) proxySockets {
	p := proxySockets{a.config.Manager, map[string]systemd.Socket{}, map[string]bool{}}
	var unused []systemd.Socket
	for _, socket := range a.config.Manager.Take() {
		name := ""
		for _, flag := range []setting{s.http, s.https, s.http3} {
			if _, has := p.passed[flag.name]; !has && isFor(socket, flag) {
				name = flag.name
				break
			}
		}
		if name == "" {
			if !a.adoptSocket(socket) {
				unused = append(unused, socket)
			}
			continue
		}
		p.passed[name], p.stored[name] = socket, true
	}
	for _, socket := range unused {
		a.logger.Warn("closing a socket from the service manager, because no listener has its address", "name", socket.Name, "address", socket.Addr().String())
		if err := errors.Join(socket.Close(), a.config.Manager.Forget(socket.Name)); err != nil {
			a.logger.Warn("the service manager may still have the socket open", "name", socket.Name, "err", err)
		}
		delete(p.stored, socket.Name) // Forget has also removed any other stored socket with this name
	}
	return p
}

// isFor reports whether a listener can use a socket. Both must have the same protocol and address. If the listener's
// port is 0, the socket can have any port, but its name must be the name of the listener.
func isFor(socket systemd.Socket, flag setting) bool {
	if flag.value == "" || (socket.Packets != nil) != (flag.name == "http3") {
		return false
	}
	want, wantErr := net.ResolveTCPAddr("tcp", flag.value)
	got, gotErr := net.ResolveTCPAddr("tcp", socket.Addr().String())
	if wantErr != nil || gotErr != nil || want.Port != got.Port && (want.Port != 0 || socket.Name != flag.name || flag.name == "") {
		return false
	}
	if want.IP == nil || want.IP.IsUnspecified() { // package net opens both 0.0.0.0 and [::] for all addresses of both families
		return got.IP.IsUnspecified()
	}
	return want.IP.Equal(got.IP)
}

// open returns the function that opens a listener of the proxy. This function returns the socket that systemd has
// passed for the listener. If there is none, it opens a new socket.
func (p proxySockets) open(name string) func(address string) (net.Listener, error) {
	return func(address string) (net.Listener, error) {
		l := p.passed[name].Listener
		if l == nil {
			var err error
			if l, err = listenFront(address); err != nil {
				return nil, err
			}
		}
		defer l.Close()
		return socket.Copy(l) // accepts connections with fewer system calls
	}
}

// openPackets returns the socket for HTTP/3 that systemd has passed. If there is none, it opens a new socket.
func (p proxySockets) openPackets(address string) (net.PacketConn, error) {
	if socket := p.passed["http3"].Packets; socket != nil {
		return socket, nil
	}
	return net.ListenPacket("udp", address)
}

// store passes the proxy's TCP sockets to systemd, except for those that systemd already keeps.
func (p proxySockets) store(l *nodeListeners) error {
	var errs []error
	for name, listener := range map[string]net.Listener{"http": l.http, "https": l.https} {
		if listener != nil && !p.stored[name] && p.manager != nil {
			errs = append(errs, p.manager.Store(name, listener))
		}
	}
	return errors.Join(errs...)
}
