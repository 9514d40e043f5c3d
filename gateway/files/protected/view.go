package protected

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"grapevine/internal/base/dirgate"
)

// ErrReplaced means that a path no longer leads to what was opened. The caller should open it again.
var ErrReplaced = errors.New("was replaced while it was opened")

// View recognizes the node's own files, such as its keys, within one served directory or file, so that they are not served.
// It is immutable. A nil View recognizes none.
type View struct {
	index      *index
	real       string // the served path, without symbolic links
	candidates []Path // the own paths that may overlap with it
}

type viewKey struct {
	path     string
	id       fileID
	modified int64
}

// View returns the view for a directory or file that was opened at path. Views are cached, so it rarely accesses
// the file system. It may return ErrReplaced.
func (s *Set) View(path string, opened fs.FileInfo) (*View, error) {
	if s == nil {
		return nil, nil
	}
	x := s.index.Load()
	key := viewKey{path, idOf(opened), opened.ModTime().UnixNano()}
	now := time.Now()
	if v, ok := x.views.Get(key, now); ok {
		return v, nil
	}
	served := resolve(path)
	if current, _ := os.Lstat(served.real); !os.SameFile(current, opened) {
		return nil, ErrReplaced
	}
	v := &View{index: x, real: served.real}
	if !opened.IsDir() {
		served.real = filepath.Dir(served.real)
	}
	v.candidates = x.candidatesFor(served)
	x.views.Put(key, v, 1, now.Add(scanEvery))
	return v, nil
}

// candidatesFor returns the own paths that may overlap with a directory.
func (x *index) candidatesFor(dir resolution) (candidates []Path) {
	for _, t := range x.targets {
		if t.mayOverlap(dir) {
			candidates = append(candidates, t.Path)
		}
	}
	if info, err := os.Stat(dir.real); err == nil { // a second mount has another path, but the same id
		candidates = appendNew(candidates, x.byID[idOf(info)])
	}
	return candidates
}

// appendNew appends the elements of more that paths lacks. It never writes to the array of paths, which requests share.
func appendNew(paths, more []Path) []Path {
	paths = slices.Clip(paths)
	for _, p := range more {
		if !slices.Contains(paths, p) {
			paths = append(paths, p)
		}
	}
	return paths
}

// MayHave reports whether a file has the id of an own file. If so, it must be checked again, even if it was served before.
// MayHave doesn't access the file system.
func (s *Set) MayHave(info fs.FileInfo) bool {
	return s != nil && s.index.Load().byID[idOf(info)] != nil
}

// File is an open file or directory.
type File struct {
	// Name is relative to the path of the View, and has no symbolic links. It is empty for that path itself.
	Name    string
	Info    fs.FileInfo
	Content io.ReaderAt // nil for a directory
	// Passed has the directories between the path of the View and the file.
	Passed []fs.FileInfo
}

// Has reports whether a file, or everything in a directory, is the node's own.
func (v *View) Has(f File) bool {
	if v == nil {
		return false
	}
	candidates := appendNew(v.candidates, v.index.byID[idOf(f.Info)])
	for _, dir := range f.Passed {
		candidates = appendNew(candidates, v.index.byID[idOf(dir)])
	}
	if len(candidates) == 0 {
		return false
	}
	ancestors := ancestryOf(filepath.Join(v.real, f.Name), f.Info)
	return slices.ContainsFunc(candidates, func(p Path) bool { return p.includes(f, ancestors) })
}

// includes reports whether f is at or below p, and is of the kind that p protects.
func (p Path) includes(f File, ancestors ancestry) bool {
	if f.Info.IsDir() && p.Kind != All {
		return false
	}
	depth := ancestors.depthBelow(p.Name)
	switch {
	case depth < 0:
		return false
	case p.Kind == Keys:
		return hasPrivateKey(f.Content, f.Info.Size())
	case p.Kind == Configuration && depth > 0: // only the files directly in the directory count
		return depth == 1 && IsConfiguration(filepath.Base(ancestors[0].path))
	}
	return true
}

// ancestry has a file, and then each directory above it.
type ancestry []ancestor

type ancestor struct {
	path string
	info fs.FileInfo // nil if it is gone
}

func ancestryOf(path string, info fs.FileInfo) ancestry {
	all := ancestry{{path, info}}
	for path != "/" {
		path = filepath.Dir(path)
		info, _ = os.Stat(path)
		all = append(all, ancestor{path, info})
	}
	return all
}

// depthBelow returns how many levels the file is below path: 0 if path is the file itself, 1 if it is the file's directory,
// and so on. It returns -1 if the file is elsewhere. It compares names, to recognize a file that was replaced after it was
// opened, and also ids, to recognize hard links and mounts.
func (a ancestry) depthBelow(path string) int {
	resolved := resolve(path).real
	if len(a) > 1 && filepath.Base(resolved) == filepath.Base(a[0].path) {
		// The same name in the same directory, which may be mounted at another path.
		if parent, _ := os.Stat(filepath.Dir(resolved)); os.SameFile(parent, a[1].info) {
			return 0
		}
	}
	info, _ := os.Stat(path)
	return slices.IndexFunc(a, func(at ancestor) bool { return at.path == resolved || os.SameFile(at.info, info) })
}

// FindIn returns an own path within dir that exists and has secrets. It returns "" if there is none, or if the file system
// doesn't respond.
func (s *Set) FindIn(dir string) string {
	if s == nil {
		return ""
	}
	found, _ := dirgate.Do(dirgate.For(dir), func() string {
		served := resolve(dir).real
		for _, t := range s.index.Load().targets {
			if contains(served, t.real) && t.hasSecrets() {
				return t.Name
			}
		}
		return ""
	})
	return found
}

// hasSecrets reports whether p exists. A file of the kind Keys must also contain a private key.
func (p Path) hasSecrets() bool {
	info, err := os.Stat(p.Name)
	if err != nil {
		return false
	}
	if p.Kind != Keys || !info.Mode().IsRegular() {
		return true
	}
	file, err := os.Open(p.Name)
	if err != nil {
		return false
	}
	defer file.Close()
	return hasPrivateKey(file, info.Size())
}
