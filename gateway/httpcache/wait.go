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
// While the fetch waits, x doesn't belong to cluster, so that the end of a grace period doesn't end it.
func (s *waitStage) follow(x *exchange.Exchange, cluster any, done <-chan struct{}) bool {
	defer x.Hold(cluster)
	for !notify.IsClosed(done) && x.Context().Err() == nil {
		changed := s.changed.Next()
		waits := s.waits.Load()
		if waits && !x.BeginWait() {
			return false
		}
		if waits {
			x.Hold(s)
		} else {
			x.Hold(cluster)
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
	return notify.IsClosed(done)
}
