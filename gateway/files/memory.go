package files

import (
	"io/fs"
	"os"
	"path"
	"runtime"
	"sync/atomic"
	"time"

	"grapevine/gateway/exchange"
	"grapevine/internal/base/ttlcache"
)

const (
	// maxRemembered is the size of the largest file whose content is kept in memory.
	maxRemembered = 64 << 10
	capacity      = 32 << 20
	// pathOverhead is about the memory of a knownPath, without its name and content.
	pathOverhead = 400
)

// remembered has the results of serveBelow, which applies the rules for links and hidden names. See
// docs/design/http.md#small-files.
var remembered = ttlcache.Cache[lookupKey, *lookup]{Capacity: capacity}

// contentBytes counts all contents in memory, including evicted ones that slow clients still receive.
var contentBytes atomic.Int64

type lookupKey struct {
	at   Location
	name string
}

// lookup is an immutable record of what a name led to. It is valid while its paths have the same states.
type lookup struct {
	others []knownPath          // the directories above the file, and missing copies
	files  map[string]knownPath // the file and its compressed copies, by the extension of the copy
	size   int
}

type knownPath struct {
	path  string
	read  func(path string) fileState // stateAt or entryAt
	state fileState
	file  *file // not open; nil for other paths
}

func (k *knownPath) unchanged() bool { return k.read(k.path) == k.state }

// remember records the lookup of a file, if each further change is certain to change a state.
func (f *Files) remember(root directory, found content, now time.Time) {
	if !found.file.state().settled(now) || !isLocal(found.file.File) {
		return
	}
	l := &lookup{files: map[string]knownPath{}}
	full := f.at.Path + "/" + found.name
	l.addDirectories(f.at, full, now)
	if !l.addFile(full, "", found.file, now) {
		return
	}
	if typeOf(found.name).compress && !l.addCopies(root, found.name, full, now) {
		return
	}
	remembered.Put(lookupKey{f.at, found.name}, l, l.size, now.Add(time.Minute))
}

// addDirectories adds the directories above a file, up to the route's directory, and further to just below its Root.
func (l *lookup) addDirectories(at Location, full string, now time.Time) {
	for dir := path.Dir(full); ; dir = path.Dir(dir) {
		known := knownPath{path: dir, read: stateAt, state: stateAt(dir)}
		if !known.state.settled(now) { // it may receive files all the time
			known = knownPath{path: dir, read: entryAt, state: entryAt(dir)}
		}
		l.addOther(known)
		if len(dir) <= len(at.Path) && (at.Root == "" || len(path.Dir(dir)) <= len(at.Root)) {
			return
		}
	}
}

func (l *lookup) addOther(known knownPath) {
	l.others = append(l.others, known)
	l.size += pathOverhead + len(known.path)
}

func (l *lookup) addCopies(root directory, name, full string, now time.Time) bool {
	showsNewFiles := l.others[0].state.modified != 0
	for _, compressed := range copies {
		if missing := (knownPath{path: full + compressed.extension, read: entryAt}); missing.unchanged() {
			if !showsNewFiles {
				l.addOther(missing)
			}
			continue
		}
		opened, err := openBelow(root, name+compressed.extension)
		if err != nil {
			return false
		}
		added := l.addFile(full, compressed.extension, opened, now)
		opened.Close()
		if !added {
			return false
		}
	}
	return true
}

func (l *lookup) addFile(full, extension string, opened *file, now time.Time) bool {
	kept := &file{info: opened.info, date: opened.appendDate(nil)}
	known := knownPath{full + extension, stateAt, opened.state(), kept}
	if known.state.size <= maxRemembered && contentBytes.Load() < 2*capacity {
		kept.data = newContent(known.state.size)
		kept.sum = opened.digest(now)
		if _, err := opened.ReadAt(kept.data, 0); err != nil || kept.sum == "" {
			return false
		}
	}
	l.files[extension] = known
	l.size += pathOverhead + len(known.path) + len(kept.data)
	return known.state.settled(now)
}

func newContent(size int64) []byte {
	data := make([]byte, size, max(size, 1))
	contentBytes.Add(size)
	runtime.AddCleanup(&data[:1][0], func(size int64) { contentBytes.Add(-size) }, size)
	return data
}

// abort returns the content for a request, if its lookup is remembered and still valid.
func (f *Files) abort(x *exchange.Exchange, target []byte) (found content, ok bool) {
	name, slash, ok := f.name(target)
	if !ok || f.single || (slash && (f.index == "" || lacksSlash(x, target))) {
		return found, false
	}
	found = f.contentOf(name)
	if slash {
		found = f.indexOf(name)
	}
	l, ok := remembered.Get(lookupKey{f.at, found.name}, x.Started)
	if !ok {
		return found, false
	}
	chosen := l.files[""]
	found.file = chosen.file
	ok = chosen.unchanged() && !f.at.Own.MayHave(chosen.file.info)
	for _, other := range l.others {
		ok = ok && other.unchanged()
	}
	if f.precompressed && len(l.files) > 1 {
		chosen = l.files[found.compress(x, func(extension string) (*file, error) {
			compressed, exists := l.files[extension]
			if !exists {
				return nil, fs.ErrNotExist
			}
			ok = ok && compressed.unchanged() && !f.at.Own.MayHave(compressed.file.info)
			return compressed.file, nil
		})]
	}
	if ok && (found.file.data == nil || x.Request.Fields.Has("Range")) {
		exchange.WillBlock(x.Context())
		found.file, ok = chosen.open()
	}
	return found, ok
}

// open opens the file, if the path still leads to it.
func (k *knownPath) open() (*file, bool) {
	opened, err := openFile(os.OpenFile, k.path)
	if err == nil && opened.state() != k.state {
		opened.Close()
		return nil, false
	}
	return opened, err == nil
}
