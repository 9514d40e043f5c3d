package kube

import (
	"context"
	"maps"
	"net/http"
	"strings"
	"sync"
	"time"

	"grapevine/internal/base/sleep"
)

const maxPause = time.Minute

// pauses are the delays that the API server has requested with Retry-After. The zero value is ready for use.
type pauses struct {
	mu   sync.Mutex // guards ends
	ends map[string]time.Time
}

// scopeOf returns the same text for all requests that share a pause. Collections have their own, because a watch that
// waited for another's would be out of date without having failed.
func scopeOf(method, path string) string {
	if method != http.MethodGet {
		return method
	}
	path, _, _ = strings.Cut(path, "?")
	return path
}

func (p *pauses) add(method, path string, d time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	now, scope := time.Now(), scopeOf(method, path)
	if d <= 0 || p.ends[scope].After(now.Add(d)) {
		return
	}
	if p.ends == nil {
		p.ends = map[string]time.Time{}
	}
	maps.DeleteFunc(p.ends, func(_ string, end time.Time) bool { return end.Before(now) })
	p.ends[scope] = now.Add(d)
}

// wait returns false if ctx is done before the request may be sent.
func (p *pauses) wait(ctx context.Context, method, path string) bool {
	p.mu.Lock()
	left := time.Until(p.ends[scopeOf(method, path)])
	p.mu.Unlock()
	return left <= 0 || sleep.For(ctx, left)
}
