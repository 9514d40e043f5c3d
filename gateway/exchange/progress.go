package exchange

import (
	"sync/atomic"
	"time"

	"grapevine/internal/base/clock"
)

// A client takes data in bursts, whenever its buffers have room. A proxy can buffer megabytes, and so pauses for a minute in front
// of a slow client. So the patience with a response grows with the data that has been taken.
const (
	// MinPatience is the Patience with a response that has just begun.
	MinPatience = 15 * time.Second
	maxPatience = 2 * time.Minute
	// patienceRate is the number of bytes that add a second.
	patienceRate = 64 << 10
)

// Patience returns how long a response may pause after some bytes, before a drain no longer waits for it.
func Patience(bytes uint64) time.Duration {
	return min(MinPatience+time.Duration(bytes/patienceRate)*time.Second, maxPatience)
}

// endlessAfter limits how long a drain waits for a response without a length. It may never end, and a supervisor would then kill
// the service before it has had its signal to stop.
const endlessAfter = 30 * time.Second

// Progress records how the body of a destination's response moves. It stands still if the destination sends nothing, or the client
// takes nothing. Add and Advances may be called concurrently.
type Progress struct {
	watched, hasLength bool

	bytes   atomic.Uint64
	at      atomic.Int64 // clock.Elapsed at the last bytes
	limitAt atomic.Int64 // clock.Elapsed when a drain stops waiting for a response without a length; 0 until one has asked
}

// Watch begins the recording, before the body is read. Most responses need none.
func (p *Progress) Watch(r *Response) { p.watched, p.hasLength = true, r.ContentLength >= 0 }

// Add records that n bytes of the body were taken from the destination.
func (p *Progress) Add(n int) {
	if p.watched && n > 0 {
		p.record(n)
	}
}

func (p *Progress) record(n int) {
	p.at.Store(int64(clock.Elapsed()))
	p.bytes.Add(uint64(n))
}

// Advances reports whether a drain should wait: the body has begun, and has not paused for longer than its Patience. For a body
// without a length, it is false from endlessAfter after the first call.
func (p *Progress) Advances() bool {
	now, bytes := clock.Elapsed(), p.bytes.Load()
	p.limitAt.CompareAndSwap(0, int64(now+endlessAfter))
	mayEnd := p.hasLength || now < time.Duration(p.limitAt.Load())
	return mayEnd && bytes > 0 && now-time.Duration(p.at.Load()) <= Patience(bytes)
}
