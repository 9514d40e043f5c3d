// Package kvtest changes a store for tests.
package kvtest

import "grapevine/kv"

// Drain marks a key of the store's own node as draining, and keeps its value. It does nothing if the store doesn't show the key.
func Drain(store *kv.Store, own *kv.Own, key kv.Key) error {
	entry, exists := store.View().Get(key)
	if !exists {
		return nil
	}
	return own.PutDraining(key, entry.Value)
}
