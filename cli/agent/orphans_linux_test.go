//go:build !portable

package main

import (
	"bufio"
	"io"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"grapevine/internal/testing/testutil"

	"golang.org/x/sys/unix"
)

// subreaperVariable names a program. If it is set, this test binary becomes a subreaper and executes that program, which
// then gets orphaned processes as process 1 of a container does.
const subreaperVariable = "GRAPEVINE_TEST_SUBREAPER"

func init() {
	if program := os.Getenv(subreaperVariable); program != "" {
		panic(becomeSubreaper(program))
	}
}

// becomeSubreaper replaces this process with the program. It returns only after an error.
func becomeSubreaper(program string) error {
	os.Unsetenv(subreaperVariable)
	if err := unix.Prctl(unix.PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0); err != nil {
		return err
	}
	return syscall.Exec(program, os.Args, os.Environ())
}

// agent announce reaps orphaned processes of its command while the command runs, and still returns the command's exit code.
func TestAnnounceReapsOrphans(t *testing.T) {
	t.Parallel()
	const leaveTwo = `(true & echo $!); (sleep 0.01 & echo $!); read line; exit 7`
	cmd := exec.Command(os.Args[0], "announce", "--addr", "unix://"+t.TempDir()+"/none", "--route", "a", "--path", "/a",
		"--address", "http://127.0.0.1:1", "--", "sh", "-c", leaveTwo)
	cmd.Env = append(os.Environ(), subreaperVariable+"="+agentBinary(t))
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	stdin, err := cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	stdout, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	lines := bufio.NewReader(stdout)
	for range 2 {
		line, err := lines.ReadString('\n')
		pid, numeric := strconv.Atoi(strings.TrimSpace(line))
		if err != nil || numeric != nil {
			t.Fatalf("the command printed %q, %v", line, err)
		}
		testutil.Eventually(t, "the orphan is reaped", func() bool { return syscall.Kill(pid, 0) == syscall.ESRCH })
	}
	io.WriteString(stdin, "\n")
	_ = cmd.Wait()
	if code := cmd.ProcessState.ExitCode(); code != 7 {
		t.Errorf("exit code %d, want that of the command", code)
	}
}
