package pressure

import (
	"errors"
	"sync/atomic"
	"time"

	"grapevine/gateway/exchange"
	"grapevine/internal/base/percpu"
)

// Owner is the cluster that requests wait for, or their route if they have no cluster or none yet.
type Owner struct {
	Cluster, Route string
	background     bool // no client waits for the memory, so refusing requests wouldn't free it
}

// part is something of an exchange that takes memory.
type part int

const (
	request   part = iota // stacks, heads and connections
	smallBody             // buffers for a body
	largeBody             // a full flow-control window, or the output for a slow client
	stream                // an established WebSocket or event stream
	parts
)

// partBytes has estimates. The thresholds allow for a real size that is three times as large.
var partBytes = [parts]int64{request: 32 << 10, smallBody: 64 << 10, largeBody: 192 << 10, stream: 16 << 10}

// counter counts the exchanges that have a part. It is their hook, so counting allocates nothing.
type counter struct{ atomic.Int64 }

func (c *counter) Finished(*exchange.Exchange, error) { c.Add(-1) }

func isCounter(h exchange.Hook) bool {
	_, is := h.(*counter)
	return is
}

// Holder counts the memory of one owner's requests. A nil Holder counts nothing, and refuses nothing.
type Holder struct {
	guard   *Guard
	owner   Owner
	parts   percpu.Shards[[parts]counter]
	bytes   atomic.Int64 // see Add
	large   atomic.Bool
	refused atomic.Bool
	removed atomic.Bool // see forgetIdle

	// Only Guard.judge uses the fields below.
	held        int64
	refusedAt   time.Time
	refusedWith int64
}

var holders exchange.Slot[*Holder]

// Of returns the holder that has admitted an exchange, or nil.
func Of(x *exchange.Exchange) *Holder { return holders.Get(x) }

// Attach makes h the holder of an exchange that works for an admitted one.
func (h *Holder) Attach(x *exchange.Exchange) { holders.Set(x, h) }

// Admit counts an exchange for an owner until it finishes, and no longer for an earlier owner. It returns false if the
// request must be refused. The guard must be on.
func (g *Guard) Admit(x *exchange.Exchange, owner Owner, cache *HolderCache) bool {
	before := Of(x)
	if before != nil && before.owner == owner {
		return true
	}
	h := cache.holder(g, owner)
	if h.Refuses() {
		return false
	}
	if x.DryRun != nil {
		return true
	}
	if before != nil {
		x.FinishHooks(isCounter)
	}
	h.Attach(x)
	h.count(x, request)
	if r := &x.Request; r.Body != nil {
		h.countBody(x, r.ContentLength)
	}
	return true
}

// Refuses reports whether Admit would return false for a new request.
func (g *Guard) Refuses(owner Owner) bool { return g.Level() >= Full && g.holder(owner).Refuses() }

// CountResponse corrects the estimate for an exchange whose response has begun.
func CountResponse(x *exchange.Exchange) {
	switch h := Of(x); {
	case h == nil:
	case x.Response.IsStream():
		x.FinishHooks(isCounter)
		h.count(x, stream)
	case x.Response.Body != nil:
		h.countBody(x, x.Response.ContentLength)
	}
}

func (h *Holder) countBody(x *exchange.Exchange, length int64) {
	switch {
	case 0 <= length && length <= 16<<10: // it fits into the buffers of its head
	case 0 <= length && length <= 2*partBytes[smallBody], x.Request.IsGRPC():
		h.count(x, smallBody)
	default:
		h.count(x, largeBody)
	}
}

func (h *Holder) count(x *exchange.Exchange, p part) {
	c := &h.parts.Local()[p]
	c.Add(1)
	x.OnFinish(c)
}

// Add counts bytes that the estimates don't include, such as those of an encoder. A negative number releases them.
func (h *Holder) Add(bytes int64) {
	if h != nil {
		h.bytes.Add(bytes)
	}
}

// Refuses reports whether the owner's requests may take no more memory.
func (h *Holder) Refuses() bool { return h != nil && h.refused.Load() && h.guard.On() }

// ErrExhausted ends a response for which there is no memory. It says nothing about the backend.
var ErrExhausted = errors.New("the gateway has no memory for the response")

// IsLarge reports whether memory is short, and the owner is one of those whose requests hold the most.
func (h *Holder) IsLarge() bool { return h != nil && h.large.Load() && h.guard.On() }

// Background returns the holder for the owner's memory that no client waits for, such as that of mirrors.
func (h *Holder) Background() *Holder {
	if h == nil {
		return nil
	}
	owner := h.owner
	owner.background = true
	return h.guard.holder(owner)
}

func (h *Holder) estimate() int64 {
	bytes := h.bytes.Load()
	for counters := range h.parts.All {
		for p := range counters {
			bytes += counters[p].Load() * partBytes[p]
		}
	}
	return bytes
}

func (g *Guard) holder(owner Owner) *Holder {
	h, found := g.holders.Load(owner)
	if !found {
		h, _ = g.holders.LoadOrStore(owner, &Holder{guard: g, owner: owner})
	}
	return h.(*Holder)
}

// HolderCache saves the requests of one route the lookup of their holders. The zero value is ready for use.
type HolderCache struct{ route, cluster atomic.Pointer[Holder] }

func (c *HolderCache) holder(g *Guard, owner Owner) *Holder {
	entry := &c.cluster
	if owner.Cluster == "" {
		entry = &c.route
	}
	h := entry.Load()
	if h == nil || h.removed.Load() {
		h = g.holder(owner)
		entry.Store(h)
	}
	if h.owner != owner { // replacing it would make the requests of a split route compete for the entry
		return g.holder(owner)
	}
	return h
}

func (g *Guard) all(yield func(*Holder) bool) {
	g.holders.Range(func(_, h any) bool { return yield(h.(*Holder)) })
}

// forgetIdle removes the holders without requests. A request that is admitted at the same moment is missing from the estimate.
func (g *Guard) forgetIdle() {
	for h := range g.all {
		if h.estimate() == 0 {
			g.holders.Delete(h.owner)
			h.removed.Store(true)
		}
	}
}
