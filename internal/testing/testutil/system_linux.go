//go:build !portable

package testutil

import (
	"syscall"
	"testing"
)

// Portable is true where the features of Linux are absent: on other systems, and with the build tag portable.
const Portable = false

// Bound makes the kernel kill a child process if the test's process ends, and returns attributes.
func Bound(attributes *syscall.SysProcAttr) *syscall.SysProcAttr {
	attributes.Pdeathsig = syscall.SIGKILL
	return attributes
}

// Mount mounts a tmpfs with options such as size=1m on a directory, until the test ends. The option ro makes it read-only.
func Mount(t testing.TB, dir, options string) error {
	err := syscall.Mount("tmpfs", dir, "tmpfs", 0, options)
	if err == nil {
		t.Cleanup(func() {
			if err := syscall.Unmount(dir, syscall.MNT_DETACH); err != nil {
				t.Error(err)
			}
		})
	}
	return err
}
