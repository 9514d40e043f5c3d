package httpcache

import (
	"sync/atomic"

	"grapevine/gateway/exchange"
	"grapevine/internal/base/notify"
)

// waitStage tells the clients of a fetch when that waits, for example in a queue. They then count as waiting too. It
// implements exchange.WaitLimit.
type waitStage struct {
	waits   atomic.Bool
	changed notify.Signal
}

func (s *waitStage) BeginWait() bool {
	s.waits.Store(true)
	s.changed.Notify()
	return true
}

func (s *waitStage) EndWait() {
	s.waits.Store(false)
	s.changed.Notify()
}

// follow is like closesFirst. It also returns false if the fetch waits, and x may not.
func (s *waitStage) follow(x *exchange.Exchange, done <-chan struct{}) bool {
	if x.WaitLimit == nil {
		return closesFirst(done, x)
	}
	for !isClosed(done) && x.Context().Err() == nil {
		changed := s.changed.Next()
		waits := s.waits.Load()
		if waits && !x.BeginWait() {
			return false
		}
		select {
		case <-done:
		case <-changed:
		case <-x.Context().Done():
		}
		if waits {
			x.EndWait()
		}
	}
	return isClosed(done)
}
