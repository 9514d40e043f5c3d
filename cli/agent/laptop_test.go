package main

import (
	"errors"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"grapevine/internal/testing/porttest"
	"grapevine/internal/testing/testutil"
)

// The script of make run serves its route from the echo backends, and leaves no process behind.
func TestMakeRun(t *testing.T) {
	dir, proxy := t.TempDir(), porttest.Reserve(t)
	addresses := strings.NewReplacer(`":8080"`, proxy, "127.0.0.1:5010", porttest.Reserve(t), "127.0.0.1:5011", porttest.Reserve(t), "127.0.0.1:5012", porttest.Reserve(t))
	err := errors.Join(os.MkdirAll(filepath.Join(dir, "examples/laptop"), 0o700), os.Symlink(binaries(t), filepath.Join(dir, "bin")))
	for _, file := range []string{"examples/laptop/run", "examples/laptop/gateway.yaml"} {
		text, readErr := os.ReadFile("../../" + file)
		syscall.ForkLock.RLock() // a child process that inherits the open file would prevent its execution
		err = errors.Join(err, readErr, os.WriteFile(filepath.Join(dir, file), []byte(addresses.Replace(string(text))), 0o700))
		syscall.ForkLock.RUnlock()
	}
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command(filepath.Join(dir, "examples/laptop/run"))
	cmd.Env = append(os.Environ(), "AGENT_ADMIN=127.0.0.1:0", "AGENT_GOSSIP=127.0.0.1:0")
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	script := testutil.Start(t, cmd)
	defer func() {
		cmd.Process.Signal(syscall.SIGTERM)
		if err := script.Wait(); err != nil {
			t.Errorf("make run exited with %v", err)
		}
		if syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) == nil {
			t.Error("make run left processes behind")
		}
	}()
	client := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	script.Await(t, "the route is served", func() bool {
		response, err := client.Get("http://" + proxy + "/hello/world")
		return err == nil && response.Body.Close() == nil && response.StatusCode == http.StatusOK
	})
}
