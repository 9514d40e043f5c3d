//go:build !linux || portable

package asyncread

import "syscall"

// watch can't be started without Linux, so a feed keeps its goroutine, and always reads until it finds nothing.
type watch struct{}

func (*watch) start(syscall.RawConn, func()) bool { return false }
func (*watch) arm(bool) bool                      { return false }
func (*watch) stop()                              {}
