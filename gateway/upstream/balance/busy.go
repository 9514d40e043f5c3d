package balance

import (
	"sync/atomic"
	"time"

	"grapevine/gateway/exchange"
	"grapevine/internal/base/clock"
)

// endlessAfter limits how long a stop waits for responses without a length, because they may never end.
const endlessAfter = time.Minute

// Busy counts the requests to a destination that a stop waits for, because no gateway can repeat them, and they are meant to end. These are
// unanswered writes, and responses that have begun. The zero value is ready for concurrent use.
type Busy struct {
	finite    atomic.Int32 // writes, and responses with a length
	unlimited atomic.Int32 // responses without a length
	waitEnds  atomic.Int64 // the moment when a stop no longer waits for those, or 0 if none has asked
}

// AddWrite counts an unanswered write if n is 1, and its answer if n is -1.
func (b *Busy) AddWrite(n int32) { b.finite.Add(n) }

// AddResponse counts the response of x until x finishes.
func (b *Busy) AddResponse(x *exchange.Exchange) {
	if x.Response.ContentLength >= 0 {
		b.finite.Add(1)
		x.OnFinish((*finiteResponse)(b))
	} else {
		b.unlimited.Add(1)
		x.OnFinish((*unlimitedResponse)(b))
	}
}

// These are the hooks of AddResponse. Steps may change the length of a response, so a hook can't read it.
type (
	finiteResponse    Busy
	unlimitedResponse Busy
)

// Finished implements exchange.Hook.
func (b *finiteResponse) Finished(*exchange.Exchange, error) { b.finite.Add(-1) }

// Finished implements exchange.Hook.
func (b *unlimitedResponse) Finished(*exchange.Exchange, error) {
	if b.unlimited.Add(-1) == 0 && b.waitEnds.Load() != 0 {
		b.waitEnds.Store(0)
	}
}

// IsBusyHook reports whether AddResponse has added a hook.
func IsBusyHook(h exchange.Hook) bool {
	switch h.(type) {
	case *finiteResponse, *unlimitedResponse:
		return true
	}
	return false
}

// DelaysStop reports whether a stop should wait. Responses without a length count for endlessAfter from the first call that finds one.
func (b *Busy) DelaysStop() bool {
	if b.unlimited.Load() > 0 {
		now := clock.Elapsed()
		b.waitEnds.CompareAndSwap(0, int64(now+endlessAfter))
		if now < time.Duration(b.waitEnds.Load()) {
			return true
		}
	}
	return b.finite.Load() > 0
}
