// Package shardmap has an immutable map for lookups by requests. It is as fast as a Go map, and faster than sortedmap.Map. It
// consists of many small maps, so that a change copies only one of them.
package shardmap

import "maps"

// Map is an immutable map. The zero Map is empty.
type Map[T any] [256]map[string]T

// Get returns the value of key, or the zero value.
func (m *Map[T]) Get(key []byte) T { return m[slot(key)][string(key)] }

// slot returns a hash of key (FNV-1a).
func slot[K string | []byte](key K) byte {
	hash := uint32(2166136261)
	for i := range len(key) {
		hash = (hash ^ uint32(key[i])) * 16777619
	}
	return byte(hash ^ hash>>8 ^ hash>>16 ^ hash>>24)
}

// Edit is a copy of a Map that can be changed. It must not be changed after its Map has been shared.
type Edit[T any] struct {
	Map[T]
	own [256]bool // maps that no other Map shares
}

// Edit begins a series of changes. m itself does not change.
func (m *Map[T]) Edit() *Edit[T] { return &Edit[T]{Map: *m} }

// Set sets the value of key.
func (e *Edit[T]) Set(key string, value T) { e.writable(key)[key] = value }

// Del removes key.
func (e *Edit[T]) Del(key string) { delete(e.writable(key), key) }

func (e *Edit[T]) writable(key string) map[string]T {
	i := slot(key)
	if !e.own[i] {
		e.Map[i], e.own[i] = maps.Clone(e.Map[i]), true
	}
	if e.Map[i] == nil {
		e.Map[i] = map[string]T{}
	}
	return e.Map[i]
}
