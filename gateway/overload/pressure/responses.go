package pressure

import (
	"sync/atomic"

	"grapevine/gateway/exchange"
)

const (
	// responseBytes is about what the buffers of a large consumer's response take.
	responseBytes = 32 << 10
	// tinyResponse is about the size of the error that would replace a response.
	tinyResponse = 1 << 10
)

// allowance limits the growth of the process between two measurements. When thousands of responses arrive at once, the goroutine
// that measures may get its turn only after all of them.
type allowance struct {
	resident    func() int64
	maxResident atomic.Int64
	unchecked   atomic.Int64 // bytes that may be taken before resident is called again
}

// uncheckedBytes makes the calls of resident cheap, compared with forwarding these bytes.
const uncheckedBytes = 1 << 20

func (a *allowance) take(bytes int64) bool {
	if a.unchecked.Add(-bytes) >= 0 {
		return true
	}
	if a.resident()+bytes > a.maxResident.Load() {
		return false
	}
	a.unchecked.Store(uncheckedBytes)
	return true
}

// MayBuffer reports whether an admitted request may take more memory for its response. A waiting request is small, but a
// backend that has stalled may answer all of them at once.
func (c *Consumer) MayBuffer(bytes int64) bool {
	if !c.IsLarge() && !c.Refuses() {
		return true
	}
	return c.guard.Level() < Exhausted && c.guard.allowance.take(bytes)
}

// AdmitResponse reports whether the body of an exchange's response may be forwarded.
func AdmitResponse(x *exchange.Exchange) bool {
	return Of(x).MayBuffer(responseBytes) || isSentAtOnce(x)
}

// isSentAtOnce reports whether a response is unlikely to wait for the backend or for a flow-control window.
func isSentAtOnce(x *exchange.Exchange) bool {
	r := &x.Response
	if r.Body == nil || r.Tunnel != nil {
		return true
	}
	body, isBuffered := r.Body.(interface{ Buffered() []byte })
	return isBuffered && r.ContentLength <= tinyResponse && int64(len(body.Buffered())) == r.ContentLength
}
