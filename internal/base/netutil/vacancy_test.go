package netutil

import (
	"context"
	"net"
	"os"
	"syscall"
	"testing"
)

func TestIs(t *testing.T) {
	dial := func(err error) error { return &net.OpError{Op: "dial", Err: err} }
	for _, row := range []struct {
		err         error
		early, late bool
	}{
		{dial(os.NewSyscallError("connect", syscall.ECONNREFUSED)), true, true},
		{dial(syscall.EHOSTUNREACH), true, true},
		{dial(os.ErrDeadlineExceeded), false, true},
		{dial(context.Canceled), false, true},
		{dial(syscall.EMFILE), false, false},
		{dial(syscall.EADDRNOTAVAIL), false, false},
		{dial(&net.DNSError{IsTimeout: true}), false, false},
		{context.DeadlineExceeded, false, false}, // while waiting for a lookup
	} {
		if early, late := IsVacant(row.err, false), IsVacant(row.err, true); early != row.early || late != row.late {
			t.Errorf("%v: got %t at once and %t after a wait, want %t and %t", row.err, early, late, row.early, row.late)
		}
	}
}
