package gateway

import (
	"time"

	"grapevine/gateway/exchange"
)

// A drain is done only when load balancers have stopped sending requests to the node. This file records when the last request
// arrived. It does so only during a drain, so that it costs nothing otherwise.

// WatchArrivals begins or ends recording the time for LastArrival.
func (g *Gateway) WatchArrivals(on bool) {
	var last *time.Time
	if on {
		last = new(time.Now())
	}
	g.lastArrival.Store(last)
}

// LastArrival returns when the last request from another host arrived, or else when WatchArrivals began. Probes don't count.
// Without WatchArrivals, it returns the present time.
func (g *Gateway) LastArrival() time.Time {
	if last := g.lastArrival.Load(); last != nil {
		return *last
	}
	return time.Now()
}

// noteArrival records that a request has arrived. It ignores requests from loopback, because keepalived's check comes from there,
// and reaches a route if the listener has no probes.
func (g *Gateway) noteArrival(x *exchange.Exchange) {
	if last := g.lastArrival.Load(); last != nil && !x.Request.Peer.Addr().IsLoopback() {
		g.lastArrival.CompareAndSwap(last, new(time.Now()))
	}
}
