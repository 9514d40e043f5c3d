package listeners

import (
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"

	"grapevine/gateway"
	"grapevine/internal/base/systemd"
)

// socket stays open while any listener has its address, so that a new name or scheme loses no connection.
type namedSocket struct {
	net.Listener
	// stored is the name under which systemd keeps the socket, or "".
	stored string
}

// socketKey is equal for listeners that need the same socket.
func socketKey(l gateway.ListenerStatus) string {
	_, address := l.Address.Socket()
	if at, ok := l.Address.AddrPort(); ok {
		if address = at.String(); at.Addr().IsUnspecified() { // package net opens both families for 0.0.0.0 too
			address = fmt.Sprintf(":%d", at.Port())
		}
	}
	if l.Address.Scheme() != "unix" && strings.HasSuffix(address, ":0") {
		return address + " " + string(l.Name)
	}
	return address
}

// storedName is short, and has no colon, which systemd doesn't allow.
func storedName(key string) string { return fmt.Sprintf("listener-%.8x", sha256.Sum256([]byte(key))) }

// socketFor returns the socket of a listener, and opens it if necessary. The caller holds s.mu.
func (s *Named) socketFor(l gateway.ListenerStatus) (*namedSocket, error) {
	key := socketKey(l)
	if s.sockets[key] != nil {
		return s.sockets[key], nil
	}
	opened, err := s.o.Listen(l.Address.Socket())
	if err != nil {
		return nil, err
	}
	k := &namedSocket{Listener: opened}
	if s.o.Manager != nil && l.Address.Scheme() != "unix" {
		k.stored = storedName(key)
		if err := s.o.Manager.Store(k.stored, opened); err != nil {
			s.o.Logger.Warn("the service manager can't keep the socket, so a restart will refuse connections", "listener", l.Name, "err", err)
		}
	}
	s.sockets[key] = k
	return k, nil
}

// Adopt takes a socket that systemd has passed, if one of the listeners has its address. Call it before Reserve.
func (s *Named) Adopt(passed systemd.Socket, listeners []gateway.ListenerStatus, hasAddress func(address string) bool) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, l := range listeners {
		key := socketKey(l)
		network, address := l.Address.Socket()
		if passed.Listener == nil || s.sockets[key] != nil || s.allows(l) != nil {
			continue
		}
		hasName := passed.Name == storedName(key)
		if network == "tcp" && (hasName || hasAddress(address)) {
			s.sockets[key] = &namedSocket{passed.Listener, passed.Name}
			return true
		}
		if network == "unix" && hasName {
			s.sockets[key] = &namedSocket{Listener: passed.Listener}
			return true
		}
	}
	return false
}

// Sockets returns the sockets, for Adopt in another process. They still belong to the set.
func (s *Named) Sockets() (list []systemd.Socket) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for key, k := range s.sockets {
		list = append(list, systemd.Socket{Name: cmp.Or(k.stored, storedName(key)), Listener: k.Listener})
	}
	return list
}

// closeUnused closes the sockets that are neither used, reserved nor needed. The caller holds s.mu.
func (s *Named) closeUnused(needed map[string]gateway.ListenerStatus) {
	var used []*namedSocket
	for _, l := range s.open {
		used = append(used, l.socket)
	}
	for key, k := range s.sockets {
		if _, is := needed[key]; is || s.reserved[key] || slices.Contains(used, k) {
			continue
		}
		delete(s.sockets, key)
		err := k.Close()
		if k.stored != "" {
			err = errors.Join(err, s.o.Manager.Forget(k.stored))
		}
		if err != nil {
			s.o.Logger.Warn("a socket may still be open", "address", k.Addr().String(), "err", err)
		}
	}
}
