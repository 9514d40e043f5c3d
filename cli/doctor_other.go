//go:build !linux || portable

package cli

// checkHost does nothing, because its checks need Linux.
func (e *examination) checkHost() {}
