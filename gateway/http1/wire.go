package http1

import (
	"net"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"grapevine/gateway/protocol/batch"
	"grapevine/internal/base/socket"
)

const (
	// exactBelow is the minimum duration of a timeout that the sweeper enforces. The sweeper can be late by two
	// of its rounds, so shorter timeouts are set on the connection itself.
	exactBelow = 5 * time.Second
	// writePiece is the number of bytes to write before the write timeout starts again.
	writePiece = 64 << 10
)

// longAgo is a deadline in the past, which ends waiting operations.
var longAgo = time.Unix(1, 0)

// wire is a client's connection with timeouts for reading and writing. One goroutine may read while another one
// writes.
//
// If the connection has a descriptor of its own, it is read and written by non-blocking system calls, so that
// waiting needs no buffer. Others, such as TLS, are used through their methods.
type wire struct {
	conn   net.Conn
	direct socket.Conn     // reads and writes conn if raw is not nil
	clock  *atomic.Int64   // coarse time, in nanoseconds
	raw    syscall.RawConn // nil if only conn's methods can be used
	below  *socket.Conn    // carries the records of TLS; nil if that is unknown, or without TLS
	loop   loopState

	in struct {
		alarm
		first [1]byte // for connections without a descriptor
	}
	out struct {
		alarm
		moving atomic.Int64 // the timeout while the kernel copies, else 0
		acked  uint64       // bytes received by the client at the sweeper's last check

		// mayBatch is set while serveReady serves a request, and so keeps fd open.
		mayBatch bool
		fd       uintptr
		failed   bool // a write has failed; a batch would ignore its expired deadline
		batch    batch.Writer
		sealing  bool // writeSealed is running
	}
	poll struct {
		socket syscall.RawConn // of the innermost connection; nil if there is none
		look   func(fd uintptr)
		hungUp bool // the result of look
	}
}

func (w *wire) init(conn net.Conn, clock *atomic.Int64) {
	w.conn, w.clock = conn, clock
	w.poll.socket = rawOf(socket.Innermost(conn))
	if w.poll.socket != nil {
		w.poll.look = w.pollHangup
	}
	if w.direct.Init(conn) { // other types of connections, such as TLS, can only be used through their methods
		w.raw = w.poll.socket
	} else if secure, ok := conn.(interface{ NetConn() net.Conn }); ok {
		if w.below, _ = secure.NetConn().(*socket.Conn); w.below != nil {
			w.below.Divert = w.divertRecord
		}
	}
}

func rawOf(conn net.Conn) syscall.RawConn {
	if c, ok := conn.(syscall.Conn); ok {
		if raw, err := c.SyscallConn(); err == nil {
			return raw
		}
	}
	return nil
}

// Read reads what has arrived, or waits for more.
func (w *wire) Read(p []byte) (int, error) {
	if w.raw == nil {
		return w.conn.Read(p)
	}
	return w.direct.Read(p)
}

// write writes p. bound is the timeout for each 64 KiB.
func (w *wire) write(p []byte, bound time.Duration) error {
	for len(p) > 0 {
		w.loop.task.Load().Detach()
		piece := p[:min(len(p), writePiece)]
		p = p[len(piece):]
		if err := w.writeWithin(piece, bound); err != nil {
			return err
		}
	}
	return nil
}

func (w *wire) writeWithin(p []byte, bound time.Duration) error {
	w.armWrite(bound)
	err := w.writeOnce(p)
	if !w.restWrite() && err == nil {
		err = errSlowClient
	}
	if err != nil {
		w.out.failed = true
	}
	return err
}

// writeInBatch tries to write p together with the messages of other connections. It returns what is left to write.
func (w *wire) writeInBatch(p []byte) (rest []byte) {
	if !w.out.mayBatch || w.out.failed || w.direct.More || w.raw == nil {
		return p
	}
	return p[w.out.batch.Write(w.out.fd, p):]
}

// maySeal reports whether writeSealed may write size bytes. first means that they begin the response. Both of its
// cases imply that the whole request has been read, so no other goroutine uses the connection.
func (w *wire) maySeal(size int, first bool) bool {
	return size <= maxSealed && !w.out.failed && (first && w.out.mayBatch || w.loop.task.Load() != nil)
}

// writeSealed is like write for a connection with TLS. It tries to send the records in a batch or in the request's loop.
func (w *wire) writeSealed(p []byte, bound time.Duration) error {
	w.out.sealing = true
	err := w.writeWithin(p, bound)
	w.out.sealing = false
	return err
}

// divertRecord gets the records that crypto/tls writes. The rest of a record is written by a call that may wait.
func (w *wire) divertRecord(record []byte) (n int) {
	task := w.loop.task.Load()
	switch {
	case !w.out.sealing:
	case w.out.mayBatch:
		return w.out.batch.Write(w.out.fd, record)
	default:
		n = task.Write(record)
	}
	if n < len(record) {
		task.Detach()
	}
	return n
}

// writeInLoop is like writeInBatch for a request that runs in a loop. Only its task may call it.
func (w *wire) writeInLoop(p []byte) (rest []byte) {
	if w.out.failed || w.direct.More || w.raw == nil || len(p) == 0 {
		return p
	}
	return p[w.loop.task.Load().Write(p):]
}

func (w *wire) writeOnce(p []byte) (err error) {
	if w.raw == nil {
		_, err = w.conn.Write(p)
	} else {
		_, err = w.direct.Write(p)
	}
	return err
}

// hungUp reports whether the client has closed its side or the whole connection, even if some of its data is
// still unread. It returns false if that is unknown. Only the sweeper calls it.
func (w *wire) hungUp() bool {
	if w.poll.socket == nil {
		return false
	}
	return w.poll.socket.Control(w.poll.look) == nil && w.poll.hungUp
}

func (w *wire) pollHangup(fd uintptr) { w.poll.hungUp = socket.HasHungUp(fd) }

// ended reports whether the client has closed its side or the whole connection, and all of its data has been
// read. It returns false if that is unknown. Only the sweeper calls it.
func (w *wire) ended() (yes bool) {
	if w.poll.socket == nil {
		return false
	}
	err := w.poll.socket.Control(func(fd uintptr) { yes = socket.HasEnded(fd) })
	return err == nil && yes
}

// closeWaiting closes conn, and wakes the goroutine or loop that waits for it. conn is w's connection, or the TCP
// connection under its TLS layer.
func (w *wire) closeWaiting(conn net.Conn) {
	conn.Close()
	w.interruptLoop()
}

// shut immediately ends reading and writing. The connection's goroutine closes it.
func (w *wire) shut() {
	_ = w.poll.socket.Control(func(fd uintptr) { _ = unix.Shutdown(int(fd), unix.SHUT_RDWR) }) // fails only if the connection is closed
}

// closeWrite tells the client that no more bytes follow. It returns false if the connection doesn't support
// that.
func (w *wire) closeWrite() bool {
	half, ok := w.conn.(interface{ CloseWrite() error })
	return ok && half.CloseWrite() == nil
}

// reset closes the connection so that the client sees an error instead of a normal end.
func (w *wire) reset() {
	conn := socket.Innermost(w.conn)
	if tcp, ok := conn.(interface{ SetLinger(int) error }); ok {
		_ = tcp.SetLinger(0) // fails only if the connection is closed
	}
	conn.Close()
}
