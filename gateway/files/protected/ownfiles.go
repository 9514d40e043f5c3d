// Package protected recognizes a node's data directory and the files with its configuration, private keys and tokens, so that
// the gateway never serves them.
//
// An index, which is rebuilt in the background, says which of these paths a served file could belong to. Usually there are none.
// Otherwise the file system decides at the time of the request. See docs/design/http.md#the-nodes-own-files.
package protected

import (
	"context"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"grapevine/internal/base/dirgate"
	"grapevine/internal/base/diskwatch"
	"grapevine/internal/base/notify"
	"grapevine/internal/base/sleep"
)

// scanEvery equals the interval at which a node reads its certificates.
const scanEvery = 5 * time.Second

// Kind says which files at a path are the node's own.
type Kind int

const (
	// All is a file, or a directory with everything below it.
	All Kind = iota
	// Configuration is a file, or the entries of a directory for which IsConfiguration is true.
	Configuration
	// Keys is like All, but only for files that contain a private key.
	Keys
)

// IsConfiguration reports whether a node reads an entry of its configuration directory.
func IsConfiguration(name string) bool {
	return !strings.HasPrefix(name, ".") && slices.Contains([]string{".yaml", ".yml", ".json"}, filepath.Ext(name))
}

// Path names own files. They need not exist yet.
type Path struct {
	Name string
	Kind Kind
}

// Set has a node's own paths. It is safe for concurrent use. A nil Set is empty, and only Add and Run need another one.
type Set struct {
	index   atomic.Pointer[index]
	watched chan struct{}

	mu    sync.Mutex // guards paths and scans
	paths []Path
	scans map[Path]*scan // has each of paths; nil until it has been scanned
}

// New returns an empty Set.
func New() *Set {
	s := &Set{watched: make(chan struct{}, 1), scans: map[Path]*scan{}}
	s.index.Store(newIndex())
	return s
}

// Add adds the paths that have a name, and rebuilds the index. Paths are never removed, because a key stays secret when the node
// stops using it.
func (s *Set) Add(paths ...Path) {
	s.mu.Lock()
	for _, p := range paths {
		for _, name := range absoluteNames(p.Name) {
			p.Name = name
			if _, known := s.scans[p]; !known {
				s.scans[p] = nil
				s.paths = append(s.paths, p)
			}
		}
	}
	s.mu.Unlock()
	s.rebuild()
}

// absoluteNames returns a name as filepath.Abs reads it, and also as the kernel does if links can make that differ.
func absoluteNames(name string) []string {
	if name == "" {
		return nil
	}
	cleaned, err := filepath.Abs(name)
	if err != nil { // the working directory is gone, and so is the file
		return nil
	}
	if dir, err := syscall.Getwd(); err == nil && !filepath.IsAbs(name) {
		name = dir + "/" + name
	}
	if filepath.Clean(name) == cleaned && !strings.Contains(name, "..") {
		return []string{cleaned}
	}
	return []string{cleaned, name}
}

// Watch says that the node serves files. Run is idle until then.
func (s *Set) Watch() {
	if s != nil {
		notify.Wake(s.watched)
	}
}

// Run keeps the index current until ctx is done.
func (s *Set) Run(ctx context.Context) error {
	select {
	case <-s.watched:
	case <-ctx.Done():
	}
	for ctx.Err() == nil {
		s.rebuild()
		sleep.For(ctx, scanEvery)
	}
	return nil
}

// rebuild replaces the index. A path whose file system hangs keeps its previous scan.
func (s *Set) rebuild() {
	s.mu.Lock()
	defer s.mu.Unlock()
	next := newIndex()
	began := time.Now()
	for _, p := range s.paths {
		late := time.Since(began) >= diskwatch.HangAfter // a reload must not wait for each path in turn
		if s.scans[p] == nil || !late {
			s.rescan(p)
		}
		next.add(s.scans[p])
	}
	s.index.Store(next)
}

func (s *Set) rescan(p Path) {
	gate := dirgate.For(p.Name + "/.") // not the gate of a route with the same directory, which clients can keep busy
	found, err := dirgate.Do(gate, func() *scan { return scanPath(p) })
	switch {
	case err == nil:
		s.scans[p] = found
	case s.scans[p] == nil:
		s.scans[p] = &scan{targets: []target{{p, resolution{real: p.Name}}}}
	}
}
