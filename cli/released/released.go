//go:build unix

// Package released provides tests with binaries of earlier releases, to run them in one cluster with the current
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
	"slices"
	"strings"
	"syscall"
	"testing"

	"grapevine/internal/testing/testutil"
)

// Commit is the commit of the first release.
const Commit = "d12cb4c"

// SecondCommit is the commit of the second release, which has feature level 1.
const SecondCommit = "8c76434a"

// thirdCommit is the commit of the third release, which has feature level 2.
const thirdCommit = "1518b88f"

// fourthCommit is the commit of the fourth release, which has feature level 3.
const fourthCommit = "ea05ba83"

// fifthCommit is the commit of the fifth release, which has feature level 4.
const fifthCommit = "6a819fd8"

// sixthCommit is the commit of the sixth release, which has feature level 5.
const sixthCommit = "0410ce16"

// seventhCommit is the commit of the seventh release, which has feature level 6.
const seventhCommit = "c6fdca9b"

// eighthCommit is the commit of the eighth release, which has feature level 7.
const eighthCommit = "71d475a0"

// ninthCommit is the commit of the ninth release, which has feature level 8.
const ninthCommit = "5ab24338"

// tenthCommit is the commit of the tenth release, which has feature level 9.
const tenthCommit = "b2459f8d"

// decode is the source of a program that is built inside the source tree of the release.
//
//go:embed testdata/decode/main.go
var decode []byte

// Agent returns the path of the agent binary built from Commit.
func Agent(t testing.TB) string { return program(t, Commit, "agent") }

// SecondAgent returns the path of the agent binary built from SecondCommit.
func SecondAgent(t testing.TB) string { return program(t, SecondCommit, "agent") }

// Decode returns the path of a program that reports whether the release can read a stored value: see testdata/decode.
func Decode(t testing.TB) string { return program(t, Commit, "decode") }

// Release is an earlier release.
type Release struct {
	Commit string
	Level  int // its feature level
}

// Agent returns the path of the release's agent binary.
func (r Release) Agent(t testing.TB) string { return program(t, r.Commit, "agent") }

// Gateway returns the path of the release's examples/gateway, which follows an agent.
func (r Release) Gateway(t testing.TB) string { return program(t, r.Commit, "gateway") }

// Decode is like the function Decode, for this release.
func (r Release) Decode(t testing.TB) string { return program(t, r.Commit, "decode") }

// All returns the releases, the oldest first.
func All() []Release {
	return []Release{
		{Commit, 0},
		{SecondCommit, 1},
		{thirdCommit, 2},
		{fourthCommit, 3},
		{fifthCommit, 4},
		{sixthCommit, 5},
		{seventhCommit, 6},
		{eighthCommit, 7},
		{ninthCommit, 8},
		{tenthCommit, 9},
	}
}

// Each runs test for each release, as parallel subtests.
func Each(t *testing.T, test func(*testing.T, Release)) { each(t, All(), test) }

// EachPeer is like Each, for tests that only run a release beside today's nodes. It selects the first release and the last
// two, unless GRAPEVINE_RELEASES is "all". Tests that open the data of a release must use Each.
func EachPeer(t *testing.T, test func(*testing.T, Release)) {
	releases := All()
	if os.Getenv("GRAPEVINE_RELEASES") != "all" {
		releases = slices.Delete(releases, 1, len(releases)-2)
	}
	each(t, releases, test)
}

func each(t *testing.T, releases []Release, test func(*testing.T, Release)) {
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
