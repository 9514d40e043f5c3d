package gateway

import (
	"errors"
	"slices"
	"sync/atomic"

	"grapevine/gateway/balance"
	"grapevine/gateway/breaker"
	"grapevine/gateway/exchange"
)

// An instance is removed in two steps. First it drains: it gets requests only if no other destination can be used
// (see lineup). When its agent calls Drained, the instance is shut: it gets no new requests at all, not even
// requests that began with an older table. The requests in flight are counted only after the instance is shut.

// errShut means that the destination accepts no more requests because its process is about to end.
var errShut = errors.New("the destination is about to end")

// nothingSent reports whether an attempt ended before anything was sent.
func nothingSent(err error) bool { return err == errFull || err == errShut }

// sendWithNewestTable sends a request to the current destinations of the cluster. It is used if the destinations
// in the request's older table are shut.
func (c *cluster) sendWithNewestTable(x *exchange.Exchange, w *forwardPolicy) breaker.Outcome {
	if now := c.state.monitor.newest(c); now != c {
		return now.send(x, w)
	}
	failNoDestination(x, c.id, c.lineup.Load())
	return breaker.Void
}

// newest returns the cluster that has replaced c, or c itself.
func (r *clusterMonitor) newest(c *cluster) *cluster {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, other := range slices.Backward(r.live) {
		if other.planned.Named == c.planned.Named {
			return other
		}
	}
	return c
}

func (d *destination) isShut() bool { return d.shut != nil && d.shut.Load() }

func (d *destination) orphaned() bool { return d.instance != nil && d.instance.Ownership.Orphaned }

// takeOver lets d use the load counter of old, the previous destination with the same address. If both are the same
// instance, they also share the field shut. old may be nil.
func (d *destination) takeOver(old *destination) {
	if old != nil {
		d.load = old.load
	} else {
		d.load = new(balance.Load)
	}
	switch {
	case d.instance == nil:
	case old != nil && old.instance != nil && old.instance.Key == d.instance.Key && (!old.instance.Draining() || d.instance.Draining()):
		d.shut = old.shut
	default:
		d.shut = new(atomic.Bool)
	}
}

// linearSearch is the length up to which a list is always searched linearly. In longer lists, the first few
// searches are linear, and later ones use an index.
const linearSearch = 16

// at returns the destination with this address, or nil. c may be nil. The caller holds the gateway's mu.
func (c *cluster) at(address string) *destination {
	if c == nil {
		return nil
	}
	if c.lookups++; len(c.destinations) <= linearSearch || c.lookups <= linearSearch {
		for _, d := range c.destinations {
			if d.address == address {
				return d
			}
		}
		return nil
	}
	if c.byAddress == nil {
		c.byAddress = make(map[string]*destination, len(c.destinations))
		for _, d := range slices.Backward(c.destinations) { // the first one with an address wins
			c.byAddress[d.address] = d
		}
	}
	return c.byAddress[address]
}
