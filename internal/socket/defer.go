package socket

import (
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
)

// deferral sets TCP_DEFER_ACCEPT while a listener is busy. The kernel then reports a connection only when its first bytes
// have arrived, or after a second, so the first read needn't wait. The option is otherwise off, because a deferred
// connection is reset when the listener closes, and its time limits begin late.
type deferral struct {
	raw syscall.RawConn
	// Only Accept uses these two.
	accepted int
	since    time.Time

	// mu guards timer, and is held while the option changes.
	mu    sync.Mutex
	timer *time.Timer // calls stop; nil while the option is off
}

// count is called for each accepted connection.
func (d *deferral) count() {
	if d.accepted++; d.accepted < busyCount {
		return
	}
	now := time.Now()
	busy := now.Sub(d.since) < busyTime
	if d.accepted, d.since = 0, now; busy {
		d.start()
	}
}

func (d *deferral) start() {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.timer != nil {
		d.timer.Reset(deferFor)
		return
	}
	d.set(1)
	d.timer = time.AfterFunc(deferFor, d.stop)
}

func (d *deferral) stop() {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.timer != nil {
		d.timer.Stop()
		d.timer = nil
		d.set(0)
	}
}

func (d *deferral) set(seconds int) {
	_ = d.raw.Control(func(fd uintptr) { // fails only if the listener is closed
		_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_DEFER_ACCEPT, seconds) // the listener works either way
	})
}
