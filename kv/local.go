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

// LocalUnder yields the local names under prefix, sorted, with their values. Changes during the iteration are not seen.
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
// synced to disk. It returns the same errors as Merge, and a *KeyError for an invalid name.
func (s *Store) SetLocal(name string, value []byte) error {
	return s.SetLocals(map[string][]byte{name: append([]byte{}, value...)})
}

// DeleteLocal removes a name. It does nothing if the name does not exist.
func (s *Store) DeleteLocal(name string) error {
	return s.SetLocals(map[string][]byte{name: nil})
}

// SetLocals stores several local values, and removes the names whose value is nil: all or none. When it returns, the change is synced
// to disk. The map and the values must not be modified afterwards. It returns the same errors as SetLocal.
func (s *Store) SetLocals(values map[string][]byte) error {
	if err := s.checkLocals(values); err != nil || len(values) == 0 {
		return err
	}
	if s.disk == nil {
		s.publishLocals(values)
		return nil
	}
	return s.useDisk(func() error {
		if !s.pending.waitsForSpace() { // local values are small, and may still fit
			if err := s.catchUp(); err != nil {
				return err
			}
		}
		if err := s.disk.saveLocals(values); err != nil {
			return err
		}
		s.publishLocals(values)
		return nil
	})
}

// checkLocals returns an error if the values can't be set. It drops the removals that would change nothing.
func (s *Store) checkLocals(values map[string][]byte) error {
	for name := range values {
		if name == "" || len(name) > MaxLocalNameBytes {
			return &KeyError{Key: name, Problem: fmt.Sprintf("a local name has 1 to %d bytes", MaxLocalNameBytes)}
		}
	}
	if s.isClosed() {
		return ErrClosed
	}
	s.pending.mu.Lock()
	defer s.pending.mu.Unlock()
	maps.DeleteFunc(values, func(name string, value []byte) bool {
		_, there := s.Local(name)
		_, isPending := s.pending.locals[name]
		return value == nil && !there && !isPending
	})
	return nil
}

// publishLocals makes local values visible to readers, and discards pending writes of the same names. If the store has a file, the
// values must already be in it, and the caller holds pending.saving.
func (s *Store) publishLocals(values map[string][]byte) {
	s.pending.mu.Lock()
	defer s.pending.mu.Unlock()
	for name := range values {
		delete(s.pending.locals, name)
	}
	if s.disk != nil { // sharing the file's tree saves memory
		s.local.Store(withLocals(s.disk.local, s.pending.locals))
	} else {
		s.local.Store(withLocals(s.local.Load(), values))
	}
}

// withLocals returns a copy of old with the values set. A nil value removes its name.
func withLocals(old *locals, values map[string][]byte) *locals {
	next, editor := *old, new(btree.Editor)
	for name, value := range values {
		if value == nil {
			btree.Delete(&next, editor, name)
			continue
		}
		btree.Set(&next, editor, localValue{name, value})
	}
	return &next
}
