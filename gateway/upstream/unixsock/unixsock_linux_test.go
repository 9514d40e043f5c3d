//go:build !portable

package unixsock

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// site creates sockets in a new working directory. Each sends its name.
func site(t *testing.T, names ...string) (dir string) {
	dir = t.TempDir()
	t.Chdir(dir) // keeps the paths short enough to listen on
	for _, name := range names {
		must(t, os.MkdirAll(filepath.Dir(name), 0o700))
		l, err := net.Listen("unix", name)
		must(t, err)
		t.Cleanup(func() { l.Close() })
		go func() {
			for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
				io.WriteString(conn, name)
				conn.Close()
			}
		}()
	}
	return dir
}

// reached returns the name of the socket that a path leads to, or the kind of the error.
func reached(t *testing.T, d *Dialer, path string, confined bool) string {
	conn, err := d.Dial(t.Context(), path, confined)
	_, denied := errors.AsType[Denied](err)
	switch {
	case errors.Is(err, ErrProtected):
		return "protected"
	case denied:
		return "denied"
	case errors.Is(err, fs.ErrNotExist):
		return "missing"
	case errors.Is(err, syscall.ENOTSOCK):
		return "no socket"
	}
	must(t, err)
	defer conn.Close()
	name, err := io.ReadAll(conn)
	must(t, err)
	return string(name)
}

func TestDial(t *testing.T) {
	dir := site(t, "app/a", "app/sub/b", "app/own", "app2/c")
	for link, to := range map[string]string{
		"app/relative": "sub/b", "app/absolute": dir + "/app/a", "app/out": "../app2/c", "app/far": dir + "/app2/c",
		"app/inner": "../app2", "app/alias": "own", "app2/in": "../app/a", "linked": "app",
	} {
		must(t, os.Symlink(to, link))
	}
	must(t, os.Link("app/own", "app/hard"))
	must(t, os.WriteFile("app/file", nil, 0o600))
	d := NewDialer([]string{dir + "/app/inner", dir + "/app", dir + "/linked"})
	d.Protect(dir + "/app/own")
	for _, test := range []struct{ path, confined, free string }{
		{"app/a", "app/a", "app/a"},
		{"app/sub/b", "app/sub/b", "app/sub/b"},
		{"app/relative", "app/sub/b", "app/sub/b"},
		{"app/absolute", "app/a", "app/a"},
		{"linked/a", "app/a", "app/a"},
		{"app2/c", "denied", "app2/c"},
		{"app2/in", "denied", "app/a"},
		{"app/../app2/c", "denied", "app2/c"},
		{"app/out", "denied", "app2/c"},
		{"app/far", "denied", "app2/c"},
		{"app/inner/c", "denied", "app2/c"},
		{"app/own", "protected", "protected"},
		{"app/alias", "protected", "protected"},
		{"app/hard", "protected", "protected"},
		{"app/none", "missing", "missing"},
		{"app/file", "no socket", "no socket"},
	} {
		path := dir + "/" + test.path
		if confined, free := reached(t, d, path, true), reached(t, d, path, false); confined != test.confined || free != test.free {
			t.Errorf("%s: got %q if confined, else %q; want %q and %q", test.path, confined, free, test.confined, test.free)
		}
	}
	if got := reached(t, NewDialer(nil), dir+"/app/a", true); got != "denied" {
		t.Errorf("without roots: got %q", got)
	}
	must(t, os.Rename("app/own", "app/renamed"))
	must(t, os.Rename("app/a", "app/own"))
	for _, name := range []string{"renamed", "own"} {
		if got := reached(t, d, dir+"/app/"+name, true); got != "protected" {
			t.Errorf("%s, after the protected socket was replaced: got %q", name, got)
		}
	}
}

// A link that appears after the path was resolved is not followed.
func TestLateLinks(t *testing.T) {
	dir := site(t, "app/a", "other/a")
	must(t, os.Symlink("../other", "app/sub"))
	must(t, os.Symlink("../other/a", "app/last"))
	for _, relative := range []string{"sub/a", "last"} {
		file, err := openBelow(dir+"/app", relative)
		if err != nil {
			continue
		}
		if info, err := file.Stat(); err != nil || info.Mode().Type() == fs.ModeSocket {
			t.Errorf("%s: the socket outside was opened (%v)", relative, err)
		}
		file.Close()
	}
}

func TestFullQueue(t *testing.T) {
	dir := site(t)
	fd, err := syscall.Socket(syscall.AF_UNIX, syscall.SOCK_STREAM, 0)
	must(t, err)
	defer syscall.Close(fd)
	must(t, syscall.Bind(fd, &syscall.SockaddrUnix{Name: "s"}))
	must(t, syscall.Listen(fd, 0))
	synctest.Test(t, func(t *testing.T) {
		dial := func() error {
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			conn, err := NewDialer(nil).Dial(ctx, dir+"/s", false)
			if err == nil {
				t.Cleanup(func() { conn.Close() })
			}
			return err
		}
		for err == nil {
			err = dial()
		}
		if !errors.Is(err, context.DeadlineExceeded) {
			t.Fatalf("got %v, want a timeout", err)
		}
		time.AfterFunc(time.Second, func() {
			accepted, _, _ := syscall.Accept(fd)
			syscall.Close(accepted)
		})
		must(t, dial())
	})
}
