package files

import (
	"errors"
	"strings"
	"syscall"
	"time"

	"grapevine/gateway/exchange"
	"grapevine/internal/base/cache"
)

// maxRemembered is the size of the largest file that is kept in memory. See docs/design/http.md#small-files.
const maxRemembered = 16 << 10

var remembered = cache.Cache[fileState, *file]{Capacity: 8 << 20}

// remember keeps a copy of a small file, if each further change is certain to change its state.
func (f *file) remember(now time.Time) {
	s := f.state()
	if _, known := remembered.Get(s, now); known || s.size > maxRemembered || now.Sub(time.Unix(0, s.written)) <= clockStep || !isLocal(f.File) {
		return
	}
	kept := &file{data: make([]byte, s.size), sum: f.digest(now)}
	_, err := f.ReadAt(kept.data, 0)
	if err == nil {
		kept.info, err = f.Stat()
	}
	if err == nil && kept.state() == s && kept.sum != "" {
		const overhead = 512
		remembered.Put(s, kept, len(kept.data)+overhead, now.Add(time.Minute))
	}
}

// serveFromMemory responds with the copy of an unchanged file, and reports whether it could. It leaves all paths with links
// or dots at the start of a segment to serveBelow, which has the rules for them.
func (f *Files) serveFromMemory(x *exchange.Exchange, target []byte) bool {
	name, slash, ok := f.name(target)
	path := f.at.Path + "/" + name
	below, inRoot := strings.CutPrefix(path, f.at.Root)
	if f.single || slash || !ok || !inRoot || !strings.HasPrefix(below, "/") || strings.Contains(path, "/.") || x.Request.Fields.Has("Range") {
		return false
	}
	found := f.contentOf(name)
	found.file, _ = recall(path, false, x.Started)
	if found.file == nil {
		return false
	}
	if f.precompressed {
		found.compress(x, func(name string) (*file, error) {
			compressed, err := recall(f.at.Path+"/"+name, true, x.Started) // some file systems don't cache missing names
			ok = ok && (err == nil || err == syscall.ENOENT)
			return compressed, err
		})
	}
	if ok {
		f.respond(x, found)
	}
	return ok
}

var errNotRemembered = errors.New("is not in memory")

func recall(path string, mayWait bool, now time.Time) (*file, error) {
	s, err := stateAt(path, mayWait)
	if err != nil {
		return nil, err
	}
	if kept, known := remembered.Get(s, now); known {
		return kept, nil
	}
	return nil, errNotRemembered
}
