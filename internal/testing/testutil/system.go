package testutil

import (
	"errors"
	"fmt"
	"net"
	"os"
	"strings"
	"sync/atomic"
	"testing"
)

// Missing skips a test because the machine lacks a tool or a permission. It also appends a line to the file that
// GRAPEVINE_SKIPPED names, from which .ci/run lists these tests.
func Missing(t testing.TB, format string, args ...any) {
	t.Helper()
	reason := fmt.Sprintf(format, args...)
	if path := os.Getenv("GRAPEVINE_SKIPPED"); path != "" {
		file, err := os.OpenFile(path, os.O_WRONLY|os.O_APPEND, 0)
		if err == nil {
			first, _, _ := strings.Cut(reason, "\n")
			_, err = fmt.Fprintf(file, "%s: %s\n", t.Name(), first)
			err = errors.Join(err, file.Close())
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	t.Skip(reason)
}

// NeedsLinux skips a test in the portable version. feature is what the test uses.
func NeedsLinux(t testing.TB, feature string) {
	t.Helper()
	if Portable {
		t.Skipf("only Linux has %s", feature)
	}
}

// NeedsLoopbackNetwork skips a test if 127.0.0.1 is the only IPv4 address on loopback, as on macOS.
func NeedsLoopbackNetwork(t testing.TB) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.2:0")
	if err != nil {
		t.Skipf("needs further addresses on loopback: %v", err)
	}
	l.Close()
}

// NeedsIPv6 skips a test if loopback has no IPv6 address, as in many containers.
func NeedsIPv6(t testing.TB) {
	t.Helper()
	l, err := net.Listen("tcp", "[::1]:0")
	if err != nil {
		Missing(t, "needs IPv6 on loopback: %v", err)
	}
	l.Close()
}

// SmallDisk returns a directory on a file system of its own, with the options of Mount. It skips the test if that is not
// permitted.
func SmallDisk(t testing.TB, options string) string {
	t.Helper()
	dir := t.TempDir()
	if err := Mount(t, dir, options); err != nil {
		NeedsLinux(t, "tmpfs")
		Missing(t, "a small tmpfs can't be mounted: %v", err)
	}
	return dir
}

var refusing atomic.Int64

// RefusingURL returns an address at which nothing listens. Consecutive calls return different ones. A port that was free a
// moment ago would not do, because another test can get it.
func RefusingURL() string {
	n := refusing.Add(1)
	if Portable {
		return fmt.Sprintf("http://127.0.0.1:%d", 288+n%20) // IANA has not assigned these ports
	}
	return fmt.Sprintf("http://127.0.2.%d:1", 1+n%250)
}
