// Package buildinfo reports which source code the running program was built from.
package buildinfo

import "runtime/debug"

// Source describes the source code of a program.
type Source struct {
	Module   string // the version that Go has recorded for the main module, such as v1.2.3 or (devel)
	Commit   string // empty if the program was not built in a git repository
	Modified bool   // the source had uncommitted changes
}

// Read returns the source of the running program. Fields are empty if Go has not recorded them.
func Read() (s Source) {
	info, ok := debug.ReadBuildInfo()
	if !ok {
		return s
	}
	s.Module = info.Main.Version
	for _, setting := range info.Settings {
		switch setting.Key {
		case "vcs.revision":
			s.Commit = setting.Value
		case "vcs.modified":
			s.Modified = setting.Value == "true"
		}
	}
	return s
}
