package dnsprovider

import (
	"cmp"
	"context"
	"net/http"
	"sync/atomic"
	"time"

	"grapevine/internal/base/outbound"
	"grapevine/internal/base/sleep"
)

// Cloudflare allows a user 1,200 calls in five minutes, and then blocks all of them for five minutes
// (https://developers.cloudflare.com/fundamentals/api/reference/limits/). A node makes at most 565. That leaves room for
// the user's other programs, and for the next leader, which doesn't know the count.
const (
	callBurst    = 20
	callEvery    = 550 * time.Millisecond
	usualBlock   = 5 * time.Minute
	longestBlock = time.Hour
	// shortBlock is the longest block that a call waits for. During a longer one, it fails.
	shortBlock = 30 * time.Second
)

// Limiter paces all calls of a node to Cloudflare, and obeys Retry-After. The zero value is ready to use.
type Limiter struct {
	pacer sleep.Pacer
	block atomic.Pointer[LimitError]
}

// LimitError means that the service accepts no calls before a time.
type LimitError struct {
	Until time.Time
	text  string
}

func (e *LimitError) Error() string { return e.text }

// wait returns nil when a call may be sent.
func (l *Limiter) wait(ctx context.Context) error {
	for {
		block := l.block.Load()
		if block != nil && time.Until(block.Until) > shortBlock {
			return block
		}
		if block != nil && !sleep.For(ctx, time.Until(block.Until)) {
			return ctx.Err()
		}
		if !l.pacer.Wait(ctx, callBurst, callEvery) {
			return ctx.Err()
		}
		if l.block.Load() == block {
			return nil
		}
	}
}

// observe returns the block that a failed call has begun, or nil.
func (l *Limiter) observe(response *http.Response, text string) *LimitError {
	wait := outbound.RetryAfter(response.Header.Get("Retry-After"), longestBlock)
	if wait == 0 && response.StatusCode != http.StatusTooManyRequests {
		return nil
	}
	block := &LimitError{Until: time.Now().Add(cmp.Or(wait, usualBlock)), text: text}
	l.block.Store(block)
	return block
}
