package diskwatch

import (
	"sync"
	"time"
)

const (
	// HangAfter is how long a disk operation may take before the disk counts as hanging.
	HangAfter = 3 * time.Second
	// WholeFile is the additional time that writing a whole store may take. Hundreds of megabytes take longer than
	// HangAfter on a healthy disk, too.
	WholeFile = time.Minute
)

// Watchdog records the start times of disk operations in progress. The zero value is ready for use.
type Watchdog struct {
	mu    sync.Mutex        // guards since and next
	since map[int]time.Time // in the future if the operation may take longer
	next  int
}

// Enter records the start of an operation. The caller must call leave at its end.
func (w *Watchdog) Enter() (leave func()) { return w.EnterFor(0) }

// EnterFor is like Enter, but for an operation that may normally take up to the given time.
func (w *Watchdog) EnterFor(usual time.Duration) (leave func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.since == nil {
		w.since = map[int]time.Time{}
	}
	call := w.next
	w.next++
	w.since[call] = time.Now().Add(usual)
	return func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		delete(w.since, call)
	}
}

// Hangs reports whether an operation has taken longer than HangAfter.
func (w *Watchdog) Hangs() bool { return w.Longest() > HangAfter }

// Longest returns how long the oldest running call has taken, or 0 if there is none.
func (w *Watchdog) Longest() (longest time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, since := range w.since {
		longest = max(longest, time.Since(since))
	}
	return longest
}
