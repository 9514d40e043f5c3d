// Package npm installs the Node.js packages that tests use.
package npm

import (
	"crypto/sha256"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"grapevine/internal/testing/testutil"
)

// Install returns the folder in which the packages are installed. files must contain package.json and
// package-lock.json, which list the packages. The first test installs the packages for all tests, into a folder that
// git ignores. If Node.js or npm is missing, the test is skipped. If npm can't install the packages, the test fails in
// CI, and is skipped elsewhere.
func Install(t testing.TB, name string, files fs.FS) (dir string) {
	t.Helper()
	testutil.Tool(t, "node")
	testutil.Tool(t, "npm")
	lock, err := fs.ReadFile(files, "package-lock.json")
	if err != nil {
		t.Fatal(err)
	}
	tools := filepath.Join(testutil.ModuleRoot(t), ".tools")
	dir = filepath.Join(tools, fmt.Sprintf("%s-%.6x", name, sha256.Sum256(lock)))
	if _, err := os.Stat(dir); err == nil {
		return dir
	}
	if err := os.MkdirAll(tools, 0o755); err != nil {
		t.Fatal(err)
	}
	making, err := os.MkdirTemp(tools, name+"-new")
	if err != nil {
		t.Fatal(err)
	}
	defer os.RemoveAll(making)
	for _, name := range []string{"package.json", "package-lock.json"} {
		data, err := fs.ReadFile(files, name)
		if err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(making, name), data, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	npm := exec.Command("npm", "ci", "--no-audit", "--no-fund", "--ignore-scripts")
	npm.Dir = making
	if output, err := npm.CombinedOutput(); err != nil {
		if os.Getenv("CI") == "" {
			testutil.Missing(t, "npm can't install %s: %v\n%s", name, err, output)
		}
		t.Fatalf("npm ci: %v\n%s", err, output)
	}
	if err := os.Rename(making, dir); err != nil {
		if _, other := os.Stat(dir); other != nil { // no other test has installed the packages in the meantime
			t.Fatal(err)
		}
	}
	return dir
}
