//go:build linux

package kubetest

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"strings"
	"testing"

	"grapevine/internal/testing/hosttest"
	"grapevine/internal/testing/testutil"
)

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
	if hosttest.IsInside() {
		addAddresses(t)
		return true
	}
	needPrograms(t)
	testutil.Tool(t, "ip")
	return hosttest.InNamespace(t)
}

// Main is InNamespace for a program, such as a benchmark. It starts the program again with the same arguments, calls run
// there like a test, and exits. What would skip a test is a failure.
func Main(run func(*testing.T)) {
	if hosttest.IsInside() {
		all := func(_, _ string) (bool, error) { return true, nil }
		testing.Main(all, []testing.InternalTest{{Name: "main", F: func(t *testing.T) {
			t.Cleanup(func() {
				if t.Skipped() {
					t.Fail()
				}
			})
			addAddresses(t)
			run(t)
		}}}, nil, nil)
	}
	cmd := hosttest.Again(os.Args[1:])
	cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
	if err := cmd.Run(); err != nil {
		fmt.Fprintln(os.Stderr, "running in a network namespace:", err)
		os.Exit(1)
	}
	os.Exit(0)
}

func addAddresses(t testing.TB) {
	t.Helper()
	// On loopback, an IPv4 address makes its whole prefix local, but an IPv6 address doesn't.
	script := "link set lo up\naddress replace 192.0.2.1/24 dev lo\n"
	var ipv6 []string
	for i := 1; i <= 0xff; i++ {
		address := fmt.Sprintf("2001:db8::%x", i)
		ipv6 = append(ipv6, address)
		script += "address replace " + address + "/128 dev lo nodad\n"
	}
	cmd := exec.Command(testutil.Tool(t, "ip"), "-batch", "-")
	cmd.Stdin = strings.NewReader(script)
	if output, err := cmd.CombinedOutput(); err != nil {
		testutil.Missing(t, "addresses can't be added in a network namespace: %v: %s", err, output)
	}
	// Even with nodad, the kernel adds the route to an IPv6 address in the background, possibly after ip has exited.
	for _, address := range ipv6 {
		testutil.Eventually(t, "a route to "+address, func() bool { return hasRoute(address) })
	}
}

// hasRoute sends no packet: connecting a UDP socket only looks up the route.
func hasRoute(address string) bool {
	conn, err := net.Dial("udp", net.JoinHostPort(address, "9"))
	if err != nil {
		return false
	}
	conn.Close()
	return true
}
