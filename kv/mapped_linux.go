//go:build !portable

package kv

import (
	"syscall"

	bolt "go.etcd.io/bbolt"
)

// forgetMapped releases the pages of the memory-mapped file, which otherwise count as memory of the process.
// Later reads come from the page cache. While tx is open, the part of the file that it uses stays mapped.
func forgetMapped(tx *bolt.Tx) {
	// If the system does not support this, the pages stay in memory.
	_, _, _ = syscall.Syscall(syscall.SYS_MADVISE, tx.DB().Info().Data, uintptr(tx.Size()), syscall.MADV_DONTNEED)
}
