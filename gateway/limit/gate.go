package limit

import (
	"sync/atomic"

	"grapevine/gateway/exchange"
)

// Gate counts requests in flight, up to a limit. The zero Gate is ready to use. It is
// safe for concurrent use, and must not be copied.
type Gate struct{ n atomic.Int64 }

// Enter adds one to the count and returns true, or returns false if the count has reached limit. Call Leave once
// for each Enter that returned true.
func (g *Gate) Enter(limit int64) bool {
	for {
		n := g.n.Load()
		if n >= limit {
			return false
		}
		if g.n.CompareAndSwap(n, n+1) {
			return true
		}
	}
}

// Gates count the requests and long-lived connections in flight of a route, a tenant or a cluster. The caller keeps the
// Gates when the configuration changes, so that the counts stay correct.
type Gates struct {
	Requests  Gate // while their number is limited
	LongLived Gate // long-lived connections, while their number is limited
}

// Reenter adds one to the count, even beyond the limit.
func (g *Gate) Reenter() { g.n.Add(1) }

// Leave subtracts one from the count.
func (g *Gate) Leave() { g.n.Add(-1) }

// Now returns the count.
func (g *Gate) Now() int64 { return g.n.Load() }

// Finished calls Leave. It makes a Gate an exchange.Hook, for Exchange.OnFinish.
func (g *Gate) Finished(*exchange.Exchange, error) { g.Leave() }
