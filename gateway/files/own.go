package files

import (
	"errors"
	"os"
	"path/filepath"

	"grapevine/gateway/files/protected"
)

var errOwn = errors.New("belongs to the node's own data, configuration, private keys or tokens, which are never served")

// maxReopens limits how often a location is opened again because it was replaced at that moment.
const maxReopens = 50

// directory is the open directory of a Location.
type directory struct {
	*os.Root
	own *protected.View
}

// directory opens the location as a directory, unless it is the node's own.
func (l Location) directory() (directory, error) {
	for range maxReopens {
		root, err := l.openAnyDirectory()
		if err != nil {
			return directory{}, err
		}
		own, err := l.checkDirectory(root)
		if err == nil {
			return directory{root, own}, nil
		}
		root.Close()
		if !errors.Is(err, protected.ErrReplaced) {
			return directory{}, err
		}
	}
	return directory{}, protected.ErrReplaced
}

// open opens the location as a regular file, unless it is the node's own.
func (l Location) open() (*file, error) {
	for range maxReopens {
		opened, err := l.openAnyFile()
		if err != nil {
			return nil, err
		}
		_, err = l.check(protected.File{Info: opened.info, Content: opened.File})
		if err == nil {
			return opened, nil
		}
		opened.Close()
		if !errors.Is(err, protected.ErrReplaced) {
			return nil, err
		}
	}
	return nil, protected.ErrReplaced
}

func (l Location) checkDirectory(root *os.Root) (*protected.View, error) {
	info, err := root.Stat(".")
	if err != nil {
		return nil, err
	}
	return l.check(protected.File{Info: info})
}

// check returns the view for what was opened at the location, or errOwn.
func (l Location) check(opened protected.File) (*protected.View, error) {
	path := l.Path
	if l.Root != "" {
		path = filepath.Clean(path) // as in inRoot
	}
	own, err := l.Own.View(path, opened.Info)
	if own.Has(opened) {
		return nil, errOwn
	}
	return own, err
}
