//go:build !linux || portable

package cli

// reapOrphans does nothing, because this system runs no containers.
func reapOrphans(*child) (stop func()) { return func() {} }
