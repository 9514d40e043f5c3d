package sleep

import (
	"sync"
	"time"
)

const warnPause = time.Second

// Warnings allows at most one warning in a second, so that strangers can't fill the log. The zero value is ready.
type Warnings struct {
	mu      sync.Mutex // guards the fields below
	next    time.Time
	skipped int
}

// Allow reports whether a warning may be logged now, and how many were skipped since the last one.
func (w *Warnings) Allow() (skipped int, ok bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	now := time.Now()
	if now.Before(w.next) {
		w.skipped++
		return 0, false
	}
	skipped, w.skipped = w.skipped, 0
	w.next = now.Add(warnPause)
	return skipped, true
}
