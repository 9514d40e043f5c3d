//go:build !linux || portable

package main

import "syscall"

// endsWithParent does nothing, because other systems can't kill a child with its parent.
func endsWithParent(attr *syscall.SysProcAttr) *syscall.SysProcAttr { return attr }
