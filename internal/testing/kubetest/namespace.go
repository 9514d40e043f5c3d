//go:build linux

package kubetest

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

// InNamespace runs the test again in a new process and network namespace. There it returns true, and loopback also has
// the addresses 192.0.2.1 to 192.0.2.254 and 2001:db8::1 to 2001:db8::ff. In the first process, it takes over the result
// and returns false:
//
//	if !kubetest.InNamespace(t) {
//		return
//	}
//
// It skips the test if a program is missing, or if namespaces are not permitted.
func InNamespace(t *testing.T) bool {
	t.Helper()
	if isInside() {
		addAddresses(t)
		return true
	}
	if err := findPrograms("ip"); err != nil {
		testutil.Missing(t, "%v", err)
	}
	pattern := "^" + strings.ReplaceAll(regexp.QuoteMeta(t.Name()), "/", "$/^") + "$"
	args := []string{"-test.v", "-test.run=" + pattern, fmt.Sprint("-test.short=", testing.Short())}
	if deadline, ok := t.Deadline(); ok {
		args = append(args, fmt.Sprint("-test.timeout=", time.Until(deadline)*9/10)) // its stacks show what hangs
	}
	output, err := again(args).CombinedOutput()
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

// Main is InNamespace for a program, such as a benchmark. It starts the program again with the same arguments, calls run
// there like a test, and exits. What would skip a test is a failure.
func Main(run func(*testing.T)) {
	if isInside() {
		all := func(_, _ string) (bool, error) { return true, nil }
		testing.Main(all, []testing.InternalTest{{Name: "main", F: func(t *testing.T) {
			addAddresses(t)
			run(t)
		}}}, nil, nil)
	}
	cmd := again(os.Args[1:])
	cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
	err := findPrograms("ip")
	if err == nil {
		err = cmd.Run()
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "running in a network namespace:", err)
		os.Exit(1)
	}
	os.Exit(0)
}

func network() string {
	name, _ := os.Readlink("/proc/self/ns/net") // without /proc, the program can't be started again either
	return name
}

func isInside() bool {
	outer := os.Getenv(outerVariable)
	return strings.HasPrefix(outer, "net:") && outer != network()
}

func again(args []string) *exec.Cmd {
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

func addAddresses(t testing.TB) {
	t.Helper()
	// On loopback, an IPv4 address makes its whole prefix local, but an IPv6 address doesn't.
	script := "link set lo up\naddress replace 192.0.2.1/24 dev lo\n"
	for i := 1; i <= 0xff; i++ {
		script += fmt.Sprintf("address replace 2001:db8::%x/128 dev lo nodad\n", i)
	}
	cmd := exec.Command("ip", "-batch", "-")
	cmd.Stdin = strings.NewReader(script)
	if output, err := cmd.CombinedOutput(); err != nil {
		if !testing.Testing() {
			t.Fail()
		}
		testutil.Missing(t, "addresses can't be added in a network namespace: %v: %s", err, output)
	}
}
