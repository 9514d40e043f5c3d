package files

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"grapevine/gateway/files/protected"
	"grapevine/internal/base/dirgate"
	"grapevine/internal/base/userinput"
)

// Location is the place of a file or directory on this node. The gateway opens it for each request. So the file or
// directory may be missing for a while. If it is a symbolic link, the link may change.
type Location struct {
	// Root is the directory that must contain the file or directory, even if Path leads through symbolic links. If
	// Root is empty, all directories are allowed. Otherwise, nothing between Root and Path may be hidden.
	Root string
	// Path is absolute, and below Root.
	Path string
	// Own has the files of an agent that count as missing. It may be nil.
	Own *protected.Set
}

var errNoDirectory = &fs.PathError{Op: "open", Err: syscall.ENOTDIR}

// openAnyDirectory is like directory, but ignores Own.
func (l Location) openAnyDirectory() (*os.Root, error) {
	if l.Root == "" {
		return openRoot(l.Path)
	}
	root, below, err := l.inRoot()
	if err != nil {
		return nil, err
	}
	defer root.Close()
	info, err := root.Stat(below)
	switch {
	case err != nil:
		return nil, err
	case !info.IsDir(): // see openRoot
		return nil, errNoDirectory
	}
	return root.OpenRoot(below)
}

// inRoot opens Root, and returns Path relative to it and without symbolic links.
func (l Location) inRoot() (root *os.Root, below string, err error) {
	below, err = filepath.Rel(l.Root, l.Path)
	if err != nil {
		return nil, "", err
	}
	root, err = openRoot(l.Root)
	if err != nil {
		return nil, "", err
	}
	below, _, err = resolve(root, below)
	if errors.Is(err, errOutside) {
		err = errOutsideRoot
	}
	if err != nil {
		root.Close()
		return nil, "", err
	}
	return root, below, nil
}

// openRoot opens a directory. The final slash makes the kernel refuse anything else, because opening a named pipe would block
// until another program writes to the pipe.
func openRoot(path string) (*os.Root, error) {
	if path == "" {
		return nil, syscall.ENOENT
	}
	return os.OpenRoot(path + "/")
}

// openAnyFile is like open, but ignores Own.
func (l Location) openAnyFile() (*file, error) {
	if l.Root == "" {
		return openFile(os.OpenFile, l.Path)
	}
	root, below, err := l.inRoot()
	if err != nil {
		return nil, err
	}
	defer root.Close()
	return openFile(root.OpenFile, below)
}

// maxRead is the largest file that Read returns.
const maxRead = 1 << 20

// Read returns the content of the file. It returns an error if the file is larger than 1 MiB.
func (l Location) Read() (string, error) {
	opened, err := l.open()
	if err != nil {
		return "", err
	}
	defer opened.Close()
	if opened.info.Size() > maxRead {
		return "", fmt.Errorf("is larger than %d bytes", maxRead)
	}
	var text strings.Builder
	// Files in /proc have the size 0, and some contain the node's arguments and environment.
	_, err = io.Copy(&text, io.LimitReader(opened, opened.info.Size()))
	return text.String(), err
}

// file is an open regular file, or an immutable copy of one. A copy has no File, so that Close does nothing.
type file struct {
	*os.File
	info fs.FileInfo
	date []byte // Last-Modified of a copy
	data []byte // of a copy; nil if the file is too large
	sum  string // the digest of data
}

var (
	errDirectory = errors.New("is a directory")
	errSpecial   = errors.New("is not a regular file")
)

// openFile opens a regular file. The error is errDirectory for a directory, and errSpecial for a device or a pipe.
func openFile(open func(string, int, fs.FileMode) (*os.File, error), name string) (*file, error) {
	opened, err := open(name, os.O_RDONLY|syscall.O_NONBLOCK, 0) // without O_NONBLOCK, opening a named pipe would block until another program writes to the pipe
	if err != nil {
		return nil, err
	}
	info, err := opened.Stat()
	switch {
	case err != nil:
	case info.IsDir():
		err = errDirectory
	case !info.Mode().IsRegular():
		err = errSpecial
	default:
		return &file{File: opened, info: info}, nil
	}
	opened.Close()
	return nil, err
}

// Reason returns the reason why a file or directory can't be opened. The text is for operators.
func Reason(path string, err error) string {
	err = userinput.WithoutPath(err)
	if errors.Is(err, fs.ErrNotExist) && strings.Contains(path, `\`) {
		return err.Error() + `: write / instead of \`
	}
	return err.Error()
}

// isTrouble reports whether err is a problem of the node that may be temporary, such as too many open files. After any
// other error, the gateway responds as if the file did not exist.
func isTrouble(err error) bool {
	for _, trouble := range []error{
		syscall.EMFILE, syscall.ENFILE, syscall.ENOMEM, syscall.EIO, syscall.ESTALE, protected.ErrReplaced,
		dirgate.ErrHangs, context.Canceled, context.DeadlineExceeded, // from dirgate.Gate.Enter
	} {
		if errors.Is(err, trouble) {
			return true
		}
	}
	return false
}
