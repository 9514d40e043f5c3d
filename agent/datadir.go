package agent

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"

	"grapevine/internal/base/userinput"
	"grapevine/kv"
)

// dataDir is the locked data directory of a node:
//
//	agent.lock  locked while an agent uses the directory; contains its process id
//	node.id     the node's id, created once
//	kv.db       the store
//	reset.key   the secret for stateless resets of HTTP/3
//	agent.sock  the API, unless it is elsewhere
//	format      the format of the directory, see checkFormat
type dataDir struct {
	path string
	lock *os.File
}

func openDataDir(path string) (*dataDir, error) {
	if err := os.MkdirAll(path, 0o700); err != nil {
		return nil, dataDirError(path, err)
	}
	if err := checkFormat(path); err != nil {
		return nil, err
	}
	lock, err := os.OpenFile(filepath.Join(path, "agent.lock"), os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, dataDirError(path, err)
	}
	d := &dataDir{path, lock}
	if err := d.take(); err != nil {
		return nil, errors.Join(err, lock.Close())
	}
	return d, nil
}

// dirFormat is the newest format of a data directory that this version reads.
const dirFormat = 1

// checkFormat returns an error if the directory has a newer format than dirFormat. Most files contain their own format
// number. The number in the file named format covers the rest: other files, such as node.id, and the names of files. A
// directory of the first format has no such file.
func checkFormat(path string) error {
	name := filepath.Join(path, "format")
	text, err := os.ReadFile(name)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return dataDirError(path, err)
	}
	format, err := strconv.Atoi(strings.TrimSpace(string(text)))
	switch {
	case err != nil:
		return fmt.Errorf("data directory %q: %s: %.40q is not the number of a format", path, name, text)
	case format > dirFormat:
		return &kv.NewerError{Path: path, What: "the data directory", Format: format, Known: dirFormat}
	}
	return nil
}

// take locks the directory. The kernel releases the lock when the process ends in any way. The process id in the
// file is only for error messages.
func (d *dataDir) take() error {
	err := syscall.Flock(int(d.lock.Fd()), syscall.LOCK_EX|syscall.LOCK_NB)
	if errors.Is(err, syscall.EWOULDBLOCK) {
		return fmt.Errorf("data directory %q: in use by %s; stop it, or choose another with --data-dir", d.path, d.holder())
	}
	if err != nil {
		return dataDirError(d.path, err)
	}
	if d.lock.Truncate(0) == nil {
		_, _ = fmt.Fprintf(d.lock, "%d\n", os.Getpid()) // a node must also start with a full disk
	}
	return nil
}

func (d *dataDir) holder() string {
	data, err := io.ReadAll(io.LimitReader(d.lock, 32))
	if pid := strings.TrimSpace(string(data)); err == nil && pid != "" {
		return "the agent with process id " + pid
	}
	return "another agent"
}

func (d *dataDir) file(name string) string { return filepath.Join(d.path, name) }

// putAside renames a damaged file to NAME.damaged-N and returns its new path.
func (d *dataDir) putAside(name string) (string, error) {
	for n := 1; ; n++ {
		aside := fmt.Sprintf("%s.damaged-%d", d.file(name), n)
		if _, err := os.Lstat(aside); errors.Is(err, fs.ErrNotExist) {
			return aside, os.Rename(d.file(name), aside)
		} else if err != nil {
			return "", err
		}
	}
}

func (d *dataDir) close() error {
	return errors.Join(d.lock.Truncate(0), d.lock.Close())
}

func dataDirError(path string, err error) error {
	advice := "choose another with --data-dir"
	if errors.Is(err, fs.ErrPermission) {
		advice += fmt.Sprintf(", or give it to this user with chown -R %d:%d (for a container, on the host; in Kubernetes, "+
			"set fsGroup: %[2]d and fsGroupChangePolicy: OnRootMismatch)", os.Geteuid(), os.Getegid())
	}
	var at *fs.PathError
	if errors.As(err, &at) && at.Path != path {
		return fmt.Errorf("data directory %q: %s: %w; %s", path, at.Path, at.Err, advice)
	}
	return fmt.Errorf("data directory %q: %w; %s", path, userinput.WithoutPath(err), advice)
}
