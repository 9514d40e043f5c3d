// Package shortage recognizes that this node has no descriptor or memory for a connection, and makes room for one.
package shortage

import (
	"context"
	"errors"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"grapevine/internal/base/sleep"
)

const (
	retryEvery = 10 * time.Millisecond
	// freeEvery is the pause after closing connections has not helped yet. HTTP/2 connections take a while to end.
	freeEvery = 250 * time.Millisecond
	maxWait   = 2 * time.Second
	// exhaustedFor bridges the pauses between clients.
	exhaustedFor = 30 * time.Second
)

// ErrTimeout replaces the timeout of a request that was waiting for a descriptor.
var ErrTimeout = errors.New("this node had no free file descriptor in time")

// Is reports whether err is a shortage of this node, which says nothing about the other end.
func Is(err error) bool {
	switch errno, _ := errors.AsType[syscall.Errno](err); errno {
	case syscall.EMFILE, syscall.ENFILE, syscall.ENOBUFS, syscall.ENOMEM:
		return true
	}
	return errors.Is(err, ErrTimeout)
}

// Check returns an error if no descriptor is free. It is for operations whose own errors would hide that.
func Check() error {
	file, err := os.Open(os.DevNull)
	if Is(err) {
		return errors.Unwrap(err) // without the path
	}
	if err == nil {
		file.Close()
	}
	return nil
}

// Reserve is the idle connections of several servers. The zero value has none.
type Reserve struct {
	servers sync.Map    // the keys are *func() int
	helped  atomic.Bool // an operation has got its descriptor since triedAt

	emptyAt atomic.Pointer[time.Time] // when Free last found no idle connection

	// mu guards the times when makeRoom last looked for idle connections, and when it last found some.
	mu               sync.Mutex
	triedAt, freedAt time.Time
}

// Offer adds a function that closes some idle connections without waiting, and returns their number.
func (r *Reserve) Offer(closeIdle func() int) (withdraw func()) {
	r.servers.Store(&closeIdle, nil)
	return func() { r.servers.Delete(&closeIdle) }
}

// Free closes some idle connections of each server.
func (r *Reserve) Free() (closed int) {
	for closeIdle := range r.servers.Range {
		closed += (*closeIdle.(*func() int))()
	}
	if closed == 0 {
		r.emptyAt.Store(new(time.Now()))
	}
	return closed
}

// Exhausted reports whether a connection has recently lacked a descriptor while no idle one could give way.
func (r *Reserve) Exhausted() bool {
	at := r.emptyAt.Load()
	return at != nil && time.Since(*at) < exhaustedFor
}

// Retry repeats open while it fails with a shortage and idle connections give way. It leaves half of ctx's time for the
// other end, which would otherwise be blamed for a timeout.
func (r *Reserve) Retry(ctx context.Context, open func() error) error {
	err := open()
	if !Is(err) {
		return err
	}
	wait := maxWait
	if deadline, ok := ctx.Deadline(); ok {
		wait = min(wait, time.Until(deadline)/2)
	}
	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	for r.makeRoom() && sleep.For(ctx, retryEvery) {
		if err = open(); !Is(err) {
			r.helped.Store(true)
			break
		}
	}
	return err
}

// makeRoom reports whether a descriptor may be free soon. Concurrent callers share one call of Free, so that a burst
// doesn't close all idle connections.
func (r *Reserve) makeRoom() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	pause := freeEvery
	if r.helped.Load() {
		pause = retryEvery
	}
	if time.Since(r.triedAt) >= pause {
		r.helped.Store(false)
		if r.Free() > 0 {
			r.freedAt = time.Now()
		}
		r.triedAt = time.Now()
	}
	return time.Since(r.freedAt) < maxWait
}
