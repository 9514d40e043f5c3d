// Package httpcache is a shared HTTP cache in memory (RFC 9111, RFC 5861, RFC 9211).
//
// A node has one Cache, and each route that uses it has a Policy. Entries are immutable, so a hit takes no lock. A miss
// starts a fetch, or joins one. docs/design/backends.md#the-response-cache has the reasons.
package httpcache

import (
	"cmp"
	"context"
	"iter"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/maypok86/otter/v2"

	"grapevine/gateway/overload/pressure"
	"grapevine/internal/base/notify"
	"grapevine/internal/base/sleep"
)

const (
	defaultSize = 256 << 20
	sweepEvery  = time.Minute
)

// Cache has the stored responses of a node. It is safe for concurrent use.
type Cache struct {
	logger *slog.Logger
	ctx    context.Context // of all fetches
	stop   context.CancelFunc
	used   chan struct{} // closed by open
	opened sync.Once

	// open sets these.
	size    int64
	entries entryStore

	index   index
	scopes  atomic.Uint64 // the last id
	filling atomic.Int64  // bytes of the bodies that are being fetched
	pinned  atomic.Int64  // bytes of the large bodies that only clients keep in memory
	workers sync.WaitGroup
	// share receives the URLs that routes with invalidateAllNodes have removed. OnInvalidation sets it.
	share atomic.Pointer[func(url string)]

	// mu guards all changes of entries, and the fields below.
	mu         sync.Mutex
	fetches    map[*fetch]struct{} // those that may still store a response
	joinable   map[string]*fetch   // by slot
	neverHit   map[*scope]struct{} // those that may have an alarm
	refreshing int                 // fetches that no client has started
	closed     bool
}

// entryStore hides otter's generic type, which each package that can see a Cache would otherwise compile again.
type entryStore interface {
	GetIfPresent(key string) (*entry, bool)
	Set(key string, e *entry) (*entry, bool)
	Invalidate(key string) (*entry, bool)
	Values() iter.Seq[*entry]
	EstimatedSize() int
	WeightedSize() uint64
}

// New returns a cache that uses about size bytes of the process's memory. 0 means 256 MiB, or a quarter of the memory
// limit if that is less. It allocates nothing until a route uses it.
func New(size int64, logger *slog.Logger) *Cache {
	c := &Cache{size: size, logger: logger, used: make(chan struct{})}
	c.ctx, c.stop = context.WithCancel(context.Background())
	return c
}

func (c *Cache) open() {
	c.size = cmp.Or(c.size, min(defaultSize, pressure.NominalLimit()/4))
	c.fetches = map[*fetch]struct{}{}
	c.neverHit = map[*scope]struct{}{}
	c.joinable = map[string]*fetch{}
	c.entries = otter.Must(&otter.Options[string, *entry]{
		MaximumWeight: uint64(capacity(c.size)),
		Weigher:       func(_ string, e *entry) uint32 { return e.weight() },
		Executor:      func(evict func()) { evict() }, // in the background, a burst would double the size
		OnAtomicDeletion: func(d otter.DeletionEvent[string, *entry]) {
			c.index.remove(d.Value)
			d.Value.users.add(-oneEntry)
		},
	})
	close(c.used)
}

// capacity returns the part of a size that entries may take. The rest is for evicted ones, until the garbage is
// collected. The agent allows as much garbage as data up to 64 MiB, and later a third of the data.
func capacity(size int64) int64 { return max(size/2, min(size*2/3, size-64<<20)) }

// Used returns a channel that is closed when the first route uses the cache.
func (c *Cache) Used() <-chan struct{} { return c.used }

// Usage returns the number of entries and their size.
func (c *Cache) Usage() (entries int, bytes uint64) {
	if !notify.IsClosed(c.used) {
		return 0, 0
	}
	return c.entries.EstimatedSize(), c.entries.WeightedSize()
}

// Run removes the entries that can't be used any more, until ctx is done. live returns the policy of a route, or nil.
func (c *Cache) Run(ctx context.Context, live func(route string) *Policy) {
	select {
	case <-c.used:
	case <-ctx.Done():
	}
	for ctx.Err() == nil && sleep.AtMost(ctx, sweepEvery) {
		for e := range c.entries.Values() {
			if p := live(e.route); p == nil || p.scope != e.scope || e.isUseless() {
				c.remove(e)
			}
		}
		c.mu.Lock()
		c.forgetAlarms(live) // an embedding program may never call Alarms
		c.mu.Unlock()
	}
}

// Close ends all fetches, and waits for them. Their clients' exchanges must have ended.
func (c *Cache) Close() {
	c.mu.Lock()
	c.closed = true
	c.mu.Unlock()
	c.stop()
	c.workers.Wait()
}

// put stores an entry. The caller holds mu.
func (c *Cache) put(e *entry) {
	c.index.add(e)
	e.users.add(oneEntry)
	c.entries.Set(e.key, e)
}

// remove removes an entry, or the one that has replaced it.
func (c *Cache) remove(e *entry) {
	c.mu.Lock()
	defer c.mu.Unlock()
	e.removed = true
	c.entries.Invalidate(e.key)
}
