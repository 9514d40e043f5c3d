//go:build linux

package main

import (
	"errors"
	"fmt"
	"net"
	"sync"
	"syscall"
)

// host is a listener that can vanish like a host without power: neither new nor open connections get any answer.
// That needs no privileges.
type host struct {
	*net.TCPListener

	mu       sync.Mutex // guards the fields below
	conns    []*net.TCPConn
	vanished bool
	err      error
}

func (h *host) Accept() (net.Conn, error) {
	conn, err := h.AcceptTCP()
	if err != nil {
		return nil, err
	}
	_ = conn.SetKeepAlive(false) // a vanished host sends no probes
	h.mu.Lock()
	defer h.mu.Unlock()
	h.conns = append(h.conns, conn)
	if h.vanished {
		h.cutOff(conn)
	}
	return conn, nil
}

func (h *host) vanish() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.vanished = true
	h.cutOff(h.TCPListener)
	for _, conn := range h.conns {
		h.cutOff(conn)
	}
}

// cutOff is called with mu held.
func (h *host) cutOff(socket syscall.Conn) {
	if err := dropPackets(socket); err != nil && !errors.Is(err, net.ErrClosed) {
		h.err = fmt.Errorf("the host at %s can't vanish: %w", h.Addr(), err)
	}
}

// failure returns an error if a socket has kept answering after vanish.
func (h *host) failure() error {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.err
}

// dropPackets attaches a filter of one BPF instruction, which accepts nothing (socket(7), SO_ATTACH_FILTER).
func dropPackets(socket syscall.Conn) error {
	raw, err := socket.SyscallConn()
	if err != nil {
		return err
	}
	controlErr := raw.Control(func(fd uintptr) {
		//lint:ignore SA1019 it sets one socket option; the suggested replacement is a whole module for packets
		err = syscall.AttachLsf(int(fd), []syscall.SockFilter{{Code: syscall.BPF_RET | syscall.BPF_K}})
	})
	return errors.Join(controlErr, err)
}
