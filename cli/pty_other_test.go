//go:build !linux

package cli

import (
	"os"
	"testing"
)

func openTerminal(t *testing.T) (keyboard, terminal *os.File) {
	t.Skip("the tests open pseudoterminals only on Linux")
	return nil, nil
}
