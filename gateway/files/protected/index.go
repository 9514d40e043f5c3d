package protected

import (
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"grapevine/internal/base/ttlcache"
)

const (
	// maxScanned limits the entries that are indexed below one path. Further ones are still recognized by their directory.
	maxScanned = 20_000
	// maxViews is the number of served paths whose View is kept.
	maxViews = 10_000
)

// fileID identifies a file or directory under all its names. A new file can get the id of a deleted one.
type fileID struct{ device, inode uint64 }

func idOf(info fs.FileInfo) fileID {
	status := info.Sys().(*syscall.Stat_t)
	return fileID{uint64(status.Dev), status.Ino}
}

// target is an own path, or a link below one, with the place that it led to.
type target struct {
	Path
	resolution
}

// scan is what was found at own paths.
type scan struct {
	targets []target
	// byID has the paths of all files and directories. It also has each target under the id of its directory, which stays the
	// same when the target is replaced.
	byID map[fileID][]Path
}

// index combines the scans of all paths. Only views changes after it is published.
type index struct {
	scan
	views ttlcache.Cache[viewKey, *View]
}

func newIndex() *index {
	return &index{scan: scan{byID: map[fileID][]Path{}}, views: ttlcache.Cache[viewKey, *View]{Capacity: maxViews}}
}

func (x *index) add(s *scan) {
	x.targets = append(x.targets, s.targets...)
	for id, paths := range s.byID {
		x.byID[id] = append(x.byID[id], paths...)
	}
}

// scanPath visits a path and the files below it, breadth first. It follows links, as the node does.
func scanPath(top Path) *scan {
	s := &scan{byID: map[fileID][]Path{}}
	s.addTarget(top)
	listed := map[fileID]bool{}
	queue := []Path{top}
	for i := 0; i < len(queue); i++ {
		info, err := os.Stat(queue[i].Name)
		if err != nil {
			continue
		}
		id := idOf(info)
		s.byID[id] = append(s.byID[id], queue[i])
		if info.IsDir() && !listed[id] {
			listed[id] = true
			queue = s.appendEntries(queue, queue[i])
		}
	}
	return s
}

func (s *scan) appendEntries(queue []Path, dir Path) []Path {
	entries, _ := os.ReadDir(dir.Name) // the directory itself stays protected
	for _, entry := range entries {
		if len(queue) == maxScanned {
			break
		}
		if dir.Kind == Configuration && !IsConfiguration(entry.Name()) {
			continue
		}
		p := Path{dir.Name + "/" + entry.Name(), dir.Kind}
		if entry.Type() == fs.ModeSymlink {
			s.addTarget(p)
		}
		queue = append(queue, p)
	}
	return queue
}

func (s *scan) addTarget(p Path) {
	t := target{p, resolve(p.Name)}
	s.targets = append(s.targets, t)
	if parent, err := os.Stat(filepath.Dir(t.real)); err == nil {
		id := idOf(parent)
		s.byID[id] = append(s.byID[id], p)
	}
}
