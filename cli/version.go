package cli

import (
	"cmp"
	"fmt"
	"io"
	"runtime"
	"strings"

	"grapevine/cli/internal/command"
	"grapevine/internal/base/buildinfo"
)

// version is set by the linker (-X grapevine/cli.version=...). If it is empty, versionOf determines the version.
var version string

var versionCommand = command.Command{Name: "version", Usage: "print the version of this program", Run: runVersion}

// build describes how this binary was built.
type build struct {
	Version  string `json:"version"`
	Commit   string `json:"commit,omitempty"`
	Modified bool   `json:"modified,omitempty"` // the source had uncommitted changes
	Go       string `json:"go"`
	Platform string `json:"platform"`
}

func runVersion(s *command.Session) error {
	b := thisBuild()
	return command.PrintOne(s.Out, b, b.Version, func(w io.Writer) error {
		_, err := fmt.Fprintln(w, b)
		return err
	})
}

func thisBuild() build {
	source := buildinfo.Read()
	return build{
		Version: cmp.Or(version, versionOf(source.Module, source.Commit, source.Modified)),
		Commit:  source.Commit, Modified: source.Modified,
		Go: runtime.Version(), Platform: runtime.GOOS + "/" + runtime.GOARCH,
	}
}

// versionOf returns the version of a binary that was built without the Makefile. As in the Makefile, the version is the
// tag, or else the short commit. module is the version that Go has determined for the module. If the commit is unknown,
// versionOf returns the version of the module, or devel if Go knows no version.
func versionOf(module, commit string, modified bool) string {
	const short, inPseudo = 7, 12 // number of digits of a commit in this version, and in a Go pseudo-version
	if len(commit) < inPseudo {
		return cmp.Or(strings.Trim(module, "()"), "devel") // module is (devel) if Go knows no version
	}
	if tag, _, _ := strings.Cut(module, "+"); tag != "" && tag != "(devel)" && !strings.Contains(tag, commit[:inPseudo]) {
		commit = tag
	} else {
		commit = commit[:short]
	}
	if modified {
		commit += "-dirty"
	}
	return commit
}

func (b build) String() string {
	return fmt.Sprintf("%s %s (%s, %s, %s)", command.ProgramName, b.Version, b.source(), b.Go, b.Platform)
}

func (b build) source() string {
	switch {
	case b.Commit == "":
		return "unknown commit"
	case b.Modified:
		return b.Commit + ", modified"
	}
	return b.Commit
}
