// Package outage finds the routes and hosts whose successful answers have collapsed while clients keep coming. See
// docs/design/services.md#outages.
package outage

import (
	"cmp"
	"hash/maphash"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"grapevine/gateway/routing"
	"grapevine/internal/base/percpu"
	"grapevine/internal/base/ttlcache"
)

// A subject is Gateway, or one of the prefixes with a name.
const (
	Gateway     = "the gateway"
	HostPrefix  = "host "
	RoutePrefix = "route "
)

// Result is what a client has got: Served, Excused, or the text of a Failure. Results are compared by address.
type Result *string

// These results are no failures.
var Served, Excused Result = new("served"), new("excused")

// Handshake begins the code of a failure that was no request.
const Handshake = "a failed TLS handshake"

type failure struct {
	status int
	code   string
}

var failures = ttlcache.Cache[failure, Result]{Capacity: 1000}

// Failure returns the result for an error code, or else for a status. Only the first call for it allocates.
func Failure(status int, code string) Result {
	r, known := failures.Peek(failure{status, code})
	if !known {
		code := strings.Clone(code)
		r = new(cmp.Or(code, "status "+strconv.Itoa(status)))
		failures.Put(failure{status, code}, r, 1, time.Time{})
	}
	return r
}

// Counter counts results without a lock.
type Counter struct {
	served, failed, excused atomic.Uint32
	// reason is the winner of a majority vote (Boyer and Moore). A race loses only single votes.
	lead   atomic.Int32
	reason atomic.Pointer[string]
}

// Add counts a request.
func (c *Counter) Add(r Result) {
	switch r {
	case Served:
		c.served.Add(1)
	case Excused:
		c.excused.Add(1)
	default:
		if c.reason.Load() == r {
			c.lead.Add(1)
		} else if c.lead.Add(-1) < 0 {
			c.reason.Store(r)
			c.lead.Store(1)
		}
		c.failed.Add(1)
	}
}

// MoveTo adds the counts to the counts of some subjects, and begins at zero again.
func (c *Counter) MoveTo(to Tally, subjects ...string) {
	n := Counts{Served: float64(c.served.Swap(0)), Failed: float64(c.failed.Swap(0)), Excused: float64(c.excused.Swap(0))}
	if n.Failed > 0 {
		n.Reason, n.Lead = *c.reason.Load(), float64(c.lead.Swap(0))
	}
	for _, subject := range subjects {
		to.Add(subject, n)
	}
}

// Used reports whether there is something to move.
func (c *Counter) Used() bool { return c.served.Load()|c.failed.Load()|c.excused.Load() != 0 }

const maxHostBytes = 253

// Hosts counts the requests of the watched hosts, and of the whole gateway. The zero value is ready for use.
type Hosts struct {
	watched atomic.Pointer[hostCounters]
	others  percpu.Shards[Counter]
	// offers is a sample of the other hosts that were served. Clients choose these names, so the space is fixed.
	offers [64]struct {
		length atomic.Int32 // 0: free; -1: name is being written
		name   [maxHostBytes]byte
	}
}

type hostCounters map[string]*percpu.Shards[Counter]

// Add counts a request or a failed handshake. If it is a stray, it counts only for a host that has been served.
func (h *Hosts) Add(authority []byte, r Result, stray bool) {
	var buffer [maxHostBytes]byte
	var host []byte
	if len(authority) > 0 && len(authority) <= maxHostBytes && authority[0] != '[' { // an IPv6 address would allocate
		host, _ = routing.Hostname(authority, buffer[:0]) // an invalid one is among the others
	}
	if c := h.counters()[string(host)]; c != nil {
		c.Local().Add(r)
		return
	}
	if !stray {
		h.others.Local().Add(r)
	}
	offer := &h.offers[maphash.Bytes(seed, host)%uint64(len(h.offers))]
	if r == Served && host != nil && offer.length.Load() == 0 && offer.length.CompareAndSwap(0, -1) {
		offer.length.Store(int32(copy(offer.name[:], host)))
	}
}

var seed = maphash.MakeSeed()

func (h *Hosts) counters() hostCounters {
	if watched := h.watched.Load(); watched != nil {
		return *watched
	}
	return nil
}

// Take returns the counts since the last call. From now on, it watches these hosts and the newly served ones. Calls must not overlap.
func (h *Hosts) Take(hosts []string) Tally {
	tally := Tally{}
	before, next := h.counters(), hostCounters{}
	for i := range h.offers {
		offer := &h.offers[i]
		if n := offer.length.Load(); n > 0 {
			host := string(offer.name[:n])
			offer.length.Store(0)
			tally.Add(HostPrefix+host, Counts{Served: 1})
			next[host] = new(percpu.Shards[Counter])
		}
	}
	for _, host := range hosts {
		next[host] = cmp.Or(before[host], new(percpu.Shards[Counter]))
	}
	h.watched.Store(&next)
	for host, shards := range before {
		for c := range shards.All {
			c.MoveTo(tally, Gateway, HostPrefix+host)
		}
	}
	for c := range h.others.All {
		c.MoveTo(tally, Gateway)
	}
	return tally
}
