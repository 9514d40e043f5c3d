package plan

import (
	"path/filepath"
	"slices"
	"strings"

	"grapevine/gateway/spec"
	"grapevine/internal/base/xslices"
)

// ErrorPagesKey is the key of the section with the pages that browsers get for errors.
const ErrorPagesKey = configPrefix + "errorPages"

// staticFaults returns a fault for each directory or file that a route in the store would serve, but that this node doesn't allow.
func (p *planner) staticFaults(key string, r *spec.Route) (faults spec.Faults) {
	check := func(field string, s *spec.Static) {
		if s != nil {
			faults = slices.Concat(faults, p.fileFaults(key, field+".directory", s.Directory, s.Directory), p.fileFaults(key, field+".file", s.File, filepath.Dir(s.File)))
		}
	}
	check("static", r.Static)
	check("staticFirst", r.StaticFirst)
	if r.SendFile != nil {
		for prefix, directory := range xslices.ByKey(r.SendFile.Directories) {
			faults = append(faults, p.fileFaults(key, "sendFile.directories."+string(prefix), directory, directory)...)
		}
	}
	return faults
}

// pageFaults checks the files of error pages in an operator's key. above is the path of s in the key's value with a dot
// at the end, such as "errorPages.", or "" if s is the whole value.
func (p *planner) pageFaults(key, above string, s *spec.ErrorPages) (faults spec.Faults) {
	if s == nil {
		return nil
	}
	for status, page := range xslices.ByKey(s.Pages) {
		faults = append(faults, p.fileFaults(key, above+"pages."+string(status)+".file", page.File, filepath.Dir(page.File))...)
	}
	return faults
}

// fileFaults checks the path of a file or directory in an operator's key. Each node has a list of directories that
// operators' routes may serve. Without this list, an operator could read any file of a node by creating a route for it.
// narrowestRoot is the directory that a refusal advises to allow.
func (p *planner) fileFaults(key, field, path, narrowestRoot string) spec.Faults {
	problem := ""
	switch {
	case path == "" || FileRoot(LayerOperator, path, p.FileRoots) != noRoot:
		return nil
	case !filepath.IsAbs(path):
		problem = "must be an absolute path, because each node reads it from its own disk"
	case len(p.FileRoots) == 0:
		problem = "this node serves no files for keys: start each node with --static-root " + filepath.Clean(narrowestRoot) + ", or write the route into a configuration file of the nodes"
	default:
		problem = "must be below a directory that this node was started with (--static-root): " + strings.Join(p.FileRoots, ", ") +
			"; to allow it, add --static-root " + filepath.Clean(narrowestRoot)
	}
	return spec.Faults{valueFault(key, field, path, problem)}
}

// noRoot is a path that can't exist, because no path contains a zero byte.
const noRoot = "\x00"

// FileRoot returns the directory that must contain the file or directory at path, even if path leads through
// symbolic links. For an operator's key, this is the directory in roots that contains the path. If there is none,
// FileRoot returns a directory that does not exist. For all other layers, it returns "", which means that all
// directories are allowed.
func FileRoot(layer, path string, roots []string) string {
	if layer != LayerOperator {
		return ""
	}
	for _, root := range roots {
		if below, err := filepath.Rel(root, path); err == nil && filepath.IsLocal(below) {
			return root
		}
	}
	return noRoot
}
