//go:build !linux || portable

package eventloop

import (
	"errors"
	"sync/atomic"
)

// poller can't be opened without Linux, so a group never starts a loop.
type poller struct{ waiters *atomic.Int32 }

func (*poller) open() error                  { return errors.ErrUnsupported }
func (*poller) close()                       {}
func (*poller) add(*Socket) bool             { return false }
func (*poller) remove(*Socket)               {}
func (*poller) poll(int, func(*Socket)) bool { return false }
