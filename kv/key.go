package kv

import "grapevine/kv/keypath"

// MaxKeyBytes is the maximum length of a key.
const MaxKeyBytes = keypath.MaxBytes

type (
	// Key identifies an entry, see keypath.Key. Except for ephemeral keys, this package gives its segments no meaning.
	Key = keypath.Key
	// KeyError means that a key or a prefix is invalid.
	KeyError = keypath.Error
	// LimitError means that a transaction, or a value in it, is too large.
	LimitError = keypath.LimitError
)

// ParseKey validates a key, see keypath.Parse.
func ParseKey(s string) (Key, error) { return keypath.Parse(s) }

// Under reports whether a key is under prefix, see keypath.Under.
func Under(prefix string, key Key) bool { return keypath.Under(prefix, key) }
