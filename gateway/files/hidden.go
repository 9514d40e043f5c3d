package files

import (
	"errors"
	"os"
	"path"
	"path/filepath"
	"strings"
	"syscall"
)

var (
	errHidden      = errors.New("is hidden, or leads through a hidden directory")
	errOutside     = errors.New("leads through a link that leaves the route's directory: serve its target with another route")
	errOutsideRoot = errors.New("leads through a link to a path that is not below --static-root")
)

// maxLinks is the number of symbolic links that Linux follows in one path.
const maxLinks = 40

// openBelow opens a regular file below root, unless it is hidden.
func openBelow(root *os.Root, name string) (*file, error) {
	resolved, err := resolve(root, name)
	if err != nil {
		return nil, err
	}
	return openFile(root.OpenFile, resolved)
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
// errHidden if a segment of name is hidden, or of a link that name leads through.
func resolve(root *os.Root, name string) (string, error) {
	resolved, links := ".", 0
	for rest := name; rest != ""; {
		linked := len(rest) > len(name) // name is what remains of the original path
		var segment string
		if segment, rest, _ = strings.Cut(rest, "/"); !linked {
			name = rest
		}
		// Kubernetes links each file of a volume into ..data, so that it can replace them all at once.
		if isHidden(segment) && !(linked && rest != "" && strings.HasPrefix(segment, "..")) {
			return "", errHidden
		}
		next := path.Join(resolved, segment)
		if next == ".." {
			return "", errOutside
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
			return "", err
		case links == maxLinks:
			return "", syscall.ELOOP
		case rest == "":
			rest, links = target, links+1
		default:
			rest, links = target+"/"+rest, links+1
		}
	}
	return resolved, nil
}

func isHidden(segment string) bool {
	return strings.HasPrefix(segment, ".") && segment != "." && segment != ".." && segment != ".well-known"
}
