package restart

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"grapevine/internal/base/systemd"
)

const (
	// pairVariable is set for a process that has its end of the socket pair as pairDescriptor.
	pairVariable   = "GRAPEVINE_HANDOVER"
	pairDescriptor = 3
	// runningProgram is the program of this process, also after its file was replaced.
	runningProgram = "/proc/self/exe"
)

// Process describes how this process was started.
type Process struct {
	// Predecessor is nil unless a restart has started it.
	Predecessor *Predecessor

	path, version string
	args          []string
}

// Current describes this process. In a successor, it gives the manager the passed sockets, and postpones its reports. Call it
// once, at the start.
func Current(version string, manager *systemd.Manager) (*Process, error) {
	p := &Process{path: installedPath(), version: version, args: os.Args}
	link, err := greet(version)
	if link == nil {
		return p, err
	}
	first, _ := link.receive()
	if first.State == nil || manager == nil {
		return nil, errors.New("the old process has not passed its state")
	}
	if err := manager.Inherit(pairDescriptor+1, first.State.Sockets); err != nil {
		return nil, err
	}
	p.path = first.State.Path
	_ = os.WriteFile("/proc/self/comm", []byte(filepath.Base(p.path)), 0) // ps would otherwise call the old program "exe"
	p.Predecessor, err = newPredecessor(*first.State, link)
	return p, err
}

// AnswerCheck tells a process that checks this program that it can take over. Without such a process, it does nothing.
func AnswerCheck(version string) error {
	link, err := greet(version)
	if link == nil {
		return err
	}
	return link.Close()
}

// greet returns nil if this process has no socket pair.
func greet(version string) (*pair, error) {
	if os.Getenv(pairVariable) == "" {
		return nil, nil
	}
	_ = os.Unsetenv(pairVariable) // it never fails on Unix
	link, err := newPair(os.NewFile(pairDescriptor, "socket pair"))
	if err != nil {
		return nil, fmt.Errorf("%s is set, but only agent restart may do that: %w", pairVariable, err)
	}
	link.send(message{Hello: &hello{Version: version}})
	return link, nil
}

// installedPath doesn't follow links, because an upgrade may change where they point.
func installedPath() string {
	if path, err := exec.LookPath(os.Args[0]); err == nil && isRunning(path) {
		return path
	}
	path, _ := os.Executable() // without it, the check fails
	return path
}

// isRunning reports whether the file is the program of this process.
func isRunning(path string) bool {
	installed, err := os.Stat(path)
	running, _ := os.Stat(runningProgram)
	return err == nil && os.SameFile(installed, running)
}

// environment returns the variables for a process with a socket pair. It leaves out those that name this process.
func environment() []string {
	own := []string{"LISTEN_PID", "LISTEN_PIDFDID", "LISTEN_FDS", "LISTEN_FDNAMES", "WATCHDOG_PID"}
	kept := slices.DeleteFunc(os.Environ(), func(setting string) bool {
		name, _, _ := strings.Cut(setting, "=")
		return slices.Contains(own, name)
	})
	return append(kept, pairVariable+"=1")
}

// endsContainer reports whether a process is process 1, or runs below an init such as tini, which exits with its command.
// initEnviron is the file with the variables of process 1.
func endsContainer(pid, parent int, initEnviron string) bool {
	if pid == 1 {
		return true
	}
	variables, err := os.ReadFile(initEnviron)
	if err != nil { // process 1 belongs to another user
		startedBySystemd := os.Getenv("INVOCATION_ID") != ""
		return parent == 1 && os.Getenv("NOTIFY_SOCKET") != "" && !startedBySystemd
	}
	// If process 1 was given the same socket, the supervisor is outside the container.
	return slices.Contains(strings.Split(string(variables), "\x00"), "NOTIFY_SOCKET="+os.Getenv("NOTIFY_SOCKET"))
}
