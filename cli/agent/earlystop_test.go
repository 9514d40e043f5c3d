package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"grapevine/internal/testing/testutil"
)

// An agent that is still reading its files exits immediately after a signal.
func TestStopWhileReadingFiles(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "gateway.yaml")
	if err := syscall.Mkfifo(file, 0o600); err != nil {
		t.Fatal(err)
	}
	p := testutil.Start(t, exec.Command(agentBinary(t), "run", "--dev", "--http", "127.0.0.1:0", "--admin", "127.0.0.1:0", "--config", file))
	defer awaitReader(t, p, file).Close()
	p.Process.Signal(syscall.SIGTERM)
	testutil.Receive(t, "the agent exits", p.Exited)
	if err := p.Wait(); err != nil || !strings.Contains(p.Log.String(), "stopped before it was ready") {
		t.Errorf("%v:\n%s", err, p.Log)
	}
}

// awaitReader waits until a process has opened a named pipe, and returns the end for writing.
func awaitReader(t *testing.T, p *testutil.Process, pipe string) (writer *os.File) {
	t.Helper()
	p.Await(t, "the pipe is opened", func() bool {
		var err error
		writer, err = os.OpenFile(pipe, os.O_WRONLY|syscall.O_NONBLOCK, 0)
		return err == nil
	})
	return writer
}
