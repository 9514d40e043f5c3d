//go:build !linux || portable

package statuscmd

// checkHost does nothing, because its checks need Linux.
func (e *examination) checkHost() {}
