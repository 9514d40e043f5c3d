package protected

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// maxLinks is the number of symbolic links that Linux follows in one path.
const maxLinks = 40

// resolution says where a path leads.
type resolution struct {
	real  string   // without symbolic links
	links []string // the real paths of the links on the way
}

// resolve follows the links in an absolute path. Unlike with filepath.EvalSymlinks, the path need not exist.
func resolve(path string) resolution {
	r := resolution{real: "/"}
	for path != "" {
		segment, rest, _ := strings.Cut(path, "/")
		next := filepath.Join(r.real, segment)
		to, err := os.Readlink(next)
		if err != nil || len(r.links) == maxLinks {
			r.real, path = next, rest
			continue
		}
		r.links = append(r.links, next)
		if filepath.IsAbs(to) {
			r.real = "/"
		}
		path = to + "/" + rest
	}
	return r
}

// mayOverlap reports whether one of r and a directory contains the other, or is likely to once a link is switched.
func (r resolution) mayOverlap(dir resolution) bool {
	if contains(dir.real, r.real) || contains(r.real, dir.real) {
		return true
	}
	return slices.ContainsFunc(r.links, func(link string) bool {
		return contains(dir.real, link) || slices.Contains(dir.links, link)
	})
}

// contains reports whether a clean path is dir or below it.
func contains(dir, path string) bool {
	rest, ok := strings.CutPrefix(path, strings.TrimSuffix(dir, "/"))
	return ok && (rest == "" || rest[0] == '/')
}
