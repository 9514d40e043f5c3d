package kv

import (
	"fmt"
	"iter"
	"maps"
	"strings"

	"grapevine/internal/base/btree"
)

// MaxLocalNameBytes is the maximum length of a local name. There is room for a key and a prefix.
const MaxLocalNameBytes = 2 * MaxKeyBytes

// locals holds the local values, sorted by name. It is immutable.
type locals = btree.Tree[localValue]

type localValue struct {
	name  string
	value []byte
}

func (v localValue) SortKey() string { return v.name }

// Local returns a value that only this node stores. Local values are durable and are never sent to other nodes.
// They have no revision and no history. The bytes must not be modified.
func (s *Store) Local(name string) ([]byte, bool) {
	found, ok := s.local.Load().Get(name)
	return found.value, ok
}

// LocalUnder yields the local names under prefix, sorted, with the values from the beginning of the loop.
func (s *Store) LocalUnder(prefix string) iter.Seq2[string, []byte] {
	return func(yield func(string, []byte) bool) {
		local, below := s.local.Load(), prefix
		if prefix != "" && !strings.HasSuffix(prefix, "/") {
			below += "/" // siblings such as "a/b-c" come before what is below "a/b"
			if v, ok := local.Get(prefix); ok && !yield(v.name, v.value) {
				return
			}
		}
		for v := range btree.WithPrefix(*local, below) {
			if !yield(v.name, v.value) {
				return
			}
		}
	}
}

// SetLocal stores a value under a name of 1 to MaxLocalNameBytes arbitrary bytes. When it returns, the value is
// synced to disk. Errors are those of Merge, and a *KeyError for an invalid name.
func (s *Store) SetLocal(name string, value []byte) error {
	return s.SetLocals(map[string][]byte{name: append([]byte{}, value...)})
}

// DeleteLocal removes a name. It does nothing if the name does not exist.
func (s *Store) DeleteLocal(name string) error {
	return s.SetLocals(map[string][]byte{name: nil})
}

// SetLocals sets several names, and removes those with a nil value: all or none. Otherwise it is like SetLocal,
// but the map and the values must not be modified afterwards.
func (s *Store) SetLocals(values map[string][]byte) error {
	for name := range values {
		if name == "" || len(name) > MaxLocalNameBytes {
			return &KeyError{Key: name, Problem: fmt.Sprintf("a local name has 1 to %d bytes", MaxLocalNameBytes)}
		}
	}
	s.writing.Lock()
	defer s.writing.Unlock()
	if s.isClosed() {
		return ErrClosed
	}
	local := s.local.Load()
	maps.DeleteFunc(values, func(name string, value []byte) bool {
		_, there := local.Get(name)
		return value == nil && !there
	})
	if len(values) == 0 {
		return nil
	}
	if s.disk != nil {
		if err := s.saveLocals(func() error { return s.disk.saveLocals(local, values) }); err != nil {
			return err
		}
	}
	next, editor := *local, new(btree.Editor)
	for name, value := range values {
		if value == nil {
			btree.Delete(&next, editor, name)
			continue
		}
		btree.Set(&next, editor, localValue{name, value})
	}
	s.local.Store(&next)
	return nil
}
