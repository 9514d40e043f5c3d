package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"grapevine/cli"
	"grapevine/internal/testing/programs"
	"grapevine/internal/testing/testutil"
)

// waitTimeout is the timeout for events that normally happen immediately.
const waitTimeout = 5 * time.Minute

// startTimeout is the timeout for the start of an agent, which is slow with much data.
const startTimeout = 5 * time.Minute

// long reports whether tests run in their full length (make long).
var long = os.Getenv("GRAPEVINE_LONG") != ""

// binaries returns a directory with the binaries of agent, demo and echo.
func binaries(t *testing.T) string {
	t.Helper()
	return programs.Folder(t, "agent", "demo", "echo")
}

func agentBinary(t *testing.T) string {
	t.Helper()
	return filepath.Join(binaries(t), "agent")
}

// process is a running agent.
type process struct {
	t      *testing.T
	cmd    *exec.Cmd
	client *http.Client // of the API, over the unix socket
	socket string
	proxy  string // host:port
	output *testutil.Log
	exited <-chan struct{}
}

// startAgent starts the agent on a data directory, and waits until it is ready.
func startAgent(t *testing.T, dir string, flags ...string) *process {
	t.Helper()
	args := append([]string{"run", "--data-dir", dir, "--http", "127.0.0.1:0", "--admin", "127.0.0.1:0"}, flags...)
	return startCommand(t, dir, exec.Command(agentBinary(t), args...))
}

func startCommand(t *testing.T, dir string, cmd *exec.Cmd) *process {
	t.Helper()
	return startWithOutput(t, dir, cmd, nil)
}

// startWithOutput is like startAgent, with a separate standard output. With nil, it goes to the log.
func startWithOutput(t *testing.T, dir string, cmd *exec.Cmd, stdout io.Writer) *process {
	t.Helper()
	cmd.Stdout = stdout
	if cmd.SysProcAttr == nil {
		cmd.SysProcAttr = &syscall.SysProcAttr{}
	}
	cmd.SysProcAttr.Setpgid = true
	started := testutil.Start(t, cmd)
	p := &process{t: t, cmd: cmd, socket: filepath.Join(dir, "agent.sock"), output: started.Log, exited: started.Exited}
	p.client = &http.Client{Transport: &http.Transport{DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", p.socket)
	}}}
	t.Cleanup(p.client.CloseIdleConnections)
	p.proxy = p.awaitStatus().Listeners.HTTP
	return p
}

// status has the fields of /v1/status that the tests use.
type status struct {
	Rev       string
	Ready     bool
	Listeners struct{ HTTP, HTTPS, HTTP3, Admin string }
}

// awaitStatus waits until the agent is ready, and returns its status. A joining node is ready when it has all
// keys.
func (p *process) awaitStatus() status {
	p.t.Helper()
	deadline := time.After(clusterTimeout)
	for {
		var s status
		if code, body, err := p.api("GET", "/v1/status", ""); err == nil && code == 200 {
			if err := json.Unmarshal([]byte(body), &s); err != nil {
				p.t.Fatalf("status %s: %v", body, err)
			}
			if s.Ready {
				return s
			}
		}
		select {
		case <-deadline:
			p.t.Fatalf("the agent is not ready:\n%s", p.output)
		case <-p.exited:
			p.t.Fatalf("the agent exited:\n%s", p.output)
		case <-time.After(2 * time.Millisecond):
		}
	}
}

// api sends a request to the agent over its unix socket.
func (p *process) api(method, path, body string) (int, string, error) {
	request, err := http.NewRequest(method, "http://agent"+path, strings.NewReader(body))
	if err != nil {
		return 0, "", err
	}
	response, err := p.client.Do(request)
	if err != nil {
		return 0, "", err
	}
	defer response.Body.Close()
	answer, err := io.ReadAll(response.Body)
	return response.StatusCode, string(answer), err
}

// must sends a request and returns the body of the response. The test fails unless the status is 200 or 201.
func (p *process) must(method, path, body string) string {
	p.t.Helper()
	code, answer, err := p.api(method, path, body)
	if err != nil || !done(code) {
		p.t.Fatalf("%s %s: %d %s %v", method, path, code, answer, err)
	}
	return answer
}

// done reports whether a status means success: 200, or 201 for a new key.
func done(status int) bool { return status == http.StatusOK || status == http.StatusCreated }

// cli runs a command that connects to the agent.
func (p *process) cli(args ...string) (exit int, stdout, stderr string) {
	p.t.Helper()
	args = append([]string{"--addr", "unix://" + p.socket}, args...)
	if os.Getenv("GRAPEVINE_CLI") == "process" { // make long sets it
		return runCLI(p.t, "", args...)
	}
	// Starting the program takes longer than most commands.
	var out, errs bytes.Buffer
	exit = cli.Main(args, strings.NewReader(""), &out, &errs)
	return exit, out.String(), errs.String()
}

// runCLI runs the agent binary once.
func runCLI(t *testing.T, stdin string, args ...string) (exit int, stdout, stderr string) {
	t.Helper()
	agent := agentBinary(t) // before the timeout starts, because this may build the binary
	ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, agent, args...)
	var out, errs bytes.Buffer
	cmd.Stdin, cmd.Stdout, cmd.Stderr = strings.NewReader(stdin), &out, &errs
	err := cmd.Run()
	var failed *exec.ExitError
	if err != nil && !errors.As(err, &failed) {
		t.Fatalf("agent %q: %v", args, err)
	}
	if ctx.Err() != nil {
		t.Fatalf("agent %q did not exit: %s%s", args, &out, &errs)
	}
	return cmd.ProcessState.ExitCode(), out.String(), errs.String()
}

// kill kills the process, which has the same effect as a power failure.
func (p *process) kill() {
	syscall.Kill(-p.cmd.Process.Pid, syscall.SIGKILL)
	<-p.exited
}

// stop terminates the process and checks that it exits without an error.
func (p *process) stop() {
	p.t.Helper()
	p.cmd.Process.Signal(syscall.SIGTERM)
	select {
	case <-p.exited:
	case <-time.After(startTimeout):
		p.t.Fatal("the agent does not stop")
	}
	if code := p.cmd.ProcessState.ExitCode(); code != 0 {
		p.t.Fatalf("the agent exited with %d:\n%s", code, p.output)
	}
}

// awaitText waits until the resource at path exists and contains all parts. A key that was written on another node
// may not have arrived yet.
func (p *process) awaitText(path string, parts ...string) {
	p.t.Helper()
	testutil.Eventually(p.t, fmt.Sprint(path, " has ", parts), func() bool {
		code, body, err := p.api("GET", path, "")
		if err == nil && code == http.StatusNotFound {
			return false
		}
		if err != nil || !done(code) {
			p.t.Fatalf("GET %s: %d %s %v", path, code, body, err)
		}
		return !slices.ContainsFunc(parts, func(part string) bool { return !strings.Contains(body, part) })
	})
}
