package upstream

import "sync/atomic"

// loneEndpoint tells one broken endpoint from an outage. A ratio can't do that if the endpoint gets nearly all requests, as
// when a cache answers the others. Endpoints are identified by hashOf. The zero value is ready for use.
type loneEndpoint struct {
	working atomic.Uint64 // of the last success; 0 if the failures since then may be an outage
	failing atomic.Uint64 // of the failures since the last success; 0 if there are none
}

func (l *loneEndpoint) succeeded(endpoint uint64) {
	l.working.Store(endpoint)
	l.failing.Store(0)
}

// failed reports whether this endpoint is the only one that has failed since another has succeeded.
func (l *loneEndpoint) failed(endpoint uint64) (isAlone bool) {
	if before := l.failing.Swap(endpoint); before != 0 && before != endpoint {
		l.working.Store(0)
	}
	working := l.working.Load()
	return working != 0 && working != endpoint
}
