package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"grapevine/internal/testing/testutil"
)

// An agent that is still reading its files exits immediately after a signal.
func TestStopWhileReadingFiles(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "gateway.yaml")
	if err := syscall.Mkfifo(file, 0o600); err != nil {
		t.Fatal(err)
	}
	var output testutil.Log
	cmd := exec.Command(agentBinary(t), "run", "--dev", "--http", "127.0.0.1:0", "--admin", "127.0.0.1:0", "--config", file)
	cmd.Stderr = &output
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	kill := time.AfterFunc(time.Minute, func() { cmd.Process.Kill() })
	defer kill.Stop()
	writer, err := os.OpenFile(file, os.O_WRONLY, 0) // returns when the agent has opened it, too
	if err != nil {
		t.Fatal(err)
	}
	defer writer.Close()
	cmd.Process.Signal(syscall.SIGTERM)
	if err := cmd.Wait(); err != nil || !strings.Contains(output.String(), "stopped before it was ready") {
		t.Errorf("%v:\n%s", err, &output)
	}
}
