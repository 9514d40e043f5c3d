// Package asyncread passes the bytes of a long-lived connection, such as a WebSocket, to a callback as they arrive.
//
// An ordinary loop around Read holds a buffer and a goroutine while it waits. It also makes a second system call for each message,
// only to find that no more data has arrived. A [Feed] avoids these costs when it reads a socket. It borrows a buffer only when
// data has arrived. When the connection is idle, the feed parks: its goroutine ends, and a shared epoll set starts a new goroutine
// when data arrives. The epoll set also reports the end of the connection, so one read for each message is enough.
package asyncread

import (
	"errors"
	"io"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

// Socket is a source with a file descriptor, which can be read without blocking. It is the only kind of source whose Feed can park.
type Socket interface {
	// Socket gives access to the descriptor. It returns nil if the source has no descriptor, and the feed then calls none of the
	// other methods.
	Socket() syscall.RawConn
	// ReadNow reads into p from the descriptor fd, and returns syscall.EAGAIN instead of waiting for data. arrived is true if new
	// data may have arrived since the last call. If it is false, and the last call has read everything, ReadNow can return EAGAIN
	// without a system call.
	ReadNow(fd uintptr, arrived bool, p []byte) (int, error)
	// SetReadDeadline is the method of net.Conn. The feed uses the deadline to notice an idle connection, and to interrupt its
	// wait.
	SetReadDeadline(time.Time) error
}

// ErrStop ends a feed whose source is still usable. ReadNow or the deliver callback returns it when the rest of the source must be
// read with ordinary calls of Read.
var ErrStop = errors.New("the source has left its feed")

// Awaiter is a source that can wait for data without a buffer. If such a source has no descriptor, its Feed keeps a goroutine, but
// borrows a buffer only for each Read.
type Awaiter interface {
	// Await waits until Read would return at once.
	Await()
}

// A feed parks when a whole period has passed without data, which is one to two periods after the last message. It begins with
// shortPeriod. If it is woken after less than longPeriod, it switches to longPeriod. For example, a connection with a message
// every second parks once, and then keeps its goroutine instead of starting a new goroutine for each message.
const (
	shortPeriod = 100 * time.Millisecond
	longPeriod  = 5 * time.Second
)

// blockingReadSize is the size of the buffer for a source that can only wait in Read.
const blockingReadSize = 4 << 10

// buffer is the memory for one read. All feeds share the buffers through a pool.
type buffer [32 << 10]byte

var buffers = sync.Pool{New: func() any { return new(buffer) }}

// Feed reads one source, and passes its bytes to a callback. The zero value is ready for Run. Call Wake after closing the source.
type Feed struct {
	deliver func(p []byte) error // receives the bytes of each read
	end     func(err error)      // is called once, with the error that has ended the feed

	raw   syscall.RawConn       // the source's descriptor; nil if it has none
	ready func(fd uintptr) bool // f.readArrived, stored so that each wait doesn't allocate a method value
	watch watch                 // the socket's entry in the shared epoll set
	// mayHaveEnded is set if the connection may have ended. Go's network poller reports the last data and the end as one event, so
	// the feed must then keep reading until a read finds nothing.
	mayHaveEnded atomic.Bool

	// These fields belong to the feed's goroutine.
	period       time.Duration // shortPeriod or longPeriod; 0 if the feed never parks
	buf          []byte        // the buffer that was passed to Follow; nil if the feed borrows buffers from the pool
	readInPeriod bool          // the feed has tried to read the source in the current period
	dataInPeriod bool          // the source had data in the current period
	err          error         // the error that ends the feed

	// mu guards the fields below.
	mu       sync.Mutex
	source   Socket    // nil if the source has no descriptor, and after the feed has ended
	parkedAt time.Time // zero while the feed has a goroutine
}

// Run reads source and passes the bytes to deliver, until a read fails or deliver returns an error. It then calls end with that
// error, which may be io.EOF.
//
// Run returns early if the feed parks, and other goroutines then make the remaining calls. Calls of deliver and end never overlap,
// and may block. deliver must not keep p. If source is a Socket, only the feed may set its read deadline.
func (f *Feed) Run(source io.Reader, deliver func(p []byte) error, end func(err error)) {
	f.deliver, f.end = deliver, end
	if s, ok := source.(Socket); ok {
		f.raw = s.Socket()
	}
	if f.raw == nil {
		end(f.readBlocking(source))
		return
	}
	if f.start(source.(Socket)) {
		f.period = shortPeriod
	}
	f.readSocket()
}

// Follow is the blocking form of Feed.Run: it reads into buf, never parks, and returns the error that has ended the feed. source
// must have a descriptor. Follow clears the read deadline of source before it returns.
func Follow(source Socket, buf []byte, deliver func(p []byte) error) error {
	f := &Feed{raw: source.Socket(), buf: buf, deliver: deliver, end: func(error) {}}
	f.start(source)
	f.readSocket()
	_ = source.SetReadDeadline(time.Time{}) // fails only if the source is closed
	return f.err
}

// start adds the socket to the epoll set, and reports whether that has succeeded. A feed outside the set can't park.
func (f *Feed) start(source Socket) bool {
	f.ready = f.readArrived
	f.mu.Lock()
	f.source = source
	f.mu.Unlock()
	return f.watch.start(f.raw, f.Wake)
}

// Wake makes the feed check its socket: it resumes a parked feed in a new goroutine, or interrupts the wait of a running feed. Call
// it after closing a Socket, because a parked feed doesn't notice the close. Additional calls are harmless.
func (f *Feed) Wake() {
	f.mu.Lock()
	defer f.mu.Unlock()
	switch {
	case !f.parkedAt.IsZero():
		go f.resume(time.Since(f.parkedAt))
		f.parkedAt = time.Time{}
	case f.source != nil:
		f.mayHaveEnded.Store(true)
		_ = f.source.SetReadDeadline(time.Unix(1, 0)) // fails only if the source is closed, which ends the wait too
	}
}

// readBlocking reads a source without a descriptor in the calling goroutine, and returns the error that ends the feed.
func (f *Feed) readBlocking(source io.Reader) (err error) {
	awaiter, awaits := source.(Awaiter)
	if !awaits {
		buffer := make([]byte, blockingReadSize)
		for err == nil {
			err = f.readOnce(source, buffer)
		}
	}
	for err == nil {
		awaiter.Await()
		b := buffers.Get().(*buffer)
		err = f.readOnce(source, b[:])
		buffers.Put(b)
	}
	return err
}

func (f *Feed) readOnce(source io.Reader, p []byte) error {
	n, err := source.Read(p)
	return f.deliverRead(p[:n], err)
}

// deliverRead delivers the bytes of a read, if there are any. It returns the error of deliver, or else readErr.
func (f *Feed) deliverRead(p []byte, readErr error) error {
	if len(p) == 0 {
		return readErr
	}
	if err := f.deliver(p); err != nil {
		return err
	}
	return readErr
}

// resume continues a feed that was parked for the duration pause.
func (f *Feed) resume(pause time.Duration) {
	f.period = shortPeriod
	if pause < longPeriod {
		f.period = longPeriod
	}
	f.readSocket()
}

// readSocket reads the socket until the feed ends or parks. Each pass of its loop waits for at most one period.
func (f *Feed) readSocket() {
	f.mayHaveEnded.Store(false)
	if !f.watch.arm(false) {
		f.mayHaveEnded.Store(true)
	}
	for f.err == nil {
		var due time.Time
		if f.period > 0 {
			due = time.Now().Add(f.period)
		}
		_ = f.source.SetReadDeadline(due) // fails only if the source is closed, and then the read fails
		f.readInPeriod, f.dataInPeriod = false, false
		err := f.raw.Read(f.ready)
		// A feed parks only after it has tried to read, because TLS may have buffered data that epoll doesn't report.
		isIdle := f.period > 0 && f.readInPeriod && !f.dataInPeriod
		switch {
		case err == nil:
		case !errors.Is(err, os.ErrDeadlineExceeded):
			f.err = err
		case isIdle && f.park():
			return
		}
	}
	f.watch.stop()
	f.mu.Lock()
	f.source = nil
	f.mu.Unlock()
	f.end(f.err)
}

// readArrived is the callback for RawConn.Read. It delivers all data that has arrived. It returns false to wait for more data, and
// true if the feed has ended with f.err.
func (f *Feed) readArrived(fd uintptr) (ended bool) {
	b := f.buf
	if b == nil {
		pooled := buffers.Get().(*buffer)
		defer buffers.Put(pooled)
		b = pooled[:]
	}
	f.readInPeriod = true
	for arrived := true; f.err == nil; arrived = f.mayHaveEnded.Load() {
		n, err := f.source.ReadNow(fd, arrived, b)
		if err == syscall.EAGAIN {
			return false
		}
		f.dataInPeriod, f.err = true, f.deliverRead(b[:n], err)
	}
	return true
}

// park asks the epoll set to call Wake when data arrives or the connection ends, and reports whether that has succeeded. After a
// success, the caller must not touch the feed again, because another goroutine may already have resumed it.
func (f *Feed) park() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	if !f.watch.arm(true) {
		return false
	}
	f.parkedAt = time.Now()
	return true
}
