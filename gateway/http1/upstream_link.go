package http1

import (
	"errors"
	"net"
	"os"
	"sync/atomic"
	"syscall"
	"time"

	"grapevine/gateway/exchange"
	"grapevine/gateway/protocol/eventloop"
	"grapevine/gateway/protocol/tlsconn"
	"grapevine/internal/base/socket"
)

// Special values of link.due. The negative values are final: the goroutine that sets one of them closes the
// connection.
const (
	linkNoDeadline int64 = 0
	linkTimedOut   int64 = -1 // a deadline expired
	linkGone       int64 = -2 // the client left
	linkBroken     int64 = -3 // the request can't be sent completely
)

// errGone means that the client left. errAborted means that the gateway ended the exchange.
var (
	errGone    = errors.New("the client left")
	errAborted = errors.New("the gateway ended the exchange")
)

// link is a connection to a destination. One attempt owns it at a time. Other goroutines may only call expire,
// clientLeft and end.
type link struct {
	pool *linkPool
	conn net.Conn
	tcp  *socket.TCP // nil if conn is something else
	// raw gives access to the descriptor that is read and written directly. It is nil if there is none.
	raw syscall.RawConn
	// inner is raw, or else the descriptor below conn's wrappers. It is nil if there is none.
	inner syscall.RawConn
	probe func(fd uintptr) // method value of peek, created once
	quiet bool             // result of peek
	rawIO rawIO
	// socket stays in an event loop until the link is used outside a loop. Loops don't notice the connection's
	// deadlines, so timer interrupts the wait when such a deadline expires.
	socket eventloop.Socket
	timer  *time.Timer

	// due is the tick at which the current wait times out, or one of the constants. Final values are never
	// replaced, so it is changed by compare-and-swap.
	due atomic.Int64
	// exact means that the connection has a deadline of its own.
	exact bool
	// idleSince is when the link became idle, by the pool's clock. maxIdle is how long it may stay idle.
	idleSince int64
	maxIdle   time.Duration
	// drained means that no further request may be sent on the link.
	drained atomic.Bool
	// leave is the method value of clientLeft, created once.
	leave      func()
	kernelCopy copyProgress
}

func newLink(p *linkPool, conn net.Conn) *link {
	conn = socket.Adopt(conn)
	l := &link{pool: p, conn: conn}
	l.leave = l.clientLeft
	l.tcp, _ = conn.(*socket.TCP)
	l.raw, l.inner, l.probe = rawOf(conn), rawOf(socket.Innermost(conn)), l.peek
	if secure, ok := conn.(*tlsconn.Conn); ok {
		l.raw, l.rawIO.tls = secure.Socket(), secure
	}
	if l.raw != nil {
		l.rawIO.bind()
		l.socket.Init(l.raw, l.rawIO.receiveOnly)
		l.rawIO.batch.Init(conn, l.raw)
	}
	return l
}

// isDrained reports whether TLS holds nothing that has followed the response.
func (l *link) isDrained() bool { return l.rawIO.tls == nil || l.rawIO.tls.IsDrained() }

// isFresh reports whether an idle link was in use a moment ago. It compares the current time with idleSince.
// Since the pool's clock may be late, the link may look older than it is.
func (l *link) isFresh() bool {
	return time.Since(l.pool.epoch)-time.Duration(l.idleSince) < min(exchange.SafeIdle, l.maxIdle)
}

// isQuiet reports whether nothing has arrived on an idle link, including its end. A connection without a
// descriptor counts as quiet, unless it can tell.
func (l *link) isQuiet() bool {
	if l.inner == nil {
		own, tells := l.conn.(interface{ IsQuiet() bool })
		return !tells || own.IsQuiet()
	}
	l.quiet = false
	return l.inner.Control(l.probe) == nil && l.quiet
}

func (l *link) peek(fd uintptr) { l.quiet = socket.IsQuiet(fd) }

func (l *link) setDeadline(d time.Duration) {
	if d < coarseFrom {
		l.exact = true
		_ = l.conn.SetDeadline(time.Now().Add(d)) // fails only if the connection is closed
		return
	}
	l.set(l.pool.tick.Load() + ticks(d))
}

// setReadDeadline is like setDeadline, but only for reads, while another goroutine writes.
func (l *link) setReadDeadline(d time.Duration) {
	if d < coarseFrom {
		l.exact = true
		_ = l.conn.SetReadDeadline(time.Now().Add(d)) // as above
		return
	}
	l.set(l.pool.tick.Load() + ticks(d))
}

// clearDeadline removes the deadline. It returns false if the link was ended meanwhile.
func (l *link) clearDeadline() bool { return l.set(linkNoDeadline) }

func (l *link) set(word int64) bool {
	for {
		old := l.due.Load()
		if old < 0 {
			return false
		}
		if l.due.CompareAndSwap(old, word) {
			return true
		}
	}
}

// reset prepares a link without a deadline for another owner.
func (l *link) reset() bool {
	if l.exact {
		l.exact = false
		return l.conn.SetDeadline(time.Time{}) == nil
	}
	return true
}

// expire closes the link if its current wait has timed out. While the kernel copies, the timeout is extended if
// bytes have arrived, see copyProgress.
func (l *link) expire(now int64) {
	due := l.due.Load()
	if due <= 0 || due > now {
		return
	}
	if again := l.kernelCopy.extension(l); again > 0 {
		l.due.CompareAndSwap(due, now+again)
		return
	}
	if l.due.CompareAndSwap(due, linkTimedOut) {
		l.close()
	}
}

// end closes the link and wakes its owner. reason is one of the final values.
func (l *link) end(reason int64) {
	if l.set(reason) {
		l.close()
	}
}

// close wakes the owner, which drops the link.
func (l *link) close() {
	_ = l.conn.Close() // the connection is gone, even if this fails
	l.socket.Interrupt()
}

func (l *link) clientLeft() { l.end(linkGone) }

func (l *link) cause(err error) error {
	switch word := l.due.Load(); {
	case word == linkTimedOut || errors.Is(err, os.ErrDeadlineExceeded):
		return exchange.ErrTimeout
	case word == linkGone:
		return errGone
	}
	return err
}
