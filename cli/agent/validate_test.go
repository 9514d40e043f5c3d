package main

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"grapevine/internal/testing/testutil"
)

// manyRoutes returns how many routes a large configuration file has.
func manyRoutes() int {
	if long {
		return 100_000
	}
	return 2_000
}

// writeRoutes writes a configuration file. form is the text of one route, in which %d is its number.
func writeRoutes(t *testing.T, name, begin, form, separator, end string) string {
	t.Helper()
	var b bytes.Buffer
	b.WriteString(begin)
	for i := range manyRoutes() {
		if i > 0 {
			b.WriteString(separator)
		}
		b.WriteString(strings.ReplaceAll(form, "%d", fmt.Sprint(i)))
	}
	b.WriteString(end)
	path := filepath.Join(t.TempDir(), name)
	if err := os.WriteFile(path, b.Bytes(), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// validate runs agent config validate.
func validate(t *testing.T, path string) (exit int, stdout, stderr string, cpu time.Duration) {
	t.Helper()
	cmd := exec.Command(agentBinary(t), "config", "validate", path)
	var out, errs bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &errs
	_ = cmd.Run() // the caller checks the exit code
	return cmd.ProcessState.ExitCode(), out.String(), errs.String(), cmd.ProcessState.UserTime()
}

// The time to validate a large YAML file grows with its size, not with the square of its size.
func TestValidateALargeFile(t *testing.T) {
	var took [2]time.Duration
	for i, path := range []string{
		writeRoutes(t, "routes.json", `{"routes":{`, `"r%d":{"path":"/p%d/{**rest}","backends":["http://10.0.0.1:80"]}`, ",", "}}"),
		writeRoutes(t, "routes.yaml", "routes:\n", "  r%d:\n    path: /p%d/{**rest}\n    backends: [\"http://10.0.0.1:80\"]\n", "", ""),
	} {
		exit, _, stderr, cpu := validate(t, path)
		if exit != 0 || !strings.HasSuffix(stderr, fmt.Sprintf("valid: %d routes\n", manyRoutes())) {
			t.Errorf("%s: exit %d: %s", path, exit, stderr)
		}
		took[i] = cpu
	}
	t.Logf("JSON took %v of CPU, YAML %v", took[0], took[1])
	if long && took[1] > 4*took[0] { // with the square of the size it would be nine times
		t.Errorf("JSON took %v of CPU, YAML %v", took[0], took[1])
	}
}

// Only the first 20 faults are printed, with the total number. A signal ends the command while it is still
// validating.
func TestValidateAFileFullOfFaults(t *testing.T) {
	path := writeRoutes(t, "faults.yaml", "routes:\n", "  r%d:\n    path: /p%d\n    backend: 5\n", "", "")
	exit, stdout, stderr, _ := validate(t, path)
	if exit != 3 || strings.Count(stdout, "\n") != 20 || !strings.HasSuffix(stderr, fmt.Sprintf(": %d faults\n", manyRoutes())) {
		t.Errorf("exit %d\n%s%s", exit, stdout, stderr)
	}
	if !long {
		return // it would end before the signal
	}
	routes, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	for _, signal := range []syscall.Signal{syscall.SIGTERM, syscall.SIGINT} {
		pipe := filepath.Join(t.TempDir(), "faults.yaml")
		if err := syscall.Mkfifo(pipe, 0o600); err != nil {
			t.Fatal(err)
		}
		p := testutil.Start(t, exec.Command(agentBinary(t), "config", "validate", pipe))
		writer := awaitReader(t, p, pipe)
		if err := os.WriteFile(pipe, routes, 0); err != nil { // returns when the command has read nearly all
			t.Fatal(err)
		}
		writer.Close()
		p.Process.Signal(signal)
		<-p.Exited
		if code := p.ProcessState.ExitCode(); code != 128+int(signal) {
			t.Errorf("after %v it exited with %d", signal, code)
		}
	}
}

// If a reload is rejected with thousands of faults, the log and the status have only the first ones.
func TestReloadOfAFileFullOfFaults(t *testing.T) {
	path := filepath.Join(t.TempDir(), "gateway.yaml")
	if err := os.WriteFile(path, []byte("routes: {old: {path: /old, respond: {body: old}}}\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	p := startAgent(t, t.TempDir(), "--config", path)
	faults := writeRoutes(t, "faults.yaml", "routes:\n", "  r%d:\n    path: /p%d\n    backend: 5\n", "", "")
	if err := os.Rename(faults, path); err != nil {
		t.Fatal(err)
	}
	before := len(p.output.String())
	p.cmd.Process.Signal(syscall.SIGHUP)
	var status string
	for deadline := time.Now().Add(3 * waitTimeout); !strings.Contains(status, fmt.Sprintf("and %d more", manyRoutes()-20)); <-time.After(50 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("the status does not report the reload: %s", status)
		}
		status = p.must("GET", "/v1/status", "")
	}
	const most = 20_000
	if logged := len(p.output.String()) - before; logged > most || len(status) > most {
		t.Errorf("the log has %d bytes and the status %d", logged, len(status))
	}
}
