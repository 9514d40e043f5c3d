package files

import (
	"cmp"
	"path/filepath"

	"grapevine/gateway/spec"
	"grapevine/internal/base/dirgate"
)

// State describes whether the files of a route can be served. It contains no paths, because every client can see it.
type State struct {
	Configured      bool   `json:"configured"`
	DirectoryExists bool   `json:"directoryExists"`
	IndexExists     bool   `json:"indexExists"`
	Ready           bool   `json:"ready"`
	State           string `json:"state"` // ready, directory_missing, index_missing, file_missing or not_responding
}

// State reads the state from the disk. A directory needs no index, unless the route has a fallback.
func (f *Files) State() State {
	s, err := dirgate.Do(f.gate, f.readState)
	if err != nil {
		return State{Configured: true, State: "not_responding"}
	}
	return s
}

func (f *Files) readState() State {
	s := State{Configured: true, State: "ready"}
	if f.single {
		opened, err := f.at.open()
		if err != nil {
			s.State = "file_missing"
			return s
		}
		opened.Close()
		s.Ready = true
		return s
	}
	root, err := f.at.directory()
	if err != nil {
		s.State = "directory_missing"
		return s
	}
	defer root.Close()
	s.DirectoryExists, s.IndexExists = true, exists(root, cmp.Or(f.fallback, f.index))
	if s.Ready = s.IndexExists || f.fallback == ""; !s.Ready {
		s.State = "index_missing"
	}
	return s
}

// Lint returns a fault if the directory, the single file or the fallback page can't be opened on this node. The fault
// names the field of spec.Static that contains the path. Otherwise, Lint returns nil.
func (f *Files) Lint() *spec.Fault {
	fault, err := dirgate.Do(f.gate, f.lint)
	switch {
	case err == nil:
		return fault
	case f.single:
		return &spec.Fault{Field: "file", Value: f.at.Path, Problem: err.Error()}
	}
	return &spec.Fault{Field: "directory", Value: f.at.Path, Problem: err.Error()}
}

func (f *Files) lint() *spec.Fault {
	if f.single {
		opened, err := f.at.open()
		if err != nil {
			return &spec.Fault{Field: "file", Value: f.at.Path, Problem: Reason(f.at.Path, err)}
		}
		opened.Close()
		return nil
	}
	root, err := f.at.directory()
	if err != nil {
		problem := Reason(f.at.Path, err)
		if opened, err := f.at.open(); err == nil {
			opened.Close()
			problem = "is a file: write static: {file: " + filepath.Base(f.at.Path) + "}"
		}
		return &spec.Fault{Field: "directory", Value: f.at.Path, Problem: problem}
	}
	defer root.Close()
	if isHidden(f.index) {
		return &spec.Fault{Field: "index", Value: f.index, Problem: errHidden.Error()}
	}
	if f.fallback == "" {
		return nil
	}
	opened, err := openBelow(root, f.fallback)
	if err != nil {
		return &spec.Fault{Field: "fallback", Value: f.fallback, Problem: Reason(f.fallback, err)}
	}
	opened.Close()
	return nil
}

func exists(root directory, name string) bool {
	opened, err := openBelow(root, name)
	if err != nil {
		return false
	}
	opened.Close()
	return true
}
