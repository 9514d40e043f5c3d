// Package programs provides tests with the binaries of this repository. `make test` builds them once for all packages and
// sets GRAPEVINE_PROGRAMS to their directory. Without that variable, each test package builds the binaries that it needs,
// once.
package programs

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"testing"

	"grapevine/internal/testing/testutil"
)

// variable is the environment variable that names the directory with all binaries.
const variable = "GRAPEVINE_PROGRAMS"

// sources maps the name of each binary to its package. The Makefile has the same list.
var sources = map[string]string{
	"agent":      "grapevine/cli/agent",
	"demo":       "grapevine/examples/demo",
	"echo":       "grapevine/examples/echo",
	"gateway":    "grapevine/examples/gateway",
	"go-service": "grapevine/examples/go-service",
}

var built struct {
	mu     sync.Mutex // guards folder and names
	folder string     // empty until the first build
	names  map[string]bool
}

// Path returns the path of a binary.
func Path(t testing.TB, name string) string {
	t.Helper()
	return filepath.Join(Folder(t, name), name)
}

// Folder returns a directory that contains the named binaries. TestMain must call Remove after all tests.
func Folder(t testing.TB, names ...string) string {
	t.Helper()
	if folder := os.Getenv(variable); folder != "" {
		for _, name := range names {
			if _, err := os.Stat(filepath.Join(folder, name)); err != nil {
				t.Fatalf("%s: %v; run the tests by make, or without that variable", variable, err)
			}
		}
		return folder
	}
	testutil.UsesSources(t)
	built.mu.Lock()
	defer built.mu.Unlock()
	if err := build(names); err != nil {
		t.Fatal(err)
	}
	return built.folder
}

// build builds the named binaries that are missing. The caller must hold built.mu.
func build(names []string) error {
	if built.folder == "" {
		folder, err := os.MkdirTemp("", "grapevine-programs")
		if err != nil {
			return err
		}
		built.folder, built.names = folder, map[string]bool{}
	}
	// Further flags come only from GOFLAGS, because Go would have to compile all packages again. With
	// -buildvcs=false, the programs don't print their commit. So tests can compare the output with the documentation.
	cmd := exec.Command("go", "build", "-buildvcs=false", "-ldflags", "-s -w", "-o", built.folder+"/")
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0")
	var missing []string
	for _, name := range names {
		if !built.names[name] {
			missing, cmd.Args = append(missing, name), append(cmd.Args, sources[name])
		}
	}
	if len(missing) == 0 {
		return nil
	}
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w\n%s", cmd, err, out)
	}
	for _, name := range missing {
		built.names[name] = true
	}
	return nil
}

// Remove deletes the binaries that Folder built.
func Remove() {
	if built.folder != "" {
		os.RemoveAll(built.folder)
	}
}
