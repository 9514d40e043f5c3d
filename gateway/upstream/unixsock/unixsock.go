// Package unixsock connects to the unix sockets of backends, and only to those that the node allows.
package unixsock

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"grapevine/internal/base/sleep"
)

// Denied is the error for a socket that the node must not connect to. It says what to change.
type Denied string

func (d Denied) Error() string { return string(d) }

// ErrProtected is the error for the socket that was given to Protect.
const ErrProtected = Denied("this socket is not for backends, because it gives access to the agent")

// Dialer connects to unix sockets. It is safe for concurrent use.
//
// A confined path must be below one of the Dialer's roots, and must stay below that root when symbolic links are
// followed. All paths must be absolute.
type Dialer struct {
	roots     []string // the shortest first, because whoever writes to an outer root could replace an inner one by a link
	protected atomic.Pointer[protected]
}

type protected struct {
	path string
	file fs.FileInfo // nil if there was none
}

// NewDialer returns a Dialer for the given roots.
func NewDialer(roots []string) *Dialer {
	return &Dialer{roots: slices.SortedStableFunc(slices.Values(roots), func(a, b string) int { return len(a) - len(b) })}
}

// Protect refuses all further connections to the file that is at path now or later, by any of its names. It replaces
// the previous call.
func (d *Dialer) Protect(path string) {
	file, _ := os.Stat(path)
	d.protected.Store(&protected{path, file})
}

func (d *Dialer) isProtected(file fs.FileInfo) bool {
	p := d.protected.Load()
	if p == nil {
		return false
	}
	now, _ := os.Stat(p.path)
	return os.SameFile(file, p.file) || os.SameFile(file, now)
}

// Root returns the root of a confined path, without access to the file system. The error is Denied.
func (d *Dialer) Root(path string) (string, error) {
	for _, root := range d.roots {
		if _, ok := below(root, path); ok {
			return root, nil
		}
	}
	problem := "this node does not allow the socket's directory: start it with --socket-root " + filepath.Dir(path)
	if len(d.roots) > 0 {
		problem += " (it allows " + strings.Join(d.roots, ", ") + ")"
	}
	return "", Denied(problem + "; that allows all sockets below it, so keep those of other programs elsewhere")
}

func below(root, path string) (relative string, ok bool) {
	relative, err := filepath.Rel(root, path)
	return relative, err == nil && relative != "." && filepath.IsLocal(relative)
}

// Check returns the error that Dial would return before it connects.
func (d *Dialer) Check(path string, confined bool) error {
	file, err := d.open(path, confined)
	if err != nil {
		return err
	}
	return file.Close()
}

// open returns the socket's file. A later change of the path doesn't affect a connection through that file.
func (d *Dialer) open(path string, confined bool) (*os.File, error) {
	root, relative, err := d.resolve(path, confined)
	if err != nil {
		return nil, err
	}
	file, err := openBelow(root, relative)
	if err != nil {
		return nil, err
	}
	info, err := file.Stat()
	switch {
	case err != nil:
	case d.isProtected(info):
		err = ErrProtected
	case info.Mode().Type() != fs.ModeSocket:
		err = syscall.ENOTSOCK
	default:
		return file, nil
	}
	file.Close()
	return nil, err
}

// resolve returns a directory, and the path from there to the socket without symbolic links.
func (d *Dialer) resolve(path string, confined bool) (root, relative string, err error) {
	allowed := "/"
	if confined {
		if allowed, err = d.Root(path); err != nil {
			return "", "", err
		}
	}
	if root, err = filepath.EvalSymlinks(allowed); err != nil {
		return "", "", err
	}
	if path, err = filepath.EvalSymlinks(path); err != nil {
		return "", "", err
	}
	relative, ok := below(root, path)
	if !ok {
		return "", "", Denied("a symbolic link leads out of --socket-root " + allowed + ": use the socket's real path, and allow its directory")
	}
	return root, relative, nil
}

// The pause while a socket's queue of connections is full. It doubles each time.
const (
	fullPause    = time.Millisecond
	maxFullPause = 100 * time.Millisecond
)

// Dial connects to the socket at path. While the socket's queue is full, Dial waits until ctx ends, as TCP does.
func (d *Dialer) Dial(ctx context.Context, path string, confined bool) (net.Conn, error) {
	for pause := fullPause; ; pause = min(2*pause, maxFullPause) {
		conn, err := d.dial(ctx, path, confined)
		if err == nil {
			return conn, nil
		}
		if errors.Is(err, syscall.EAGAIN) {
			if sleep.For(ctx, pause) {
				continue
			}
			err = ctx.Err()
		}
		return nil, &net.OpError{Op: "dial", Net: "unix", Addr: &net.UnixAddr{Name: path, Net: "unix"}, Err: err}
	}
}

func (d *Dialer) dial(ctx context.Context, path string, confined bool) (net.Conn, error) {
	file, err := d.open(path, confined)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	conn, err := new(net.Dialer).DialContext(ctx, "unix", fmt.Sprintf("/proc/self/fd/%d", file.Fd()))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, Denied("backends on unix sockets need the file system /proc: mount it")
	}
	if failed, ok := errors.AsType[*net.OpError](err); ok { // its address would mean nothing to the reader
		return nil, failed.Err
	}
	return conn, err
}
