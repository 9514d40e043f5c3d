package kv

import (
	"os"

	bolt "go.etcd.io/bbolt"

	"grapevine/internal/base/diskwatch"
)

const (
	// giveBackFrom is how many bytes of unused disk space a file must have before any is freed.
	giveBackFrom = 16 << 20
	// maxGiveBack is the maximum number of bytes that one call frees. The file system may have
	// to inform the disk about each block, and every sync waits in the meantime.
	maxGiveBack = 64 << 20
	// minHolePages is the minimum number of consecutive free pages that are turned into a hole.
	minHolePages = 8
)

// GiveBack frees the disk space of a bbolt file's free pages, which bbolt would keep for later use. It does
// nothing if that is less than 16 MiB. The file keeps its size and gets holes in place of the pages. No
// transaction may be open. If the operating system or the file system does not support holes, GiveBack does
// nothing. One call frees only a part, so that no write waits long for it; more reports whether there is more to
// free.
//
// This is as safe as the next write transaction, which may overwrite the free pages anyway: the newest
// transaction is synced, and does not refer to them.
func GiveBack(db *bolt.DB, file *os.File) (more bool, err error) {
	return giveBack(db, file, giveBackFrom, maxGiveBack)
}

// giveBack implements GiveBack. It does nothing if fewer than from bytes can be freed, and frees at most atOnce bytes.
func giveBack(db *bolt.DB, file *os.File, from, atOnce int64) (more bool, err error) {
	info, err := file.Stat()
	if err != nil {
		return false, err
	}
	stats := db.Stats()
	free := int64(stats.FreePageN+stats.PendingPageN) * int64(db.Info().PageSize)
	if free < from {
		return false, nil
	}
	meta, err := newestMeta(file, info.Size())
	if err != nil {
		return false, err
	}
	if needed := int64(meta.pages)*meta.pageSize - free; onDisk(info)-needed < from {
		return false, nil
	}
	used, err := usedPages(file, meta)
	if err != nil {
		return false, err
	}
	for id := 0; id < len(used); {
		end := id
		for end < len(used) && !used[end] {
			end++
		}
		if end-id >= minHolePages {
			freed, err := punchHoles(file, int64(id)*meta.pageSize, int64(end)*meta.pageSize, atOnce)
			if atOnce -= freed; err != nil || atOnce <= 0 {
				return err == nil, err
			}
		}
		id = end + 1
	}
	// A transaction that failed because the disk was full may have written pages after the last one in use.
	given, err := punchHoles(file, int64(meta.pages)*meta.pageSize, info.Size(), atOnce)
	return err == nil && given == atOnce, err
}

// punchHoles frees the disk space of a file between two offsets, up to the limit most. It skips
// existing holes. freed is the number of bytes freed.
func punchHoles(file *os.File, from, to, most int64) (freed int64, err error) {
	for freed < most {
		if from = nextData(file, from); from >= to {
			break
		}
		size := min(to-from, most-freed)
		if err := punchHole(file, from, size); err != nil {
			return freed, err
		}
		from, freed = from+size, freed+size
	}
	return freed, nil
}

// usedPages returns, for each page, whether the newest transaction refers to it.
func usedPages(file *os.File, meta metaPage) ([]bool, error) {
	c := &pageChecker{file: file, meta: meta, seen: make([]bool, meta.pages), onlyMarks: true}
	c.seen[0], c.seen[1] = true, true
	if meta.freelist != noFreelist {
		if _, err := c.page(meta.freelist); err != nil {
			return nil, err
		}
	}
	return c.seen, c.tree(meta.root, nil, nil)
}

// GiveBack returns the disk space of the free pages in the store's file to the file system. Each call frees only a part, and nothing
// while the file is being written, so call it regularly.
func (s *Store) GiveBack() error {
	if s.disk == nil || !s.pending.saving.TryLock() {
		return nil
	}
	defer s.pending.saving.Unlock()
	if s.isClosed() || s.disk.failed != nil {
		return nil
	}
	defer s.health.EnterFor(diskwatch.WholeFile)()
	return catchFaults(func() error {
		_, err := GiveBack(s.disk.db, s.disk.file)
		return err
	})
}
