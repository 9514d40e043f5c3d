//go:build !linux || portable

package pressure

func disableHugePages() {}
