//go:build !portable

package agent_test

import (
	"net"
	"os"
	"os/user"
	"path/filepath"
	"runtime"
	"strconv"
	"syscall"
	"testing"

	"grapevine/internal/testing/testutil"
)

func TestLoopbackPortFollowsTheSocketsPermissions(t *testing.T) {
	nobody, err := user.Lookup("nobody")
	if err != nil || os.Geteuid() != 0 {
		testutil.Missing(t, "connecting as the user nobody needs root")
	}
	uid, _ := strconv.Atoi(nobody.Uid)
	gid, _ := strconv.Atoi(nobody.Gid)
	dir, err := os.MkdirTemp("/tmp", "socket") // TMPDIR may be closed to others
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	c := config(t)
	c.Socket = filepath.Join(dir, "s")
	address := start(t, c).Addresses()["admin"]
	dialAsNobody := func() (net.Conn, error) {
		runtime.LockOSThread()
		defer runtime.UnlockOSThread()
		syscall.Setfsuid(uid) // a new socket belongs to this user of the thread
		defer syscall.Setfsuid(0)
		return net.Dial("tcp", address)
	}

	for _, row := range []struct {
		name   string
		group  int
		dir    os.FileMode
		status int
	}{
		{"outside the socket's group", 0, 0o755, 401},
		{"in its group", gid, 0o755, 200},
		{"in its group, with a closed directory", gid, 0o700, 401},
	} {
		if err := os.Chown(c.Socket, 0, row.group); err != nil {
			t.Fatal(err)
		}
		if err := os.Chmod(dir, row.dir); err != nil {
			t.Fatal(err)
		}
		if got := statusVia(t, address, dialAsNobody); got != row.status {
			t.Errorf("%s: got %d, want %d", row.name, got, row.status)
		}
	}
}
