//go:build !linux || portable

package announcecmd

import "syscall"

// childAttributes puts the command into its own process group. Unlike on Linux, it is not killed when this process ends.
func childAttributes(terminal bool) *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Setpgid: !terminal}
}
