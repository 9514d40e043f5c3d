package files

import (
	"errors"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strings"
	"syscall"

	"grapevine/gateway/files/protected"
)

var (
	errHidden      = errors.New("is hidden, or leads through a hidden directory")
	errOutside     = errors.New("leads through a link that leaves the route's directory: serve its target with another route")
	errOutsideRoot = errors.New("leads through a link to a path that is not below --static-root")
)

// maxLinks is the number of symbolic links that Linux follows in one path.
const maxLinks = 40

// openBelow opens a regular file below root, unless it is hidden or the node's own.
func openBelow(root directory, name string) (*file, error) {
	resolved, passed, err := resolve(root.Root, name)
	if err != nil {
		return nil, err
	}
	opened, err := openFile(root.OpenFile, resolved)
	if err != nil {
		return nil, err
	}
	if root.own.Has(protected.File{Name: resolved, Info: opened.info, Content: opened.File, Passed: passed}) {
		opened.Close()
		return nil, errOwn
	}
	return opened, nil
}

// relativeTo returns the part of an absolute path below root, which may have several names.
func relativeTo(root *os.Root, target string) (string, error) {
	own, err := root.Stat(".")
	for above := path.Clean(target); err == nil; above = path.Dir(above) {
		if info, _ := os.Stat(above); os.SameFile(own, info) {
			return filepath.Rel(above, target)
		}
		if above == "/" {
			err = errOutside
		}
	}
	return "", err
}

// resolve returns name without symbolic links. Unlike root, it follows absolute links that stay below root. It returns
// errHidden if a segment of name is hidden, or of a link that name leads through. passed has the directories on the way.
func resolve(root *os.Root, name string) (resolved string, passed []fs.FileInfo, err error) {
	resolved, links := ".", 0
	for rest := name; rest != ""; {
		linked := len(rest) > len(name) // name is what remains of the original path
		var segment string
		if segment, rest, _ = strings.Cut(rest, "/"); !linked {
			name = rest
		}
		// Kubernetes links each file of a volume into ..data, so that it can replace them all at once.
		if isHidden(segment) && !(linked && rest != "" && strings.HasPrefix(segment, "..")) {
			return "", nil, errHidden
		}
		next := path.Join(resolved, segment)
		if next == ".." {
			return "", nil, errOutside
		}
		if rest != "" {
			if info, err := root.Lstat(next); err == nil && info.IsDir() {
				resolved = next
				passed = append(passed, info)
				continue
			}
		}
		target, err := root.Readlink(next)
		if path.IsAbs(target) {
			resolved = "."
			target, err = relativeTo(root, target)
		}
		switch {
		case errors.Is(err, syscall.EINVAL): // not a link
			resolved = next
		case err != nil:
			return "", nil, err
		case links == maxLinks:
			return "", nil, syscall.ELOOP
		case rest == "":
			rest, links = target, links+1
		default:
			rest, links = target+"/"+rest, links+1
		}
	}
	return resolved, passed, nil
}

func isHidden(segment string) bool {
	return strings.HasPrefix(segment, ".") && segment != "." && segment != ".." && segment != ".well-known"
}
