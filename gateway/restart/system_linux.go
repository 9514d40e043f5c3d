package restart

import (
	"os"
	"syscall"
)

// asSibling makes the new process a child of this one's parent, because systemd may miss the exit of any other process.
func asSibling() *syscall.SysProcAttr { return &syscall.SysProcAttr{Cloneflags: syscall.CLONE_PARENT} }

// openPair returns the two ends of a socket pair.
func openPair() (mine *pair, theirs *os.File, err error) {
	ends, err := syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_STREAM|syscall.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil, nil, os.NewSyscallError("socketpair", err)
	}
	theirs = os.NewFile(uintptr(ends[1]), "socket pair")
	mine, err = newPair(os.NewFile(uintptr(ends[0]), "socket pair"))
	if err != nil {
		theirs.Close()
	}
	return mine, theirs, err
}
