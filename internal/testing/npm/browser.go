package npm

import (
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"grapevine/internal/testing/testutil"
)

// Chromium returns the path of the browser. If there is none, the test is skipped. It counts as slow.
func Chromium(t *testing.T) string {
	t.Helper()
	testutil.Slow(t)
	return testutil.Tool(t, "chromium", "chromium-browser", "google-chrome")
}

// Compile installs the packages of a TypeScript project, and compiles a copy of it. It returns the copy's directory.
func Compile(t testing.TB, name string, sources fs.FS) (dir string) {
	t.Helper()
	installed := Install(t, name, sources)
	dir = t.TempDir()
	err := os.CopyFS(dir, sources)
	if err == nil {
		err = os.Symlink(filepath.Join(installed, "node_modules"), filepath.Join(dir, "node_modules"))
	}
	if err != nil {
		t.Fatal(err)
	}
	RunTSC(t, installed, dir)
	return dir
}

// RunTSC runs the TypeScript compiler on the project in dir. installed is a result of Install.
func RunTSC(t testing.TB, installed, dir string) {
	t.Helper()
	testutil.UsesSources(t)
	compiler := exec.CommandContext(t.Context(), filepath.Join(installed, "node_modules/.bin/tsc"), "--project", dir)
	if output, err := compiler.CombinedOutput(); err != nil {
		t.Fatalf("tsc: %v\n%s", err, output)
	}
}
