//go:build unix

// Package released provides tests with binaries of earlier releases, to open their data and to run them beside the current
// version. They are built once, from the history of this repository, into the user's cache directory. That compiles
// the whole release, which takes longer than the tests. So the tests are skipped in an ordinary run; make test-slow
// runs them.
package released

import (
	"bytes"
	"crypto/sha256"
	_ "embed"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"

	"grapevine/internal/testing/testutil"
)

// decode is the source of a program that is built inside the source tree of the release.
//
//go:embed testdata/decode/main.go
var decode []byte

// Release is an earlier release.
type Release struct {
	Commit string
	Level  int // its feature level
}

// Agent returns the path of the release's agent binary.
func (r Release) Agent(t testing.TB) string { return program(t, r.Commit, "agent") }

// Gateway returns the path of the release's examples/gateway, which follows an agent.
func (r Release) Gateway(t testing.TB) string { return program(t, r.Commit, "gateway") }

// Decode returns the path of a program that reports whether the release can read a stored value: see testdata/decode.
func (r Release) Decode(t testing.TB) string { return program(t, r.Commit, "decode") }

// File returns a file of the release's source. name is its path in the repository.
func (r Release) File(t testing.TB, name string) string {
	t.Helper()
	if _, err := run("", "git", "cat-file", "-e", r.Commit); err != nil {
		testutil.Missing(t, "%v (%v)", errNoHistory, err)
	}
	text, err := run("", "git", "show", r.Commit+":"+name)
	if err != nil {
		t.Fatal(err)
	}
	return text
}

// commits has the commit of each release, by its feature level.
var commits = []string{
	"d12cb4c", "8c76434a", "1518b88f", "ea05ba83", "6a819fd8", "0410ce16", "c6fdca9b", "71d475a0", "5ab24338", "b2459f8d", "8252664c",
	"30d60375", "83047600",
}

// At returns the release with a feature level.
func At(level int) Release { return Release{commits[level], level} }

// Previous returns the last release, which is the only one that can share a cluster with the current version.
func Previous() Release { return At(len(commits) - 1) }

// Each runs test for the first and the last release, as parallel subtests. With GRAPEVINE_RELEASES=all, it runs it for
// every release.
func Each(t *testing.T, test func(*testing.T, Release)) {
	releases := []Release{At(0), Previous()}
	if os.Getenv("GRAPEVINE_RELEASES") == "all" {
		releases = nil
		for level := range commits {
			releases = append(releases, At(level))
		}
	}
	for _, r := range releases {
		t.Run(r.Commit, func(t *testing.T) {
			t.Parallel()
			test(t, r)
		})
	}
}

// errNoHistory is the error if the clone does not contain the commit of a release.
var errNoHistory = errors.New("the commit of the release is not in this clone; run git fetch --unshallow")

func program(t testing.TB, commit, name string) string {
	t.Helper()
	if os.Getenv("GRAPEVINE_RELEASES") == "" {
		t.Skip("compiles an earlier release; runs with make test-slow or GRAPEVINE_RELEASES=1")
	}
	dir, err := programs(commit)
	switch {
	case errors.Is(err, errNoHistory):
		testutil.Missing(t, "%v", err)
	case err != nil:
		t.Fatal(err)
	}
	return filepath.Join(dir, name)
}

// programs builds the binaries unless they exist. It takes a file lock, because tests of other packages may call it at the
// same time.
func programs(commit string) (dir string, err error) {
	root, err := run("", "git", "rev-parse", "--show-toplevel")
	if err != nil {
		return "", fmt.Errorf("%w (%w)", errNoHistory, err)
	}
	dir, err = cacheDir(commit)
	if err != nil {
		return "", err
	}
	if err := os.MkdirAll(filepath.Dir(dir), 0o755); err != nil {
		return "", err
	}
	lock, err := os.Create(dir + ".lock")
	if err != nil {
		return "", err
	}
	defer lock.Close()
	if err := syscall.Flock(int(lock.Fd()), syscall.LOCK_EX); err != nil {
		return "", err
	}
	if _, err := os.Stat(dir); !errors.Is(err, fs.ErrNotExist) {
		return dir, err
	}
	return dir, build(root, commit, dir)
}

// cacheDir returns the directory for the binaries of a release, which all clones share. Its name contains everything else
// that they depend on.
func cacheDir(commit string) (string, error) {
	cache, err := os.UserCacheDir()
	if err != nil {
		return "", err
	}
	name := fmt.Sprintf("%s-%s-%s-%.4x", commit, runtime.Version(), runtime.GOARCH, sha256.Sum256(decode))
	if testutil.Portable {
		name += "-portable"
	}
	return filepath.Join(cache, "grapevine", "releases", name), nil
}

// build creates dir with all binaries, or not at all.
func build(root, commit, dir string) error {
	source, err := os.MkdirTemp(filepath.Dir(dir), "source")
	if err != nil {
		return err
	}
	defer os.RemoveAll(source)
	archive, built := filepath.Join(source, "source.tar"), filepath.Join(source, "built")
	if _, err := run(strings.TrimSpace(root), "git", "archive", "--output", archive, commit); err != nil {
		return fmt.Errorf("%w (%w)", errNoHistory, err)
	}
	if _, err := run(source, "tar", "-xf", archive); err != nil {
		return err
	}
	if err := os.Mkdir(filepath.Join(source, "decode"), 0o755); err != nil {
		return err
	}
	if err := os.WriteFile(filepath.Join(source, "decode", "main.go"), decode, 0o644); err != nil {
		return err
	}
	// The source is in another directory each time: without -trimpath, go would compile it again for each clone.
	// Without optimization, it compiles much faster.
	if _, err := run(source, "go", "build", "-trimpath", "-gcflags=grapevine/...=-N -l -dwarf=false", "-ldflags", "-s -w -X grapevine/cli.version="+commit, "-o", built+"/", "./cli/agent", "./examples/gateway", "./decode"); err != nil {
		return err
	}
	return os.Rename(built, dir)
}

func run(dir, name string, args ...string) (output string, err error) {
	cmd := exec.Command(name, args...)
	var out, problems bytes.Buffer
	cmd.Dir, cmd.Stdout, cmd.Stderr = dir, &out, &problems
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0", "GOWORK=off")
	if err := cmd.Run(); err != nil {
		return "", fmt.Errorf("%s: %w\n%s", cmd, err, problems.Bytes())
	}
	return out.String(), nil
}
