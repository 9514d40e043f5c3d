//go:build !portable

package kv

import (
	"errors"
	"io/fs"
	"math"
	"os"
	"syscall"
)

// onDisk returns how many bytes a file takes on disk, or 0 if that is unknown.
func onDisk(info fs.FileInfo) int64 {
	if stat, ok := info.Sys().(*syscall.Stat_t); ok {
		return stat.Blocks * 512
	}
	return 0
}

// nextData returns the first offset at or after at that is not in a hole. If the file system can't find it,
// nextData returns at. It moves the file's offset, so nothing else may depend on the offset.
func nextData(file *os.File, at int64) int64 {
	const seekData = 3 // SEEK_DATA of unistd.h
	next, err := file.Seek(at, seekData)
	switch {
	case errors.Is(err, syscall.ENXIO): // only a hole follows
		return math.MaxInt64
	case err != nil:
		return at
	}
	return next
}

// punchHole frees the disk space of size bytes at the offset at, which then read as zeros. It does
// nothing if the file system does not support holes.
func punchHole(file *os.File, at, size int64) error {
	const keepSize, punch = 1, 2 // FALLOC_FL_KEEP_SIZE, FALLOC_FL_PUNCH_HOLE of linux/falloc.h
	err := syscall.Fallocate(int(file.Fd()), keepSize|punch, at, size)
	if errors.Is(err, syscall.EOPNOTSUPP) || errors.Is(err, syscall.ENOSYS) {
		return nil
	}
	return err
}
