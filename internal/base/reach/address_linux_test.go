//go:build !portable

package reach

import (
	"os"
	"runtime"
	"slices"
	"syscall"
	"testing"
)

func TestLocateSkipsClosedWorkingDirectory(t *testing.T) {
	dir := t.TempDir()
	t.Chdir(dir)
	t.Setenv("AGENT_ADDR", "")
	if err := os.Chmod(dir, 0); err != nil {
		t.Fatal(err)
	}
	defer os.Chmod(dir, 0o700)
	// Root may enter any directory, so this thread becomes nobody. For other users, the call changes nothing.
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	syscall.Setfsuid(65534)
	defer syscall.Setfsuid(os.Getuid())

	if p, err := Locate("--addr", ""); err != nil || !slices.Contains(p.Missing, "grapevine-data/agent.sock") {
		t.Errorf("got %s, %v; want an agent outside the directory", p, err)
	}
}
