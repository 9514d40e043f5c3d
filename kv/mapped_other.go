//go:build !linux || portable

package kv

import bolt "go.etcd.io/bbolt"

// forgetMapped does nothing: on this system, the kernel alone decides which pages stay in memory.
func forgetMapped(*bolt.Tx) {}
