package packaging

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"grapevine/internal/testing/testutil"
)

// packages is the directory with the Debian packages earlier.deb and grapevine.deb. "make try-packages" sets it. If it
// is empty, the tests that build and install packages are skipped, because they take a minute or more.
var packages = os.Getenv("GRAPEVINE_PACKAGES")

func needPackages(t *testing.T) {
	t.Helper()
	if packages == "" {
		t.Skip("builds and installs the program; runs with make try-packages")
	}
}

// run runs a command in a directory, and returns its standard output.
func run(t *testing.T, dir, name string, args ...string) string {
	t.Helper()
	testutil.UsesSources(t)
	var out, problems bytes.Buffer
	cmd := exec.Command(name, args...)
	cmd.Dir, cmd.Stdout, cmd.Stderr = dir, &out, &problems
	// -buildvcs=true overrides this machine's default, because the tests check the commit that the program prints. With
	// -trimpath, Go can reuse packages that it has compiled for another clone.
	cmd.Env = append(os.Environ(), "GOFLAGS="+os.Getenv("GOFLAGS")+" -buildvcs=true -trimpath", "GOWORK=off")
	if err := cmd.Run(); err != nil {
		t.Fatalf("%s: %v\n%s%s", cmd, err, &out, &problems)
	}
	return out.String()
}

// repository returns the root of the source tree.
func repository(t *testing.T) string {
	t.Helper()
	dir, err := filepath.Abs("..")
	if err != nil {
		t.Fatal(err)
	}
	return dir
}

// clone clones this repository from a URL, as a user does. The clone contains the last commit, but no uncommitted
// changes.
func clone(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	run(t, dir, "git", "clone", "--quiet", "--bare", repository(t), "grapevine.git")
	run(t, dir, "git", "clone", "--quiet", "file://"+filepath.Join(dir, "grapevine.git"), "grapevine")
	return filepath.Join(dir, "grapevine")
}
