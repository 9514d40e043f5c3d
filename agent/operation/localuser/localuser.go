// Package localuser finds the user at the other end of a loopback connection, and checks that user's access to a unix socket.
package localuser

import (
	"io/fs"
	"os"
	"os/user"
	"path/filepath"
	"slices"
	"strconv"
	"syscall"
)

// The permission bits that a connection needs, for the socket and for each directory above it. See unix(7).
const (
	mayWrite  fs.FileMode = 0o2
	maySearch fs.FileMode = 0o1
)

// MayOpen reports whether a user may connect to a unix socket of this process. Root and the process's own user always may, even
// if socket is "". Others must be in the user database, which without cgo consists of /etc/passwd and /etc/group.
func MayOpen(uid int, socket string) bool {
	if uid == 0 || uid == os.Geteuid() {
		return true
	}
	account, err := user.LookupId(strconv.Itoa(uid))
	if err != nil || socket == "" {
		return false
	}
	groups, err := account.GroupIds()
	if err != nil {
		return false
	}
	path, err := realPath(socket)
	if err != nil || !permits(path, uid, groups, mayWrite) {
		return false
	}
	for path != "/" {
		path = filepath.Dir(path)
		if !permits(path, uid, groups, maySearch) {
			return false
		}
	}
	return true
}

func realPath(path string) (string, error) {
	absolute, err := filepath.Abs(path)
	if err != nil {
		return "", err
	}
	return filepath.EvalSymlinks(absolute)
}

// permits reports whether the mode of a file gives a user a permission.
func permits(path string, uid int, groups []string, permission fs.FileMode) bool {
	info, err := os.Stat(path)
	if err != nil {
		return false
	}
	file := info.Sys().(*syscall.Stat_t)
	switch {
	case int(file.Uid) == uid:
		permission <<= 6
	case hasACL(path): // it may deny what the mode allows
		return false
	case slices.Contains(groups, strconv.Itoa(int(file.Gid))):
		permission <<= 3
	}
	return info.Mode()&permission != 0
}
