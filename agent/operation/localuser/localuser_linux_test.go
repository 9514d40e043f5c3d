//go:build !portable

package localuser_test

import (
	"encoding/binary"
	"io"
	"io/fs"
	"net"
	"os"
	"os/user"
	"path/filepath"
	"strconv"
	"testing"

	"golang.org/x/sys/unix"

	"grapevine/agent/operation/localuser"
	"grapevine/internal/testing/testutil"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func listen(t *testing.T, address string) net.Listener {
	t.Helper()
	listener, err := net.Listen("tcp", address)
	if err != nil {
		testutil.Missing(t, "can't listen on %s: %v", address, err)
	}
	t.Cleanup(func() { listener.Close() })
	return listener
}

// connect returns both ends of a connection. from may be nil.
func connect(t *testing.T, listener net.Listener, from net.Addr) (client *net.TCPConn, server net.Conn) {
	t.Helper()
	conn, err := (&net.Dialer{LocalAddr: from}).Dial("tcp", listener.Addr().String())
	must(t, err)
	t.Cleanup(func() { conn.Close() })
	server, err = listener.Accept()
	must(t, err)
	t.Cleanup(func() { server.Close() })
	return conn.(*net.TCPConn), server
}

func TestOfFindsTheUser(t *testing.T) {
	for _, address := range []string{"127.0.0.1:0", "127.0.0.2:0", "[::1]:0"} {
		t.Run(address, func(t *testing.T) {
			client, server := connect(t, listen(t, address), nil)
			must(t, client.CloseWrite()) // as nc does after its request
			if uid, found := localuser.Of(server); !found || uid != os.Geteuid() {
				t.Errorf("got %d, %t; want %d", uid, found, os.Geteuid())
			}
		})
	}
}

func TestOfFindsNobodyAfterTheClientHasLeft(t *testing.T) {
	for _, how := range []string{"close", "reset", "reset, then a listener", "reset, then another connection"} {
		t.Run(how, func(t *testing.T) {
			listener := listen(t, "127.0.0.1:0")
			client, server := connect(t, listener, nil)
			if how != "close" {
				must(t, client.SetLinger(0))
			}
			must(t, client.Close())
			io.Copy(io.Discard, server) // waits for the end
			switch how {
			case "reset, then a listener":
				listen(t, client.LocalAddr().String())
			case "reset, then another connection":
				next, err := (&net.Dialer{LocalAddr: client.LocalAddr()}).Dial("tcp", listener.Addr().String())
				if err != nil {
					testutil.Missing(t, "the client's port is in use: %v", err)
				}
				defer next.Close()
			}
			if uid, found := localuser.Of(server); found {
				t.Errorf("found the user %d", uid)
			}
		})
	}
}

func TestMayOpenWithoutSocket(t *testing.T) {
	for uid, want := range map[int]bool{0: true, os.Geteuid(): true, os.Geteuid() + 1: false} {
		if got := localuser.MayOpen(uid, ""); got != want {
			t.Errorf("user %d: got %t, want %t", uid, got, want)
		}
	}
}

func TestMayOpen(t *testing.T) {
	nobody, err := user.Lookup("nobody")
	if err != nil || os.Geteuid() != 0 {
		testutil.Missing(t, "giving files to the user nobody needs root")
	}
	uid, _ := strconv.Atoi(nobody.Uid)
	gid, _ := strconv.Atoi(nobody.Gid)
	for _, c := range []struct {
		name          string
		owner, group  int
		socket, outer fs.FileMode
		deniedByACL   bool
		want          bool
	}{
		{name: "another group", socket: 0o660, outer: 0o755},
		{name: "the group", group: gid, socket: 0o660, outer: 0o755, want: true},
		{name: "the owner", owner: uid, socket: 0o600, outer: 0o755, want: true},
		{name: "everyone", socket: 0o666, outer: 0o711, want: true},
		{name: "the group may only read", group: gid, socket: 0o646, outer: 0o755},
		{name: "a closed directory", group: gid, socket: 0o660, outer: 0o744},
		{name: "an ACL", group: gid, socket: 0o660, outer: 0o755, deniedByACL: true},
	} {
		t.Run(c.name, func(t *testing.T) {
			top, err := os.MkdirTemp("/tmp", "localuser") // TMPDIR may be closed to others
			must(t, err)
			t.Cleanup(func() { os.RemoveAll(top) })
			outer := filepath.Join(top, "outer")
			inner := filepath.Join(outer, "inner")
			socket := filepath.Join(inner, "s")
			must(t, os.MkdirAll(inner, 0o755))
			must(t, os.WriteFile(socket, nil, 0))
			must(t, os.Chown(socket, c.owner, c.group))
			must(t, os.Symlink(inner, filepath.Join(top, "link")))
			for path, mode := range map[string]fs.FileMode{top: 0o755, outer: c.outer, inner: 0o755, socket: c.socket} {
				must(t, os.Chmod(path, mode))
			}
			if c.deniedByACL {
				deny(t, socket, uid)
			}

			for _, path := range []string{socket, filepath.Join(top, "link", "s")} {
				if got := localuser.MayOpen(uid, path); got != c.want {
					t.Errorf("%s: got %t, want %t", path, got, c.want)
				}
			}
		})
	}
}

// deny gives a file the mode 0660, and an ACL that excludes one user. See acl(5).
func deny(t *testing.T, path string, uid int) {
	t.Helper()
	const version, owner, namedUser, group, mask, others = 2, 1, 2, 4, 16, 32
	entries := []struct {
		Tag, Permissions uint16
		ID               uint32
	}{{owner, 6, 0}, {namedUser, 0, uint32(uid)}, {group, 6, 0}, {mask, 6, 0}, {others, 0, 0}}
	acl, err := binary.Append(binary.LittleEndian.AppendUint32(nil, version), binary.LittleEndian, entries)
	must(t, err)
	if err := unix.Setxattr(path, "system.posix_acl_access", acl, 0); err != nil {
		testutil.Missing(t, "the file system has no ACLs: %v", err)
	}
}
