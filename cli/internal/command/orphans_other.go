//go:build !linux || portable

package command

import "os"

// ReapOrphans does nothing, because this system runs no containers.
func ReapOrphans(*os.Process) (stop func()) { return func() {} }
