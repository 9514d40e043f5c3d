package block

import (
	"cmp"
	"context"
	"net/netip"
	"slices"
	"sort"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"grapevine/internal/base/notify"
	"grapevine/internal/base/sleep"
	"grapevine/kv"
)

// List answers whether a client is blocked.
type List struct {
	// Now returns the cluster's time. Set it before Read.
	Now func() time.Time

	index   atomic.Pointer[[]node] // immutable, sorted by compare; nil: there are no blocks
	changed notify.Signal
	aborted sync.Map // the time.Time at which EndExchanges last ended an exchange, by the client's netip.Addr

	// Only Read uses these.
	view   kv.View
	blocks map[kv.Key]*Block
}

// node is a block in the index. Two ranges either don't overlap, or one contains the other, so they form a tree.
type node struct {
	*Block
	parent int // the position of the narrowest range that contains this one, or -1
}

// compare orders ranges by their first address, and then from wide to narrow.
func compare(a, b node) int {
	return cmp.Or(a.Clients.Addr().Compare(b.Clients.Addr()), a.Clients.Bits()-b.Clients.Bits())
}

// Read takes over the blocks of a view. It must not be called concurrently. It decodes only the keys that have changed
// since the previous view, if the view remembers them.
func (l *List) Read(view kv.View) {
	changed, known := view.ChangedSince(l.view)
	l.view = view
	switch {
	case !known || l.blocks == nil:
		l.blocks = map[kv.Key]*Block{}
		for b := range All(view) {
			l.blocks[Key(b.Clients)] = b
		}
	case !l.update(changed):
		return
	}
	l.index.Store(newIndex(l.blocks))
	l.changed.Notify()
}

// Export returns the end of each block, for Import in another process, and a channel that is closed at the next change.
func (l *List) Export() (ends map[netip.Prefix]time.Time, changed <-chan struct{}) {
	ends, changed = map[netip.Prefix]time.Time{}, l.changed.Next()
	if index := l.index.Load(); index != nil {
		for _, b := range *index {
			ends[b.Clients] = b.Until
		}
	}
	return ends, changed
}

// Import takes the place of Read in a process without a store.
func (l *List) Import(ends map[netip.Prefix]time.Time) {
	blocks := map[kv.Key]*Block{}
	for clients, until := range ends {
		blocks[Key(clients)] = &Block{Clients: clients, Entry: Entry{Until: until}}
	}
	l.index.Store(newIndex(blocks))
	l.changed.Notify()
}

// update reads the keys that are blocks, and reports whether there were any.
func (l *List) update(keys []kv.Key) (found bool) {
	for _, key := range keys {
		if !strings.HasPrefix(string(key), Prefix) {
			continue
		}
		found = true
		stored, _ := l.view.Get(key)
		l.blocks[key] = Decode(stored)
		if l.blocks[key] == nil {
			delete(l.blocks, key)
		}
	}
	return found
}

func newIndex(blocks map[kv.Key]*Block) *[]node {
	if len(blocks) == 0 {
		return nil
	}
	nodes := make([]node, 0, len(blocks))
	for _, b := range blocks {
		nodes = append(nodes, node{Block: b})
	}
	slices.SortFunc(nodes, compare)
	for i := range nodes {
		parent := i - 1
		for parent >= 0 && !nodes[parent].Clients.Contains(nodes[i].Clients.Addr()) {
			parent = nodes[parent].parent
		}
		nodes[i].parent = parent
	}
	return &nodes
}

// Find returns the block of a client that ends last, or nil if the client is not blocked.
func (l *List) Find(client netip.Addr) *Block {
	index := l.index.Load()
	if index == nil {
		return nil
	}
	nodes := *index
	client = client.Unmap().WithZone("") // ranges have no zones
	after := sort.Search(len(nodes), func(i int) bool { return client.Less(nodes[i].Clients.Addr()) })
	var last *Block
	for i := after - 1; i >= 0; i = nodes[i].parent {
		b := nodes[i].Block
		if b.Clients.Contains(client) && (last == nil || b.Until.After(last.Until)) {
			last = b
		}
	}
	if last == nil || !l.Now().Before(last.Until) {
		return nil
	}
	return last
}

// A round of EndExchanges visits every connection. So the pause between rounds doubles while no block changes.
const (
	shortestPause = 200 * time.Millisecond
	longestPause  = time.Minute
)

// EndExchanges ends the exchanges of blocked clients until ctx is done. abort ends the exchanges that match. It is repeated,
// because a request that was admitted before its block can only be ended once it is forwarded.
func (l *List) EndExchanges(ctx context.Context, abort func(match func(by any, client netip.Addr) bool)) {
	pause := shortestPause
	for {
		changed := l.changed.Next()
		remembers, hasBlocks := l.forgetAborts(), l.index.Load() != nil
		if hasBlocks {
			abort(l.aborts)
		}
		if !sleep.For(ctx, shortestPause) {
			return
		}
		var again <-chan time.Time
		if hasBlocks || remembers {
			again = time.After(pause)
		}
		select {
		case <-changed:
			pause = shortestPause
		case <-again:
			pause = min(2*pause, longestPause)
		case <-ctx.Done():
			return
		}
	}
}

func (l *List) aborts(_ any, client netip.Addr) bool {
	if l.Find(client) == nil {
		return false
	}
	l.aborted.Store(client, time.Now())
	return true
}

// forgetAborts removes the old entries of l.aborted, and reports whether others remain.
func (l *List) forgetAborts() (remain bool) {
	const keep = 10 * time.Minute // far longer than an aborted exchange takes to finish
	for client, at := range l.aborted.Range {
		if time.Since(at.(time.Time)) > keep {
			l.aborted.Delete(client)
		} else {
			remain = true
		}
	}
	return remain
}

// AbortedSince reports whether EndExchanges has ended the exchanges of a client since a time of this node's clock. The block
// itself may be gone by now.
func (l *List) AbortedSince(client netip.Addr, since time.Time) bool {
	at, found := l.aborted.Load(client)
	return found && !at.(time.Time).Before(since)
}
