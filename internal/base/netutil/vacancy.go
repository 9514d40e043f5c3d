package netutil

import (
	"context"
	"errors"
	"net"
	"syscall"
)

// This file recognizes that an address has stopped accepting connections, after which it may get a new owner.

// IsVacant reports whether the error of a dial shows that the address accepts no connections. Failed lookups and this node's
// own limits don't. A dial that was given up counts only if it has waited long, because any client can end one early.
func IsVacant(err error, waitedLong bool) bool {
	dial, ok := errors.AsType[*net.OpError](err)
	_, lookup := errors.AsType[*net.DNSError](err)
	if !ok || lookup {
		return false
	}
	if dial.Timeout() || errors.Is(err, context.Canceled) {
		return waitedLong
	}
	code, _ := errors.AsType[syscall.Errno](err)
	return code == syscall.ECONNREFUSED || code == syscall.EHOSTUNREACH || code == syscall.EHOSTDOWN || code == syscall.ENETUNREACH
}
