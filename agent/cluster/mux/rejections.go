package mux

import (
	"errors"
	"net"
	"time"
)

// rejectionsEndAfter is longer than the pauses between a cluster's attempts to reach a dead member.
const rejectionsEndAfter = 5 * time.Minute

// rejections is a series of incoming handshakes in which the callers have rejected this node's certificate.
type rejections struct {
	first, last time.Time
	host        string // of the first caller
}

func (m *Mux) noteRejection(from net.Addr, err error) {
	alert, ok := errors.AsType[*net.OpError](err)
	if !ok || alert.Op != "remote error" || alert.Err.Error() != "tls: bad certificate" { // crypto/tls doesn't export the type
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if time.Since(m.rejected.last) > rejectionsEndAfter {
		m.rejected.first = time.Now()
		m.rejected.host, _, _ = net.SplitHostPort(from.String())
	}
	m.rejected.last = time.Now()
}

// Rejected returns for how long callers have kept rejecting this node's certificate, and the host of one of them. The time is
// 0 if they don't. The callers are not authenticated.
func (m *Mux) Rejected() (lasting time.Duration, host string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if time.Since(m.rejected.last) > rejectionsEndAfter {
		return 0, ""
	}
	return m.rejected.last.Sub(m.rejected.first), m.rejected.host
}

// RejectedSince returns when the last series of these calls began, or the zero time.
func (m *Mux) RejectedSince() time.Time {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.rejected.first
}
