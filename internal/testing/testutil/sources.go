package testutil

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
)

// packageDir is the directory of the tested package, also after a test has changed the working directory.
var packageDir, _ = os.Getwd()

// ModuleRoot returns the directory that contains go.mod.
func ModuleRoot(t testing.TB) string {
	t.Helper()
	root, err := moduleRoot()
	if err != nil {
		t.Fatal(err)
	}
	return root
}

func moduleRoot() (string, error) {
	for dir := packageDir; ; dir = filepath.Dir(dir) {
		if _, err := os.Stat(filepath.Join(dir, "go.mod")); err == nil {
			return dir, nil
		}
		if dir == filepath.Dir(dir) {
			return "", errors.New("there is no go.mod above the test")
		}
	}
}

// UsesSources makes go test discard the package's cached result when a file of the module changes. A test must call it if
// a subprocess builds, runs or reads such files, because go test sees only those that the test's own process uses.
func UsesSources(t testing.TB) {
	t.Helper()
	if err := listSources(); err != nil {
		t.Fatal(err)
	}
}

// outputDirs contain no sources.
var outputDirs = []string{"bin", "obj", "grapevine-data", "node_modules"}

// For each directory that a test opens, go test records the size and the modification time of all entries.
var listSources = sync.OnceValue(func() error {
	root, err := moduleRoot()
	if err != nil {
		return err
	}
	return fs.WalkDir(os.DirFS(root), ".", func(path string, entry fs.DirEntry, err error) error {
		if err != nil || path == "." || !entry.IsDir() {
			return err
		}
		if strings.HasPrefix(entry.Name(), ".") || slices.Contains(outputDirs, entry.Name()) {
			return fs.SkipDir
		}
		return nil
	})
})
