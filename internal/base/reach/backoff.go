package reach

import (
	"math/rand/v2"
	"time"
)

const (
	// FirstPause and LongestPause limit the pause between two attempts. LongestPause is well below the 15 s for
	// which a restarted agent keeps its announced instances.
	FirstPause   = 100 * time.Millisecond
	LongestPause = 3 * time.Second
	// settled is how long a connection must have lasted to reset the backoff.
	settled = 5 * time.Second
)

// Backoff computes the pauses between attempts. The zero Backoff is ready for use.
type Backoff struct{ next time.Duration }

// Pause returns the next pause. The pauses double, from 50 to 100 ms at first up to 1.5 to 3 s. They are random,
// so that the clients of a restarted agent don't all reconnect at once.
func (b *Backoff) Pause() time.Duration {
	b.next = min(max(FirstPause, b.next), LongestPause)
	pause := b.next/2 + rand.N(b.next/2)
	b.next *= 2
	return pause
}

// Held resets the backoff if the last connection lasted long enough. d is the duration of this connection.
func (b *Backoff) Held(d time.Duration) {
	if d >= settled {
		b.next = 0
	}
}
