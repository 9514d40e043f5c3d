package sleep

import (
	"context"
	"sync"
	"time"
)

// This file spreads the requests to a service over time.

// Pacer lets callers proceed in the order of their arrival. The zero value is ready to use. It is safe for concurrent use.
type Pacer struct {
	mu   sync.Mutex // guards next
	next time.Time
}

// Wait lets burst callers proceed at once, and then one in each interval. It returns false if ctx is done first.
func (p *Pacer) Wait(ctx context.Context, burst int, interval time.Duration) bool {
	p.mu.Lock()
	wait := max(time.Until(p.next), -time.Duration(burst-1)*interval)
	p.next = time.Now().Add(wait + interval)
	p.mu.Unlock()
	return For(ctx, wait)
}
