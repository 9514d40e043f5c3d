//go:build !portable

package cluster

import (
	"os"

	"golang.org/x/sys/unix"
)

// allocate reserves disk space for a file.
func allocate(file *os.File, size int64) error {
	return unix.Fallocate(int(file.Fd()), 0, 0, size)
}
