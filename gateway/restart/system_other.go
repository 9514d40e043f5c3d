//go:build !linux

package restart

import (
	"errors"
	"os"
	"syscall"
)

func asSibling() *syscall.SysProcAttr { return nil }

func openPair() (mine *pair, theirs *os.File, err error) { return nil, nil, errors.ErrUnsupported }
