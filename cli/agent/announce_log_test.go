package main

import (
	"os"
	"os/exec"
	"syscall"
	"testing"

	"grapevine/announce/announcetest"
	"grapevine/internal/testing/programs"
)

// The wrapper logs to a pipe without a reader. Its command still ends with SIGPIPE, which the exit code reports.
func TestAnnounceOutlivesTheReaderOfItsLog(t *testing.T) {
	t.Parallel()
	agent := announcetest.Start(t)
	reader, writer, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	reader.Close()
	defer writer.Close()
	cmd := exec.CommandContext(t.Context(), programs.Path(t, "agent"), "announce", "--addr", agent.Addr(),
		"--route", "shop", "--path", "/shop", "--address", "http://127.0.0.1:1", "--", "sh", "-c", "read line; kill -PIPE $$")
	cmd.Stderr = writer
	input, err := cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	go func() {
		defer input.Close()
		_ = agent.Wait(t.Context(), func(all []announcetest.Instance) bool { return len(all) == 1 })
		agent.Raw("shop", `{"event":"superseded"}`+"\n") // the wrapper has logged its announcement when it acts on this
		_ = agent.Wait(t.Context(), func(all []announcetest.Instance) bool { return len(all) == 0 })
	}()
	err = cmd.Run()
	if cmd.ProcessState.ExitCode() != 128+int(syscall.SIGPIPE) {
		t.Errorf("got %v, want the command's exit code", err)
	}
}
