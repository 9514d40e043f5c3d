//go:build !portable

package unixsock

import (
	"os"
	"strings"

	"golang.org/x/sys/unix"
)

// openBelow opens a clean path below root for use as a name. It follows no symbolic link below root, so it is safe against
// links that have appeared since the path was resolved. Unlike os.Root, it needs no permission to list the directories.
func openBelow(root, relative string) (*os.File, error) {
	fd, err := openAt(unix.AT_FDCWD, root, unix.O_DIRECTORY)
	if err != nil {
		return nil, err
	}
	for name := range strings.SplitSeq(relative, "/") {
		parent := fd
		fd, err = openAt(parent, name, unix.O_NOFOLLOW)
		unix.Close(parent)
		if err != nil {
			return nil, err
		}
	}
	return os.NewFile(uintptr(fd), relative), nil
}

func openAt(directory int, name string, flags int) (int, error) {
	for {
		if fd, err := unix.Openat(directory, name, unix.O_PATH|unix.O_CLOEXEC|flags, 0); err != unix.EINTR {
			return fd, os.NewSyscallError("open", err)
		}
	}
}
