// Package protected keeps the gateway from serving the node's own files: its data directory, and the files with its configuration,
// private keys and tokens. These are the protected files.
//
// The agent adds their paths to a [Set]. Before the gateway serves a file, it gets the [View] of the served directory, and calls
// [View.Has]. The Set keeps an index, rebuilt in the background, which tells which protected paths a served file could belong to.
// Usually there are none, and the check ends there. Otherwise Has examines the file system at the time of the request. See
// docs/design/http.md#the-nodes-own-files.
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

// scanEvery is the pause between two rebuilds of the index. It equals the interval at which a node reads its certificates.
const scanEvery = 5 * time.Second

// Kind selects which of the files at or below a Path are protected.
type Kind int

const (
	// All protects a file, or a directory with everything below it.
	All Kind = iota
	// Configuration protects a file, or the files directly in a directory whose names pass IsConfiguration.
	Configuration
	// Keys protects the files at or below the path that contain a private key. A certificate next to them can still be served.
	Keys
)

// IsConfiguration reports whether a node reads a file with this name from its configuration directory. For example, it reads
// routes.yaml, but neither .routes.yaml nor notes.txt.
func IsConfiguration(name string) bool {
	return !strings.HasPrefix(name, ".") && slices.Contains([]string{".yaml", ".yml", ".json"}, filepath.Ext(name))
}

// Path is a file or directory to protect. It need not exist yet.
type Path struct {
	Name string // absolute, or relative to the working directory
	Kind Kind
}

// Set holds the protected paths of a node, and an index of the files that were found there. Create it with New, fill it with Add,
// and call Run to keep the index current. It is safe for concurrent use.
//
// A nil *Set protects nothing. All methods except Add and Run may be called on it.
type Set struct {
	index   atomic.Pointer[index] // requests read it without a lock, and rebuild replaces it
	watched chan struct{}         // signaled by Watch, to start the scans of Run

	mu    sync.Mutex     // guards paths and scans
	paths []Path         // with absolute names, in the order in which they were added
	scans map[Path]*scan // the latest scan of each element of paths; the value is nil before the first scan
}

// New returns an empty Set.
func New() *Set {
	s := &Set{watched: make(chan struct{}, 1), scans: map[Path]*scan{}}
	s.index.Store(newIndex())
	return s
}

// Add protects further paths, and rebuilds the index before it returns. It ignores paths with an empty name. Paths are never
// removed, because a private key stays secret when the node stops using it.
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

// absoluteNames returns the absolute paths that name can stand for. The first is the result of filepath.Abs, which resolves ".."
// without looking at the file system. If a symbolic link could lead the kernel to another file, the uncleaned path follows. For
// example, if /etc/current links to /srv/v2, then /etc/current/../key.pem is /etc/key.pem for filepath.Abs, but /srv/key.pem for
// the kernel.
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

// Watch starts the periodic scans of Run. The gateway calls it when its configuration names a file or directory to serve, so that a
// node that serves no files doesn't scan in the background. It never blocks, and may be called repeatedly.
func (s *Set) Watch() {
	if s != nil {
		notify.Wake(s.watched)
	}
}

// Run waits for the first call of Watch, and then rebuilds the index periodically until ctx is done. It always returns nil.
func (s *Set) Run(ctx context.Context) error {
	select {
	case <-s.watched:
	case <-ctx.Done():
	}
	for ctx.Err() == nil {
		s.rebuild()
		sleep.AtMost(ctx, scanEvery)
	}
	return nil
}

// rebuild scans the paths again, and publishes a new index. If the file system of a path hangs, the path keeps its previous scan.
func (s *Set) rebuild() {
	s.mu.Lock()
	defer s.mu.Unlock()
	next := newIndex()
	began := time.Now()
	for _, p := range s.paths {
		// Once the rebuild is late, only new paths are scanned. Otherwise a reload would wait for each hanging path in turn.
		late := time.Since(began) >= diskwatch.HangAfter
		if s.scans[p] == nil || !late {
			s.rescan(p)
		}
		next.add(s.scans[p])
	}
	s.index.Store(next)
}

// rescan updates the scan of p. If the file system doesn't respond, the previous scan stays. A path without a previous scan is then
// indexed by its name alone. The caller holds s.mu.
func (s *Set) rescan(p Path) {
	// The suffix "/." selects a separate gate. A route that serves the same directory uses the gate of the plain name, and clients
	// can keep that gate busy.
	gate := dirgate.For(p.Name + "/.")
	found, err := dirgate.Do(gate, func() *scan { return scanPath(p) })
	switch {
	case err == nil:
		s.scans[p] = found
	case s.scans[p] == nil:
		s.scans[p] = &scan{targets: []target{{p, resolution{real: p.Name}}}}
	}
}
