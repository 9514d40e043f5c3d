//go:build !linux || portable

package cli

import "os"

// reapOrphans does nothing, because this system runs no containers.
func reapOrphans(*os.Process) (stop func()) { return func() {} }
