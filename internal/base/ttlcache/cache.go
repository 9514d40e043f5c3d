// Package ttlcache remembers values until they expire, within a limit. See docs/design/layout.md#caches.
package ttlcache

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

	store store
}

// store is not generic, to save build time: see docs/design/layout.md#build-time.
type store struct {
	entries sync.Map // keys to *entry

	mu    sync.Mutex // guards changes of entries, and the fields below
	order list.List  // of *entry, the oldest first
	size  int
}

// entry is immutable, except for element, which store.mu guards.
type entry struct {
	key     any
	value   any
	size    int
	until   time.Time
	element *list.Element
}

// Get returns the value of key, unless it has expired at now.
func (c *Cache[K, V]) Get(key K, now time.Time) (value V, ok bool) {
	e := c.store.find(key)
	if e == nil || !now.Before(e.until) {
		return value, false
	}
	value, _ = e.value.(V) // fails only for a nil interface
	return value, true
}

// Peek returns the value of key, even if it has expired. It is for values that never become wrong.
func (c *Cache[K, V]) Peek(key K) (value V, ok bool) {
	e := c.store.find(key)
	if e != nil {
		value, _ = e.value.(V)
	}
	return value, e != nil
}

// Put sets the value of key, and makes it the newest entry. size is positive, in the unit of Capacity. The value expires
// at until, so only Peek finds it if until is zero.
func (c *Cache[K, V]) Put(key K, value V, size int, until time.Time) {
	c.store.put(&entry{key: key, value: value, size: size, until: until}, c.Capacity)
}

// Delete removes key, if it exists.
func (c *Cache[K, V]) Delete(key K) { c.store.delete(key) }

// Len returns the number of entries, including expired ones.
//
//unused:keep the tests of other packages check their limits with it
func (c *Cache[K, V]) Len() int { return c.store.len() }

func (s *store) find(key any) *entry {
	found, _ := s.entries.Load(key)
	e, _ := found.(*entry)
	return e
}

func (s *store) put(e *entry, capacity int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	e.element = s.order.PushBack(e)
	s.size += e.size
	s.unlink(s.entries.Swap(e.key, e))
	for s.size > capacity {
		s.unlink(s.entries.LoadAndDelete(s.order.Front().Value.(*entry).key))
	}
}

func (s *store) delete(key any) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.unlink(s.entries.LoadAndDelete(key))
}

// unlink accounts for an entry that has left s.entries. The caller holds s.mu.
func (s *store) unlink(removed any, existed bool) {
	if existed {
		e := removed.(*entry)
		s.order.Remove(e.element)
		s.size -= e.size
	}
}

func (s *store) len() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.order.Len()
}
