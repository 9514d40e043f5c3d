package mux

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"syscall"
	"time"

	"grapevine/internal/base/sleep"
)

// Pause after a failed accept. It doubles each time.
const (
	acceptPause    = 5 * time.Millisecond
	maxAcceptPause = time.Second
	// acceptQuiet is the minimum time between two log lines about failed accepts. In a shortage, failures and successes alternate.
	acceptQuiet = 10 * time.Second
)

// Serve accepts connections until Close, when it returns nil, or until the listener fails permanently.
func (m *Mux) Serve() error {
	if !m.begin() {
		return nil
	}
	defer m.workers.Done()
	pause, told := time.Duration(0), time.Time{}
	for {
		raw, err := m.o.Listener.Accept()
		switch {
		case err == nil:
			pause = 0
			m.receive(raw)
		case m.life.Err() != nil:
			return nil
		case !passes(err):
			return err
		default:
			if pause == 0 && time.Since(told) >= acceptQuiet {
				told = time.Now()
				m.o.Logger.Warn("accept failed", "address", m.Addr().String(), "err", err)
			}
			pause = min(max(2*pause, acceptPause), maxAcceptPause)
			sleep.For(m.life, pause)
		}
	}
}

// begin registers a worker. It returns false after Close, which waits for all workers.
func (m *Mux) begin() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !m.closed {
		m.workers.Add(1)
	}
	return !m.closed
}

// passes reports whether an error of accept(2) is temporary: it concerns only one connection, or a temporary
// shortage of resources.
func passes(err error) bool {
	var errno syscall.Errno
	return errors.As(err, &errno) && slices.Contains([]syscall.Errno{
		syscall.EMFILE, syscall.ENFILE, syscall.ENOBUFS, syscall.ENOMEM, syscall.ECONNABORTED, syscall.EPROTO, syscall.EPERM, syscall.EINTR,
	}, errno)
}

// receive starts the handshake of a connection in a goroutine.
func (m *Mux) receive(raw net.Conn) {
	p := m.gate.enter(raw)
	m.workers.Go(func() {
		if err := m.shake(raw, p); err != nil {
			raw.Close() // the connection has failed already
			p.leave()
			m.refused(raw, p, err)
		}
	})
}

// shake does the handshake and passes the connection to the protocol's listener.
func (m *Mux) shake(raw net.Conn, p *slot) error {
	ctx, cancel := context.WithTimeout(m.life, handshakeTimeout)
	defer cancel()
	shaken, protocol, node, err := m.o.Handshaker.Server(ctx, raw, m.protocols())
	if err != nil {
		return err
	}
	left := m.stranger(raw, p)
	if node != "" {
		left()
		left = func() {}
	}
	c := &conn{Conn: m.withProgress(shaken, protocol, node), raw: raw, mux: m, node: node, counted: protocol != m.o.Unlimited, left: left}
	c.unlimited = protocol == m.o.Unlimited
	if err := m.track(c); err != nil {
		left()
		return err
	}
	if !m.listening(protocol).hand(ctx, c) {
		c.release()
		return fmt.Errorf("protocol %s: no listener accepted the connection", protocol)
	}
	return nil
}

// stranger keeps the slot of an unauthenticated peer until left is called, and closes its connection after
// strangerLife.
func (m *Mux) stranger(raw net.Conn, p *slot) (left func()) {
	timer := time.AfterFunc(strangerLife, func() { raw.Close() })
	return func() {
		timer.Stop()
		p.leave()
	}
}

// listening returns the open listener of a protocol, or a closed one.
func (m *Mux) listening(protocol string) *listener {
	m.mu.Lock()
	defer m.mu.Unlock()
	if l := m.listeners[protocol]; l != nil {
		return l
	}
	closed := &listener{mux: m, protocol: protocol, done: make(chan struct{})}
	close(closed.done)
	return closed
}

// refused logs a failed handshake, unless the peer closed the connection immediately, as port checks do, or
// Close ended it.
func (m *Mux) refused(raw net.Conn, p *slot, err error) {
	if m.life.Err() != nil || errors.Is(err, io.EOF) {
		return
	}
	m.noteRejection(raw.RemoteAddr(), err)
	if p.evicted() {
		err = fmt.Errorf("closed to make room for other handshakes: %w", err)
	}
	if others, ok := m.failures.Allow(); ok {
		m.o.Logger.Warn("handshake failed", "from", raw.RemoteAddr().String(), "err", err, "others", others)
	}
}
