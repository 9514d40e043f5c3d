package examples

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"grapevine/internal/testing/released"
	"grapevine/internal/testing/testutil"
)

// Users have copied these programs, so they must compile with every later version.
func TestReleasedExamplesCompileInTheirOwnModule(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	const promising = 10 // the feature level of the release that has promised this
	root, err := filepath.Abs("..")
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	for _, name := range []string{"custom-step", "gateway", "go-service", "go-tunnel"} {
		writeFile(t, filepath.Join(dir, name, "main.go"), released.At(promising).File(t, "examples/"+name+"/main.go"))
	}
	// In a workspace, the checkout comes from Go's cache. TestCustomStep shows that a replace directive selects the same files.
	cmd := exec.Command("sh", "-ec", `go mod init example.com/programs; go work init . "$CHECKOUT"; go build -buildvcs=false ./...`)
	cmd.Dir, cmd.Env = dir, append(os.Environ(), "CGO_ENABLED=0", "GOWORK="+filepath.Join(dir, "go.work"), "CHECKOUT="+root)
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}
