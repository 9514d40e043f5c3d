//go:build linux

// Package servertest runs the servers of other projects for tests.
package servertest

import (
	"os/exec"
	"sync"
	"syscall"
	"testing"

	"grapevine/internal/testing/testutil"
)

// Start runs a program from the PATH without environment variables, and waits until ready returns true. It skips the test if
// the program is missing. The program is killed by stop, or at the end of the test.
func Start(t testing.TB, ready func(output *testutil.Log) bool, program string, args ...string) (stop func()) {
	t.Helper()
	if _, err := exec.LookPath(program); err != nil {
		testutil.Missing(t, "%s is not in the PATH; make servers installs it", program)
	}
	cmd, output, exited := exec.Command(program, args...), &testutil.Log{}, make(chan struct{})
	cmd.Stdout, cmd.Stderr, cmd.Env = output, output, []string{}
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL} // a test that times out runs no cleanup
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	go func() { cmd.Wait(); close(exited) }()
	stop = sync.OnceFunc(func() { cmd.Process.Kill(); <-exited })
	t.Cleanup(func() {
		if stop(); t.Failed() {
			t.Logf("output of %s:\n%s", program, output)
		}
	})
	testutil.Eventually(t, program+" to start", func() bool {
		select {
		case <-exited:
			t.Fatalf("%s has exited", program)
		default:
		}
		return ready(output)
	})
	return stop
}
