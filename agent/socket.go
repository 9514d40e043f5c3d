package agent

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"grapevine/internal/base/reach"
	"grapevine/internal/base/socket"
	"grapevine/internal/base/userinput"
)

const (
	// socketMode allows access for the owner and the group.
	socketMode = 0o660
	// A socket is first created as a draft, whose name has draftEnding, and is then renamed. maxSocketPath leaves room for that ending.
	maxSocketPath = socket.MaxPath - len(draftEnding)
	draftEnding   = ".new"
	aliveTimeout  = time.Second
)

// socketListener removes its file when it is closed, unless isShared returns true.
type socketListener struct {
	*net.UnixListener
	path     string
	isShared func() bool
}

// listenSocket opens a unix socket. It replaces the socket of a dead agent, but not the socket of a running agent.
func listenSocket(path string) (net.Listener, error) {
	return listenSharedSocket(path, func() bool { return false })
}

// listenSharedSocket is like listenSocket, for a socket that may pass to another process. Close leaves the file in place if
// isShared returns true.
func listenSharedSocket(path string, isShared func() bool) (net.Listener, error) {
	if len(path) > maxSocketPath {
		return nil, longSocketPath(path)
	}
	if err := checkSocket(path); err != nil {
		return nil, err
	}
	listener, err := bindSocket(path + draftEnding)
	if err != nil {
		return nil, err
	}
	// Rename the socket after its mode is set, so that other users can never connect.
	if err := os.Rename(path+draftEnding, path); err != nil {
		return nil, errors.Join(err, listener.Close())
	}
	return socketListener{listener, path, isShared}, nil
}

// listenUserSocket opens the socket through which the node's user reaches the API's loopback address without a token.
func listenUserSocket(address net.Addr) (net.Listener, error) {
	path, err := reach.UserSocket(address.String())
	if err != nil {
		return nil, err
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return nil, err
	}
	listener, err := listenSocket(path)
	if err != nil {
		return nil, fmt.Errorf("socket %q: %w", path, err)
	}
	return timeoutListener{listener}, nil
}

func longSocketPath(path string) error {
	return fmt.Errorf("the path has %d bytes, at most %d are allowed", len(path), maxSocketPath)
}

// checkSocket returns an error if the file at path must not be replaced.
func checkSocket(path string) error {
	info, err := os.Lstat(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err != nil:
		return userinput.WithoutPath(err)
	case info.Mode().Type() != fs.ModeSocket:
		return errors.New("a file that is not a socket exists at this path")
	}
	conn, err := net.DialTimeout("unix", path, aliveTimeout)
	if err == nil {
		return errors.Join(errors.New("another agent is listening on it"), conn.Close())
	}
	if !errors.Is(err, syscall.ECONNREFUSED) {
		return fmt.Errorf("can't check whether another agent is listening on it: %w", bindError(err))
	}
	return nil
}

func bindSocket(draft string) (*net.UnixListener, error) {
	if err := os.Remove(draft); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, userinput.WithoutPath(err)
	}
	listener, err := net.ListenUnix("unix", &net.UnixAddr{Name: draft, Net: "unix"})
	if err != nil {
		return nil, bindError(err)
	}
	listener.SetUnlinkOnClose(false)
	if err := os.Chmod(draft, socketMode); err != nil {
		return nil, errors.Join(err, listener.Close())
	}
	return listener, nil
}

// Close removes the file first: clients that have already found it can still connect.
func (l socketListener) Close() error {
	if l.isShared() {
		return l.UnixListener.Close()
	}
	err := os.Remove(l.path)
	if errors.Is(err, fs.ErrNotExist) {
		err = nil
	}
	return errors.Join(err, l.UnixListener.Close())
}

// Addr returns the path at which clients find the socket.
func (l socketListener) Addr() net.Addr { return &net.UnixAddr{Name: l.path, Net: "unix"} }
