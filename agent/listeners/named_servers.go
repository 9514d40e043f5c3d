package listeners

import (
	"context"
	"errors"
	"maps"
	"net/netip"
	"slices"

	"grapevine/gateway/http1"
	"grapevine/internal/base/peer"
	"grapevine/internal/base/socket"
)

// The methods in this file apply the methods of http1.Server to the servers of all listeners, including removed ones that
// still have requests.

func (s *Named) all() []*http1.Server {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Collect(maps.Keys(s.servers))
}

// Connections returns the number of open connections.
func (s *Named) Connections() (n int) {
	for _, server := range s.all() {
		n += server.Connections()
	}
	return n
}

// Unforwarded counts the connections whose requests are not all forwarded yet.
func (s *Named) Unforwarded() (n int) {
	for _, server := range s.all() {
		n += server.Unforwarded()
	}
	return n
}

// Abort ends matching exchanges, and returns their number.
func (s *Named) Abort(match func(by any, client netip.Addr) bool) (n int) {
	for _, server := range s.all() {
		n += server.Abort(match)
	}
	return n
}

// CloseAfterResponses closes each HTTP/1.1 connection after its next response.
func (s *Named) CloseAfterResponses() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.state = max(s.state, closing)
	for server := range s.servers {
		server.CloseAfterResponses()
	}
}

// Dismiss ends the connections between their requests.
func (s *Named) Dismiss() {
	for _, server := range s.all() {
		server.Dismiss()
	}
}

// KeepAfterResponses undoes CloseAfterResponses.
func (s *Named) KeepAfterResponses() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.state == closing {
		s.state = serving
	}
	for server := range s.servers {
		server.KeepAfterResponses()
	}
}

// Shutdown closes the sockets, and waits for the requests in progress until ctx is done.
func (s *Named) Shutdown(ctx context.Context) error {
	closeErr, servers := s.stop(), s.all()
	errs := peer.Map(servers, len(servers), func(server *http1.Server) error { return server.Shutdown(ctx) })
	return errors.Join(append(errs, closeErr)...)
}

// Close closes the sockets and all connections, and waits for the set's goroutines.
func (s *Named) Close() error {
	errs := []error{s.stop()}
	for _, server := range s.all() {
		errs = append(errs, server.Close())
	}
	s.running.Wait()
	return errors.Join(errs...)
}

// stop closes the sockets. systemd keeps its copies for the next process.
func (s *Named) stop() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.state = stopped
	var errs []error
	for _, k := range s.sockets {
		errs = append(errs, k.Close())
	}
	clear(s.sockets)
	return errors.Join(errs...)
}

// Copy returns a set with copies of the sockets, which stay open when s stops. It serves them after Start.
func (s *Named) Copy() *Named {
	s.mu.Lock()
	defer s.mu.Unlock()
	second := NewNamed(s.o)
	second.o.Manager = nil
	for _, l := range s.open {
		copied, err := socket.Copy(l.socket.Listener)
		if err != nil {
			s.o.Logger.Warn("new connections wait for the next start", "listener", l.Name, "err", err)
			continue
		}
		k := &namedSocket{Listener: copied}
		second.sockets[socketKey(l.ListenerStatus)], second.open[l.Name] = k, &listener{ListenerStatus: l.ListenerStatus, socket: k}
		second.wanted = append(second.wanted, l.ListenerStatus)
	}
	return second
}
