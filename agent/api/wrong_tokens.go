package api

import (
	"context"
	"sync"
	"time"

	"grapevine/internal/base/sleep"
)

const (
	// The response to a wrong token is delayed by firstDelay. Each further wrong token from the same address
	// doubles the delay, up to longestDelay.
	firstDelay, longestDelay = 50 * time.Millisecond, 3 * time.Second
	// forgiveAfter is the time without a wrong token after which an address begins with firstDelay again.
	forgiveAfter = time.Minute
	// mostAddresses is the maximum number of addresses whose delay is recorded. Others get longestDelay.
	mostAddresses = 10_000
)

// wrongTokens delays the responses to wrong tokens, so that a client can't find a valid token by trying many. The zero
// value is ready for use.
type wrongTokens struct {
	mu    sync.Mutex // guards hosts
	hosts map[string]offender
}

type offender struct {
	delay time.Duration
	last  time.Time
}

// wait records a wrong token from host, and returns when its response is due or ctx is done.
func (w *wrongTokens) wait(ctx context.Context, host string) {
	sleep.For(ctx, w.next(host, time.Now()))
}

func (w *wrongTokens) next(host string, now time.Time) time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.hosts == nil {
		w.hosts = map[string]offender{}
	}
	if len(w.hosts) >= mostAddresses {
		for other, o := range w.hosts {
			if now.Sub(o.last) > forgiveAfter {
				delete(w.hosts, other)
			}
		}
	}
	o := w.hosts[host]
	if now.Sub(o.last) > forgiveAfter {
		o.delay = 0
	}
	o.delay, o.last = min(max(2*o.delay, firstDelay), longestDelay), now
	if _, known := w.hosts[host]; !known && len(w.hosts) >= mostAddresses {
		return longestDelay
	}
	w.hosts[host] = o
	return o.delay
}
