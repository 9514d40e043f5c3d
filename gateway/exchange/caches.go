package exchange

// InstructsCaches reports whether a field is Cache-Control, or overrides it in some shared caches, as CDN-Cache-Control
// does (RFC 9213).
func InstructsCaches(name []byte) bool {
	const standard = "Cache-Control"
	return EqualName(name[max(len(name)-len(standard), 0):], standard) || EqualName(name, "Surrogate-Control") ||
		EqualName(name, "Edge-Control") || EqualName(name, "X-Accel-Expires")
}

// CacheResult is what the gateway's response cache has done with a request. It is 0 on a route without the cache.
type CacheResult uint8

// The results of the cache.
const (
	CacheHit         CacheResult = iota + 1 // a fresh response
	CacheStale                              // a response after its lifetime
	CacheCollapsed                          // the response that another request has fetched
	CacheRevalidated                        // a response that the backend has confirmed
	CacheMiss                               // the backend's response
	CacheBypass                             // the request can't use the cache
)

// String returns the result's name in logs and metrics.
func (r CacheResult) String() string {
	return [...]string{"", "hit", "stale", "collapsed", "revalidated", "miss", "bypass"}[r]
}

var cacheResult Slot[CacheResult]

// CacheResult returns the value of SetCacheResult.
func (x *Exchange) CacheResult() CacheResult { return cacheResult.Get(x) }

// SetCacheResult records a result for logs and metrics. It allocates nothing.
func (x *Exchange) SetCacheResult(r CacheResult) { cacheResult.Set(x, r) }
