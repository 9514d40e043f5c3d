package upstream

import (
	"sync/atomic"

	"grapevine/gateway/breaker"
	"grapevine/gateway/exchange"
)

// loneEndpoint tells one broken endpoint from an outage. A ratio can't do that if the endpoint gets nearly all requests, as
// when a cache answers the others. A nil loneEndpoint spares no request.
type loneEndpoint struct {
	failing atomic.Uint64 // hashOf the last failed request; 0 before the first
	spreads atomic.Bool   // since the last success, another endpoint has failed, or no destination was reached
}

func (l *loneEndpoint) observe(x *exchange.Exchange, outcome breaker.Outcome) {
	switch {
	case l == nil:
	case outcome == breaker.Success && l.spreads.Load():
		l.spreads.Store(false)
	case outcome == breaker.Failure:
		endpoint := hashOf(&x.Request)
		before := l.failing.Swap(endpoint)
		if unreached(x) || (before != 0 && before != endpoint) {
			l.spreads.Store(true)
		}
	}
}

// spares reports whether a request passes an open breaker, because only another endpoint fails.
func (l *loneEndpoint) spares(r *exchange.Request) bool {
	if l == nil || l.spreads.Load() {
		return false
	}
	failing := l.failing.Load()
	return failing != 0 && failing != hashOf(r)
}
