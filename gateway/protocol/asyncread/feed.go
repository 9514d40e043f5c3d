// Package asyncread passes the bytes of a long-lived connection to a function as they arrive.
//
// A loop around Read needs a buffer and a goroutine while it waits, and a second system call for each message, which
// finds nothing. A feed of a socket needs no buffer while it waits, and no goroutine after a pause. It reads once for
// each message, because an epoll set tells it separately when the connection ends.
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

// Socket is a source that can be read without waiting.
type Socket interface {
	// Socket returns nil if the source has no descriptor. Then the other methods are not called.
	Socket() syscall.RawConn
	// ReadNow is like socket.Conn.ReadNow.
	ReadNow(fd uintptr, arrived bool, p []byte) (int, error)
	SetReadDeadline(time.Time) error
}

// ErrStop is for a Socket that must be read in the ordinary way from now on.
var ErrStop = errors.New("the source has left its feed")

// Awaiter is a source that can wait without a buffer.
type Awaiter interface {
	// Await waits until Read would return at once.
	Await()
}

// A feed parks, which ends its goroutine, after one to two periods without data. It uses the long period if its last pause
// was shorter than that, so that frequent messages don't need a new goroutine each.
const (
	shortPeriod = 100 * time.Millisecond
	longPeriod  = 5 * time.Second
)

// blockingReadSize is the size of the buffer for a source that can only wait in Read.
const blockingReadSize = 4 << 10

type buffer [32 << 10]byte

var buffers = sync.Pool{New: func() any { return new(buffer) }}

// Feed reads one source. The zero value is ready for Run.
type Feed struct {
	deliver func(p []byte) error
	end     func(err error)

	raw   syscall.RawConn
	ready func(fd uintptr) bool // method value of readArrived, created once
	watch watch
	// unsure is set if the connection may have ended. The runtime reports data and an end as one event, so the feed
	// must then read until it finds nothing.
	unsure atomic.Bool

	// These fields belong to the feed's goroutine.
	period    time.Duration // 0 if the feed never parks
	buf       []byte        // nil if it takes a buffer whenever data has arrived
	looked    bool          // the source was read in this period
	delivered bool          // it had data in this period
	err       error

	// mu guards the fields below.
	mu       sync.Mutex
	source   Socket    // nil for other sources, and after the end
	parkedAt time.Time // zero while the feed has a goroutine
}

// Run calls deliver for the bytes of source, until one of them fails. It then calls end with that error, which may be
// io.EOF. Run may return earlier, and the calls then continue in other goroutines. They never overlap, and may block.
// deliver must not keep p. If source is a Socket, the feed owns its read deadline.
func (f *Feed) Run(source io.Reader, deliver func(p []byte) error, end func(err error)) {
	f.deliver, f.end = deliver, end
	if s, ok := source.(Socket); ok {
		f.raw = s.Socket()
	}
	if f.raw == nil {
		end(f.copy(source))
		return
	}
	if f.start(source.(Socket)) {
		f.period = shortPeriod
	}
	f.follow()
}

// Follow is like Run, but reads into buf, stays in the calling goroutine, and returns the error. source must have a
// descriptor. It has no read deadline afterwards.
func Follow(source Socket, buf []byte, deliver func(p []byte) error) error {
	f := &Feed{raw: source.Socket(), buf: buf, deliver: deliver, end: func(error) {}}
	f.start(source)
	f.follow()
	_ = source.SetReadDeadline(time.Time{}) // fails only if the source is closed
	return f.err
}

// start reports whether the socket is watched.
func (f *Feed) start(source Socket) bool {
	f.ready = f.readArrived
	f.mu.Lock()
	f.source = source
	f.mu.Unlock()
	return f.watch.start(f.raw, f.Wake)
}

// Wake must be called after a Socket was closed, because a parked feed doesn't notice that. Other calls are harmless.
func (f *Feed) Wake() {
	f.mu.Lock()
	defer f.mu.Unlock()
	switch {
	case !f.parkedAt.IsZero():
		go f.resume(time.Since(f.parkedAt))
		f.parkedAt = time.Time{}
	case f.source != nil:
		f.unsure.Store(true)
		_ = f.source.SetReadDeadline(time.Unix(1, 0)) // fails only if the source is closed, which ends the wait too
	}
}

// copy reads a source that is no Socket.
func (f *Feed) copy(source io.Reader) (err error) {
	awaiter, awaits := source.(Awaiter)
	if !awaits {
		buffer := make([]byte, blockingReadSize)
		for err == nil {
			err = f.copyOnce(source, buffer)
		}
	}
	for err == nil {
		awaiter.Await()
		b := buffers.Get().(*buffer)
		err = f.copyOnce(source, b[:])
		buffers.Put(b)
	}
	return err
}

func (f *Feed) copyOnce(source io.Reader, p []byte) error {
	n, err := source.Read(p)
	return f.pass(p[:n], err)
}

// pass delivers the result of a read, and returns the error that counts.
func (f *Feed) pass(p []byte, readErr error) error {
	if len(p) == 0 {
		return readErr
	}
	if err := f.deliver(p); err != nil {
		return err
	}
	return readErr
}

func (f *Feed) resume(pause time.Duration) {
	f.period = shortPeriod
	if pause < longPeriod {
		f.period = longPeriod
	}
	f.follow()
}

// follow reads the socket until it ends or the feed is parked.
func (f *Feed) follow() {
	f.unsure.Store(false)
	if !f.watch.arm(false) {
		f.unsure.Store(true)
	}
	for f.err == nil {
		var due time.Time
		if f.period > 0 {
			due = time.Now().Add(f.period)
		}
		_ = f.source.SetReadDeadline(due) // fails only if the source is closed, and then the read fails
		f.looked, f.delivered = false, false
		switch err := f.raw.Read(f.ready); {
		case err == nil:
		case !errors.Is(err, os.ErrDeadlineExceeded):
			f.err = err
		case f.period > 0 && f.looked && !f.delivered && f.park(): // without a look, TLS may hold data that epoll doesn't report
			return
		}
	}
	f.watch.stop()
	f.mu.Lock()
	f.source = nil
	f.mu.Unlock()
	f.end(f.err)
}

// readArrived delivers everything that has arrived. It returns false to wait for more.
func (f *Feed) readArrived(fd uintptr) (ended bool) {
	b := f.buf
	if b == nil {
		pooled := buffers.Get().(*buffer)
		defer buffers.Put(pooled)
		b = pooled[:]
	}
	f.looked = true
	for arrived := true; f.err == nil; arrived = f.unsure.Load() {
		n, err := f.source.ReadNow(fd, arrived, b)
		if err == syscall.EAGAIN {
			return false
		}
		f.delivered, f.err = true, f.pass(b[:n], err)
	}
	return true
}

// park reports whether Wake will be called for the next data. The calling goroutine must then leave the feed alone.
func (f *Feed) park() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	if !f.watch.arm(true) {
		return false
	}
	f.parkedAt = time.Now()
	return true
}
