package announcecmd

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"runtime"
	"syscall"
	"time"

	"grapevine/cli/internal/command"
)

// child is the process of the command that "agent announce" runs.
type child struct {
	command *exec.Cmd
	exited  chan error // receives one value when the process has ended, normally a SilentExit
}

// startChild starts a command, with env added to its environment. Its errors have the exit codes of env(1).
func startChild(p *command.Program, words, env []string) (*child, error) {
	c := &child{command: exec.Command(words[0], words[1:]...), exited: make(chan error, 1)}
	c.command.Stdin, c.command.Stdout, c.command.Stderr = p.Stdin, p.Stdout, p.Stderr
	c.command.Env = append(c.command.Environ(), env...)
	c.command.SysProcAttr = childAttributes(command.IsTerminal(p.Stdin))
	started := make(chan error)
	go c.run(started)
	err := <-started
	if err == nil {
		return c, nil
	}
	f := &command.Failure{Code: exitNotRun, Problem: fmt.Sprintf("%q can't be run: %v", words[0], command.RootCause(err)), Cause: err}
	if errors.Is(err, exec.ErrNotFound) || errors.Is(err, fs.ErrNotExist) {
		f.Code = exitNoFile
	}
	return nil, f
}

// run starts the command and waits for it. It locks the thread, because the kernel kills the command when the
// thread that started it ends.
func (c *child) run(started chan<- error) {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	if err := c.command.Start(); err != nil {
		started <- err
		return
	}
	started <- nil
	err := c.command.Wait()
	if c.command.ProcessState == nil {
		c.exited <- err
		return
	}
	status, ok := c.command.ProcessState.Sys().(syscall.WaitStatus)
	if ok && status.Signaled() {
		c.exited <- command.SilentExit(command.ExitSignal + int(status.Signal()))
		return
	}
	c.exited <- command.SilentExit(c.command.ProcessState.ExitCode())
}

// signal sends a signal, unless the command has ended.
func (c *child) signal(s syscall.Signal) { _ = c.command.Process.Signal(s) }

// groupPoll is how often signalGroup checks whether the process group still exists.
const groupPoll = 20 * time.Millisecond

// stopGroup ends the processes that the command has left in its process group, such as the server of npm start. They get the signal s,
// and each signal that arrives on more. If they still run after grace, stopGroup kills them and returns true. Call it after the
// command has ended.
func (c *child) stopGroup(s syscall.Signal, more <-chan os.Signal, grace time.Duration) (killed bool) {
	if !c.command.SysProcAttr.Setpgid { // the group is the caller's
		return false
	}
	if c.signalGroup(s, more, grace) {
		return false
	}
	c.signalGroup(syscall.SIGKILL, nil, time.Second) // waits, because the next version needs the port
	return true
}

// signalGroup sends s, and each signal from more, to the command's process group. It reports whether the group has ended within the
// given time.
func (c *child) signalGroup(s syscall.Signal, more <-chan os.Signal, within time.Duration) bool {
	group := -c.command.Process.Pid
	late := time.After(within)
	for syscall.Kill(group, s) == nil {
		select {
		case next := <-more:
			s = next.(syscall.Signal)
		case <-time.After(groupPoll):
			s = 0 // only tests whether the group exists
		case <-late:
			return false
		}
		// Zombies are members too, and ReapOrphans may miss those that have ended together with the command.
		_, _ = syscall.Wait4(group, nil, syscall.WNOHANG, nil)
	}
	return true
}
