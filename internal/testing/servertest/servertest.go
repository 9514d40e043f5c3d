//go:build linux

// Package servertest runs the servers of other projects for tests.
package servertest

import (
	"os/exec"
	"testing"

	"grapevine/internal/testing/testutil"
)

// Start runs a program from the PATH without environment variables, and waits until ready returns true. It skips the test if
// the program is missing. The program is killed by stop, or at the end of the test.
func Start(t testing.TB, ready func(output *testutil.Log) bool, program string, args ...string) (stop func()) {
	t.Helper()
	cmd := exec.Command(testutil.Tool(t, program), args...)
	cmd.Env = []string{}
	p := testutil.Start(t, cmd)
	p.Await(t, program+" to start", func() bool { return ready(p.Log) })
	return p.Kill
}
