package batch

import (
	"sync"

	"grapevine/internal/base/socket"
)

// Writer writes the responses of one connection in batches, one at a time. The zero value is ready for use.
type Writer struct {
	fd      uintptr
	rest    []byte
	last    bool
	written sync.WaitGroup
}

// Write adds p to a batch, and waits until the batch is sent. It never waits for the peer. The socket fd must stay
// open until Write returns. n is less than len(p) if a batch is not worthwhile, or if the socket is full or has failed.
// The caller must then write the rest itself, and gets the error if there is one.
func (w *Writer) Write(fd uintptr, p []byte) (n int) { return w.write(fd, p, false) }

// WriteLast is like Write. If it has written all of p, it has also told the peer that nothing follows, in the same packet.
func (w *Writer) WriteLast(fd uintptr, p []byte) (n int) { return w.write(fd, p, true) }

func (w *Writer) write(fd uintptr, p []byte, last bool) (n int) {
	if len(p) > maxMessageSize {
		return 0
	}
	w.fd, w.rest, w.last = fd, p, last
	localQueue().submit(func(b *batch) { b.addResponse(w) })
	w.written.Wait()
	n, w.rest = len(p)-len(w.rest), nil
	return n
}

func (w *Writer) send() {
	var flags uintptr
	if w.last {
		flags = socket.FlagMore
	}
	if n, errno := socket.Send(w.fd, w.rest, flags); errno == 0 {
		w.rest = w.rest[n:]
	}
	if w.last && len(w.rest) == 0 {
		socket.EndWrites(w.fd)
	}
}
