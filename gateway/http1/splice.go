package http1

import (
	"io"
	"net"
	"os"

	"golang.org/x/sys/unix"
)

const (
	// minSplice is the minimum number of remaining body bytes for which the kernel copies from socket to socket.
	// For fewer bytes, creating the pipe costs as much as an ordinary copy.
	minSplice = 1 << 20
	// splicePiece is the number of bytes to splice before the write timeout starts again.
	splicePiece = 4 << 20
)

// movable is a response body that can be copied directly from its socket. Begin returns the socket and the
// number of bytes to read from it, or nil if some bytes are buffered. End reports how many were copied. See
// Stream.
type movable interface {
	Begin() (conn *net.TCPConn, left int64)
	End(n int64, err error)
}

// storedFile is a response body that can be copied directly from a file. BeginFile returns the file, and the number
// of bytes to copy from its current position. If file is nil, the body must be read with Read instead. After
// copying, EndFile must be called with the number of copied bytes.
type storedFile interface {
	BeginFile() (file *os.File, left int64)
	EndFile(n int64)
}

// splice lets the kernel copy the next bytes of the body if possible. It returns 0 if not. An error ends the
// response.
func (t *requestState) splice(left int64) (n int64, err error) {
	client, plain := t.c.conn.(*net.TCPConn)
	if !plain || t.c.s.writeTimeout() < exactBelow {
		return 0, nil
	}
	switch body := t.x.Response.Body.(type) {
	case movable:
		if left < minSplice {
			return 0, nil
		}
		if from, comes := body.Begin(); from != nil {
			n, err = t.move(client, from, min(left, comes))
			body.End(n, err)
		}
	case storedFile:
		if from, comes := body.BeginFile(); from != nil {
			n, err = t.move(client, from, min(left, comes))
			body.EndFile(n)
		}
	}
	return n, err
}

// move copies bytes from a socket or file to the client. most is the maximum number of bytes.
func (t *requestState) move(client *net.TCPConn, from io.Reader, most int64) (n int64, err error) {
	t.c.beforeBlocking()
	c, bound, want := t.c, t.c.s.writeTimeout(), min(most, splicePiece)
	c.out.moving.Store(int64(bound))
	c.armWrite(bound)
	c.beginWait()
	n, err = client.ReadFrom(&io.LimitedReader{R: from, N: want})
	c.endWait()
	c.out.moving.Store(0)
	if !c.restWrite() && err == nil {
		err = errSlowClient
	}
	if err == nil && n < want {
		err = io.ErrUnexpectedEOF
		t.x.BodyErr = err // for other errors it is unknown which side caused them
	}
	t.x.BytesOut += n
	return n, err
}

// sweepWrites ends a write that is overdue. Spliced bytes are overdue if the client received less than
// writePiece within the timeout, as for other writes.
func (w *wire) sweepWrites(now int64) {
	due := w.out.due.Load()
	if due <= 0 || due > now {
		return
	}
	if bound := w.out.moving.Load(); bound > 0 && w.makesProgress() {
		w.out.due.CompareAndSwap(due, now+bound)
		return
	}
	if w.out.due.CompareAndSwap(due, alarmExpired) {
		_ = w.conn.SetWriteDeadline(longAgo) // fails only if the connection is closed
	}
}

// makesProgress reports whether the client has received at least writePiece bytes since the last call, or can receive
// more now.
func (w *wire) makesProgress() (some bool) {
	_ = w.poll.socket.Control(func(fd uintptr) { // fails only if the connection is closed
		fds := [1]unix.PollFd{{Fd: int32(fd), Events: unix.POLLOUT}}
		if n, err := unix.Poll(fds[:], 0); err == nil && n > 0 {
			some = true
			return
		}
		if info, err := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO); err == nil {
			some = info.Bytes_acked-w.out.acked >= writePiece
			w.out.acked = info.Bytes_acked
		}
	})
	return some
}
