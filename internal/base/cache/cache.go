// Package cache remembers values until they expire, within a limit. See docs/design/layout.md#caches.
package cache

import (
	"container/list"
	"sync"
	"time"
)

// Cache is a map that evicts its oldest entries when it is full. All methods may be called concurrently. Reads take no
// lock and allocate nothing.
type Cache[K comparable, V any] struct {
	// Capacity is the maximum sum of the sizes of all entries. Set it before the first Put.
	Capacity int

	entries sync.Map // K to *entry[K, V]

	mu    sync.Mutex // guards changes of entries, and the fields below
	order list.List  // of *entry[K, V], the oldest first
	size  int
}

// entry is immutable, except for element, which Cache.mu guards.
type entry[K comparable, V any] struct {
	key     K
	value   V
	size    int
	until   time.Time
	element *list.Element
}

// Get returns the value of key, unless it has expired at now.
func (c *Cache[K, V]) Get(key K, now time.Time) (value V, ok bool) {
	if e := c.find(key); e != nil && now.Before(e.until) {
		return e.value, true
	}
	return value, false
}

// Peek returns the value of key, even if it has expired. It is for values that never become wrong.
func (c *Cache[K, V]) Peek(key K) (value V, ok bool) {
	if e := c.find(key); e != nil {
		return e.value, true
	}
	return value, false
}

func (c *Cache[K, V]) find(key K) *entry[K, V] {
	found, _ := c.entries.Load(key)
	e, _ := found.(*entry[K, V])
	return e
}

// Put sets the value of key, and makes it the newest entry. size is positive, in the unit of Capacity. The value expires
// at until, so only Peek finds it if until is zero.
func (c *Cache[K, V]) Put(key K, value V, size int, until time.Time) {
	e := &entry[K, V]{key: key, value: value, size: size, until: until}
	c.mu.Lock()
	defer c.mu.Unlock()
	e.element = c.order.PushBack(e)
	c.size += size
	c.unlink(c.entries.Swap(key, e))
	for c.size > c.Capacity {
		c.unlink(c.entries.LoadAndDelete(c.order.Front().Value.(*entry[K, V]).key))
	}
}

// Delete removes key, if it exists.
func (c *Cache[K, V]) Delete(key K) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.unlink(c.entries.LoadAndDelete(key))
}

// unlink accounts for an entry that has left c.entries. The caller holds c.mu.
func (c *Cache[K, V]) unlink(removed any, existed bool) {
	if existed {
		e := removed.(*entry[K, V])
		c.order.Remove(e.element)
		c.size -= e.size
	}
}

// Len returns the number of entries, including expired ones.
func (c *Cache[K, V]) Len() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.order.Len()
}
