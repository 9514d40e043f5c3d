package testutil

import (
	"os/exec"
	"strings"
	"syscall"
	"testing"
)

// Tool returns the path of the first of some programs that is installed, or skips the test. It also skips it where Extended
// does, so that the result of make test doesn't depend on what is installed. Go, git, make and the usual tools of a POSIX
// shell need no call.
func Tool(t testing.TB, names ...string) string {
	t.Helper()
	Extended(t)
	for _, name := range names {
		if path, err := exec.LookPath(name); err == nil {
			return path
		}
	}
	Missing(t, "%s is not in the PATH; .ci/tools and make servers install most tools", strings.Join(names, " or "))
	return ""
}

// Process is a program that a test has started.
type Process struct {
	*exec.Cmd
	Log    *Log            // receives the command's stdout and stderr, unless they are sent elsewhere
	Exited <-chan struct{} // is closed when the process has ended, and Log is complete

	err error // the result of Cmd.Wait
}

// Start starts a command, and kills it at the end of the test. If the test has failed, it then logs the output.
func Start(t testing.TB, cmd *exec.Cmd) *Process {
	t.Helper()
	exited := make(chan struct{})
	p := &Process{Cmd: cmd, Log: &Log{complete: exited}, Exited: exited}
	if cmd.Stdout == nil {
		cmd.Stdout = p.Log
	}
	if cmd.Stderr == nil {
		cmd.Stderr = p.Log
	}
	if cmd.SysProcAttr == nil {
		cmd.SysProcAttr = new(syscall.SysProcAttr)
	}
	Bound(cmd.SysProcAttr) // a test that times out runs no cleanup
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	go func() {
		p.err = cmd.Wait()
		close(exited)
	}()
	t.Cleanup(func() {
		p.Kill()
		if t.Failed() {
			t.Logf("output of %s:\n%s", cmd, p.Log)
		}
	})
	return p
}

// Wait is like Cmd.Wait, but can be called several times.
func (p *Process) Wait() error {
	<-p.Exited
	return p.err
}

// Kill kills the process, with its group if it has its own, and waits for its end.
func (p *Process) Kill() {
	if p.SysProcAttr.Setpgid {
		_ = syscall.Kill(-p.Process.Pid, syscall.SIGKILL) // the group may have ended
	}
	_ = p.Process.Kill() // the process may have ended
	<-p.Exited
}

// Await is Eventually for a condition that depends on the process. It ends the test as soon as the process has ended.
func (p *Process) Await(t testing.TB, what string, holds func() bool) {
	t.Helper()
	Eventually(t, what, func() bool {
		t.Helper()
		ended := isClosed(p.Exited) // its last action may make the condition true
		if holds() {
			return true
		}
		if ended {
			t.Fatalf("%s: %s has ended with %v:\n%s", what, p.Path, p.ProcessState, p.Log)
		}
		return false
	})
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}
