//go:build !linux || portable

package kv

import (
	"io/fs"
	"os"
)

// onDisk returns 0, so that GiveBack frees nothing: holes are not supported on this system.
func onDisk(fs.FileInfo) int64 { return 0 }

func punchHole(*os.File, int64, int64) error { return nil }

func nextData(_ *os.File, at int64) int64 { return at }
