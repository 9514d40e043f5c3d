//go:build !portable

package socket

import (
	"net"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

const (
	// A listener is busy if it accepts busyCount connections within busyTime.
	busyCount = 256
	busyTime  = 250 * time.Millisecond
	// deferFor is how long a busy listener defers connections.
	deferFor = time.Second
	// surfaceWithin is the time in which a deferred connection is accepted: the kernel's second, and a round trip.
	surfaceWithin = 1500 * time.Millisecond
)

// deferral sets TCP_DEFER_ACCEPT while a listener is busy. The kernel then reports a connection only when its first bytes
// have arrived, or after a second, so the first read needn't wait. The option is otherwise off, because a deferred
// connection delays a shutdown, and its time limits begin late.
type deferral struct {
	raw syscall.RawConn
	// Only Accept uses these two.
	accepted int
	since    time.Time

	// mu guards the fields below, and is held while the option changes.
	mu      sync.Mutex
	timer   *time.Timer // calls stop; nil while the option is off
	stopped time.Time   // when the option was last switched off
	ended   bool        // it stays off
}

// count is called for each accepted connection.
func (d *deferral) count() {
	d.accepted++
	if d.accepted < busyCount {
		return
	}
	now := time.Now()
	busy := now.Sub(d.since) < busyTime
	d.accepted, d.since = 0, now
	if busy {
		d.start()
	}
}

func (d *deferral) start() {
	d.mu.Lock()
	defer d.mu.Unlock()
	switch {
	case d.ended:
	case d.timer != nil:
		d.timer.Reset(deferFor)
	default:
		d.set(1)
		d.timer = time.AfterFunc(deferFor, d.stop)
	}
}

func (d *deferral) stop() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.stopLocked()
}

func (d *deferral) stopLocked() {
	if d.timer != nil {
		d.timer.Stop()
		d.timer, d.stopped = nil, time.Now()
		d.set(0)
	}
}

// StopDeferring makes a listener from Copy accept all further connections at once. It returns the time until which
// earlier ones may still arrive. Closing the listener before then would reset them. l may wrap such a listener, if it has the
// method NetListener. For other listeners, the time is in the past.
func StopDeferring(l net.Listener) time.Time {
	switch l := l.(type) {
	case interface{ NetListener() net.Listener }:
		return StopDeferring(l.NetListener())
	case *listener:
		return l.deferral.end()
	}
	return time.Time{}
}

// ResumeDeferring undoes StopDeferring.
func ResumeDeferring(l net.Listener) {
	switch l := l.(type) {
	case interface{ NetListener() net.Listener }:
		ResumeDeferring(l.NetListener())
	case *listener:
		l.deferral.mu.Lock()
		defer l.deferral.mu.Unlock()
		l.deferral.ended = false
	}
}

func (d *deferral) end() time.Time {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.ended = true
	d.stopLocked()
	return d.stopped.Add(surfaceWithin)
}

func (d *deferral) set(seconds int) {
	_ = d.raw.Control(func(fd uintptr) { // fails only if the listener is closed
		_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_DEFER_ACCEPT, seconds) // the listener works either way
	})
}
