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

// Progress records how the body of a destination's response moves. It stands still if the destination sends nothing, or the client
// takes nothing. Its methods may be called concurrently.
type Progress struct {
	bytes atomic.Uint64
	at    atomic.Int64 // clock.Elapsed at the last bytes
}

// Add records that n bytes of the body were taken from the destination.
func (p *Progress) Add(n int) {
	if n > 0 {
		p.at.Store(int64(clock.Elapsed()))
		p.bytes.Add(uint64(n))
	}
}

// Advances reports whether the body has begun, and has not paused for longer than its Patience.
func (p *Progress) Advances() bool {
	bytes := p.bytes.Load()
	pause := clock.Elapsed() - time.Duration(p.at.Load())
	return bytes > 0 && pause <= Patience(bytes)
}
