//go:build !portable

package pressure

import "golang.org/x/sys/unix"

// disableHugePages keeps the kernel from filling returned pages again to make transparent huge pages. The runtime doesn't know
// of these, and so never returns them. It applies until the process ends, and is left until memory is short, because huge pages
// save CPU time.
func disableHugePages() {
	_ = unix.Prctl(unix.PR_SET_THP_DISABLE, 1, 0, 0, 0) // if a sandbox forbids it, such pages still count as used
}
