//go:build linux

package hosttest

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"grapevine/internal/testing/testutil"
)

// outerVariable has the network namespace of the process that started this one in a new namespace.
const outerVariable = "GRAPEVINE_OUTER_NETWORK"

// InNamespace runs the test again in a new process and an empty network namespace, where it returns true. In the first
// process, it takes over the result and returns false. It skips the test if namespaces are not permitted.
func InNamespace(t *testing.T) bool {
	t.Helper()
	if IsInside() {
		return true
	}
	pattern := "^" + strings.ReplaceAll(regexp.QuoteMeta(t.Name()), "/", "$/^") + "$"
	args := []string{"-test.v", "-test.run=" + pattern, fmt.Sprint("-test.short=", testing.Short())}
	if deadline, ok := t.Deadline(); ok {
		args = append(args, fmt.Sprint("-test.timeout=", time.Until(deadline)*9/10)) // its stacks show what hangs
	}
	output, err := Again(args).CombinedOutput()
	switch {
	case isRefused(err):
		testutil.Missing(t, "a network namespace is not permitted: %v", err)
	case err == nil && strings.Contains(string(output), "--- SKIP: "+t.Name()+" ("):
		testutil.Missing(t, "%s", output)
	case err != nil || !strings.Contains(string(output), "--- PASS: "+t.Name()+" ("):
		t.Fatalf("in the network namespace: %v\n%s", err, output)
	}
	t.Logf("%s", output)
	return false
}

func network() string {
	name, _ := os.Readlink("/proc/self/ns/net") // without /proc, the program can't be started again either
	return name
}

// IsInside reports whether Again has started this process.
func IsInside() bool {
	outer := os.Getenv(outerVariable)
	return strings.HasPrefix(outer, "net:") && outer != network()
}

// Again returns a command that starts this program in a new network namespace.
func Again(args []string) *exec.Cmd {
	cmd := exec.Command("/proc/self/exe", args...)
	cmd.Args[0] = os.Args[0]
	cmd.Env = append(os.Environ(), outerVariable+"="+network())
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET, Pdeathsig: syscall.SIGKILL}
	if os.Getuid() != 0 {
		cmd.SysProcAttr.Cloneflags |= syscall.CLONE_NEWUSER
		cmd.SysProcAttr.UidMappings = []syscall.SysProcIDMap{{HostID: os.Getuid(), Size: 1}}
		cmd.SysProcAttr.GidMappings = []syscall.SysProcIDMap{{HostID: os.Getgid(), Size: 1}}
	}
	return cmd
}

// isRefused recognizes the errors of clone(2) for namespaces that are forbidden, limited to zero or not compiled in.
func isRefused(err error) bool {
	return errors.Is(err, os.ErrPermission) || errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EINVAL)
}
