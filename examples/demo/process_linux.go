//go:build !portable

package main

import "syscall"

// endsWithParent makes the kernel kill the child when the demo ends, for whatever reason.
func endsWithParent(attr *syscall.SysProcAttr) *syscall.SysProcAttr {
	attr.Pdeathsig = syscall.SIGKILL
	return attr
}
