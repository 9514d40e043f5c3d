//go:build !linux || portable

package testutil

import (
	"errors"
	"syscall"
	"testing"
)

// Portable is true where the features of Linux are absent: on other systems, and with the build tag portable.
const Portable = true

// Bound returns attributes. Only Linux can kill a child process if the test's process ends.
func Bound(attributes *syscall.SysProcAttr) *syscall.SysProcAttr { return attributes }

// Mount always fails.
func Mount(testing.TB, string, string) error { return errors.ErrUnsupported }
