package http1

import (
	"sync/atomic"
	"syscall"
	"time"

	"grapevine/internal/base/socket"
)

// copyProgress checks the progress of bytes that the kernel copies from a link to a client, since no read reports them.
type copyProgress struct {
	// idle is the idle timeout in ticks during such a copy, and 0 otherwise.
	idle     atomic.Int64
	received atomic.Uint64 // number of bytes received at the last check
}

// begin is called by the link's owner before the kernel starts to copy.
func (f *copyProgress) begin(l *link, idle time.Duration) {
	f.received.Store(received(l))
	f.idle.Store(ticks(idle))
	l.setDeadline(idle)
}

// end is called after the copy. It returns false if the link was closed meanwhile.
func (f *copyProgress) end(l *link) bool {
	f.idle.Store(0)
	return l.clearDeadline()
}

// extension returns by how many ticks an expired timeout is extended. It is 0 if the kernel is not copying, or if no
// bytes have arrived since the last check and none are waiting for a slow client.
func (f *copyProgress) extension(l *link) int64 {
	idle := f.idle.Load()
	if idle == 0 || l.raw == nil {
		return 0
	}
	if now := received(l); now != f.received.Swap(now) || waiting(l) {
		return idle
	}
	return 0
}

func received(l *link) (n uint64) {
	_ = l.raw.Control(func(fd uintptr) { n = socket.StatsOf(fd).Received }) // fails if the connection is closed, and then nothing arrives
	return n
}

// waiting reports whether there are bytes in the link's receive queue.
func waiting(l *link) (some bool) {
	_ = l.raw.Control(func(fd uintptr) { // as above
		var b [1]byte
		n, errno := socket.Receive(fd, b[:], syscall.MSG_PEEK)
		some = errno == 0 && n > 0
	})
	return some
}
