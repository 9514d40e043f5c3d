package notify_test

import (
	"testing"

	"grapevine/internal/base/notify"
)

func closed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

func TestNotifyWakesOnlyEarlierWaiters(t *testing.T) {
	var s notify.Signal
	s.Notify()
	for round := range 2 {
		first, second := s.Next(), s.Next()
		if closed(first) || closed(second) {
			t.Fatalf("round %d: an earlier change woke a waiter", round)
		}
		s.Notify()
		if !closed(first) || !closed(second) {
			t.Fatalf("round %d: a waiter missed the change", round)
		}
	}
}
