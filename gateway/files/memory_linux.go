package files

import (
	"os"

	"golang.org/x/sys/unix"
)

// resolveCached is RESOLVE_CACHED, with which openat2 fails instead of waiting for a disk or a server.
const resolveCached = 0x20

// stateAt returns the state of a path that has no symbolic links. It always fails before Linux 5.12.
func stateAt(path string, mayWait bool) (fileState, error) {
	how := unix.OpenHow{Flags: unix.O_PATH | unix.O_CLOEXEC, Resolve: unix.RESOLVE_NO_SYMLINKS}
	if !mayWait {
		how.Resolve |= resolveCached
	}
	fd, err := unix.Openat2(unix.AT_FDCWD, path, &how)
	if err != nil {
		return fileState{}, err
	}
	defer unix.Close(fd)
	var s unix.Statx_t
	err = unix.Statx(fd, "", unix.AT_EMPTY_PATH|unix.AT_STATX_DONT_SYNC, unix.STATX_BASIC_STATS, &s)
	nanos := func(t unix.StatxTimestamp) int64 { return t.Sec*1e9 + int64(t.Nsec) }
	return fileState{unix.Mkdev(s.Dev_major, s.Dev_minor), s.Ino, int64(s.Size), nanos(s.Mtime), nanos(s.Ctime)}, err
}

// isLocal reports whether only this kernel can change a file.
func isLocal(f *os.File) bool {
	var s unix.Statfs_t
	_ = unix.Fstatfs(int(f.Fd()), &s) // the type stays unknown
	switch uint32(s.Type) {
	case unix.EXT4_SUPER_MAGIC, unix.XFS_SUPER_MAGIC, unix.BTRFS_SUPER_MAGIC, unix.TMPFS_MAGIC, unix.OVERLAYFS_SUPER_MAGIC:
		return true
	}
	return false
}
