// Package notify wakes all goroutines that wait for a change.
package notify

import "sync"

// Signal notifies any number of waiters of a change. The zero value is ready to use, and all methods may be called
// concurrently.
type Signal struct {
	mu   sync.Mutex // guards next
	next chan struct{}
}

// Next returns a channel that the next call of Notify closes. Call it before reading the state, so that no change is
// missed.
func (s *Signal) Next() <-chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.next == nil {
		s.next = make(chan struct{})
	}
	return s.next
}

// Notify closes the channel that Next has returned so far. It doesn't block or allocate.
func (s *Signal) Notify() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.next != nil {
		close(s.next)
		s.next = nil
	}
}

// Wake wakes the reader of a channel with one slot. If the slot is full, it takes no lock.
func Wake(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// IsClosed reports whether c is closed, without waiting. Nothing must be sent on c.
func IsClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}
