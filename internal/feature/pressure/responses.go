package pressure

import (
	"strings"
	"sync/atomic"

	"grapevine/gateway/exchange"
)

const (
	// responseBytes is about what the buffers of a large holder's response take.
	responseBytes = 32 << 10
	// tinyResponse is about the size of the error that would replace a response.
	tinyResponse = 1 << 10
)

// responses counts those of the large holders. When thousands arrive at once, the goroutine that measures may get its turn
// only after all of them. So each measurement sets a limit that the responses check themselves.
type responses struct {
	counter
	limit atomic.Int64
}

// AdmitResponse reports whether the body of an exchange's response may be forwarded.
func AdmitResponse(x *exchange.Exchange) bool {
	h := Of(x)
	if !h.IsLarge() || isSentAtOnce(x) {
		return true
	}
	r := &h.guard.responses
	if h.Exhausted() || r.Load() >= r.limit.Load() {
		return false
	}
	r.Add(1)
	x.OnFinish(r)
	return true
}

// isSentAtOnce reports whether a response is unlikely to wait for the backend or for a flow-control window.
func isSentAtOnce(x *exchange.Exchange) bool {
	r := &x.Response
	if r.Body == nil || r.Tunnel != nil {
		return true
	}
	body, isBuffered := r.Body.(interface{ Buffered() []byte })
	if !isBuffered || int64(len(body.Buffered())) != r.ContentLength {
		return false
	}
	return strings.HasPrefix(x.Request.Protocol, "1.") || r.ContentLength <= tinyResponse
}
