//go:build !portable

package announcecmd

import "syscall"

// childAttributes makes the kernel kill the command when this process ends, because nothing would announce the service any
// more. The command gets its own process group, so that signals for the group don't reach it before the gateways
// have drained it. At a terminal it stays in the group, because it could not read from the terminal otherwise.
func childAttributes(terminal bool) *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL, Setpgid: !terminal}
}
