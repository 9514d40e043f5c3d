package consensus

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime/debug"
	"sync"
	"sync/atomic"
	"syscall"

	"github.com/hashicorp/raft"
	bolt "go.etcd.io/bbolt"

	"grapevine/internal/base/diskwatch"
	"grapevine/kv"
)

const logFile = "raft.db"

// maxDeleteBatch limits the entries that one transaction deletes, so that writes don't wait long for it.
const maxDeleteBatch = 512

var (
	bucketLog    = []byte("log")    // index, 8 bytes -> record of the entry
	bucketStable = []byte("stable") // raft's name -> its value
)

// errNotFound is what raft expects from a stable store for a missing name. It compares the text.
var errNotFound = errors.New("not found")

// logStore holds raft's log and votes in one bbolt file. Entries are contiguous: they are only deleted from
// either end, so that a crash between two steps leaves no gap.
//
// The freelist is not written (NoFreelistSync), because it would be rewritten with every commit, and is long
// after a compaction. Instead, bbolt finds the free pages when it opens the file. It does so in a goroutine that
// would panic on a damaged page, so the pages are checked first.
type logStore struct {
	db     *bolt.DB
	file   *os.File // the handle that bbolt uses
	mapped kv.Mapped
	disk   *diskwatch.Disk
	// damaged is the last entry that had a wrong checksum when the file was opened, or 0.
	damaged uint64
	// failed is the error after which the file must not be written any more, or nil.
	failed atomic.Pointer[error]

	// using is read-locked during each transaction, and locked by giveBack: no transaction may
	// be open while free pages are returned to the disk.
	using sync.RWMutex

	mu          sync.RWMutex // guards first and last
	first, last uint64       // 0 when there are no entries

	// newest is the last entry, or nil. It changes under mu. An idle leader reads that entry for each follower about ten times
	// per second, only for its term, and it can have megabytes.
	newest atomic.Pointer[raft.Log]
}

// openLogStore opens the log in a folder, or creates it. The error is a *kv.CorruptError if the file is damaged,
// a *kv.NewerError if a later version of the program wrote it, or kv.ErrLocked if another process uses it.
func openLogStore(dir string) (*logStore, error) {
	path := filepath.Join(dir, logFile)
	if _, err := os.Stat(path); errors.Is(err, fs.ErrNotExist) {
		if err := createLog(path); err != nil {
			return nil, fmt.Errorf("raft log %s: %w", path, err)
		}
	}
	s := &logStore{disk: new(diskwatch.Disk)}
	err := catchFaults(func() (err error) {
		if s.db, err = s.openBolt(path); err != nil {
			return err
		}
		return errors.Join(s.readBounds(), s.checkEntries())
	})
	var damage *kv.CorruptError
	var newer *kv.NewerError
	switch {
	case errors.As(err, &newer):
		newer.Path = path
		err = newer
	case errors.As(err, &damage):
		damage.Path = path
		err = damage
	}
	if err == nil {
		return s, nil
	}
	if s.db != nil {
		err = errors.Join(err, s.db.Close())
	}
	return nil, fmt.Errorf("raft log: %w", err)
}

// openBolt locks the file, checks its pages, and maps it.
func (s *logStore) openBolt(path string) (*bolt.DB, error) {
	return bolt.Open(path, 0o600, &bolt.Options{
		FreelistType: bolt.FreelistMapType, NoFreelistSync: true,
		OpenFile: func(path string, _ int, _ os.FileMode) (*os.File, error) {
			file, err := os.OpenFile(path, os.O_RDWR, 0)
			if err != nil {
				return nil, err
			}
			err = syscall.Flock(int(file.Fd()), syscall.LOCK_EX|syscall.LOCK_NB)
			if errors.Is(err, syscall.EWOULDBLOCK) {
				err = fmt.Errorf("%s is %w", path, kv.ErrLocked)
			}
			if err == nil {
				err = kv.CheckFile(file)
			}
			if err != nil {
				return nil, errors.Join(err, file.Close())
			}
			s.file = file
			return file, nil
		},
	})
}

// createLog creates an empty log atomically.
func createLog(path string) error {
	draft := path + ".new"
	if err := os.Remove(draft); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	db, err := bolt.Open(draft, 0o600, &bolt.Options{FreelistType: bolt.FreelistMapType, NoFreelistSync: true})
	if err != nil {
		return err
	}
	err = db.Update(func(tx *bolt.Tx) error {
		_, err := tx.CreateBucket(bucketLog)
		_, err2 := tx.CreateBucket(bucketStable)
		return errors.Join(err, err2)
	})
	if err := errors.Join(err, db.Close()); err != nil {
		return err
	}
	if err := os.Rename(draft, path); err != nil {
		return err
	}
	return diskwatch.SyncFolder(filepath.Dir(path))
}

// readBounds reads the first and last index, and checks that no entry is missing in between.
func (s *logStore) readBounds() error {
	return s.db.View(func(tx *bolt.Tx) error {
		defer s.mapped.Forget(tx)
		logs := tx.Bucket(bucketLog)
		if logs == nil || tx.Bucket(bucketStable) == nil {
			return &kv.CorruptError{Path: s.db.Path(), What: "a bucket", Problem: "is missing"}
		}
		c := logs.Cursor()
		firstKey, _ := c.First()
		if firstKey == nil {
			return nil
		}
		lastKey, _ := c.Last()
		first, last := binary.BigEndian.Uint64(firstKey), binary.BigEndian.Uint64(lastKey)
		if n := uint64(logs.Stats().KeyN); n != last-first+1 {
			return &kv.CorruptError{
				Path: s.db.Path(), What: "the log",
				Problem: fmt.Sprintf("has %d entries in the range from %d to %d", n, first, last),
			}
		}
		s.first, s.last = first, last
		return nil
	})
}

func (s *logStore) close() error { return catchFaults(s.db.Close) }

// FirstIndex and LastIndex return 0 if the log is empty.
func (s *logStore) FirstIndex() (uint64, error) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.first, nil
}

func (s *logStore) LastIndex() (uint64, error) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.last, nil
}

// GetLog reads an entry. It returns raft.ErrLogNotFound if the entry does not exist.
func (s *logStore) GetLog(index uint64, entry *raft.Log) error {
	if newest := s.newest.Load(); newest != nil && newest.Index == index {
		*entry = *newest
		return nil
	}
	s.using.RLock()
	defer s.using.RUnlock()
	return s.view(func(tx *bolt.Tx) error {
		record := tx.Bucket(bucketLog).Get(indexKey(index))
		if record == nil {
			return raft.ErrLogNotFound
		}
		s.mapped.Used(tx, len(record))
		return decodeRecord(index, record, entry)
	})
}

func (s *logStore) StoreLog(entry *raft.Log) error { return s.StoreLogs([]*raft.Log{entry}) }

// StoreLogs appends entries and syncs them. They must directly follow the last entry and each other.
func (s *logStore) StoreLogs(entries []*raft.Log) error {
	if len(entries) == 0 {
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := checkFollows(s.last, entries); err != nil {
		return err
	}
	err := s.update(func(tx *bolt.Tx) error {
		logs := tx.Bucket(bucketLog)
		logs.FillPercent = 0.95 // keys only grow, so pages are never split for a key in between
		for _, entry := range entries {
			if err := logs.Put(indexKey(entry.Index), encodeRecord(entry)); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return fmt.Errorf("raft log: entries from %d: %w", entries[0].Index, err)
	}
	s.first = cmp.Or(s.first, entries[0].Index)
	newest := *entries[len(entries)-1] // the original is part of a larger object of raft
	s.last = newest.Index
	s.newest.Store(&newest)
	return nil
}

// checkFollows rejects a gap, which could never be filled later.
func checkFollows(last uint64, entries []*raft.Log) error {
	for _, entry := range entries {
		if last != 0 && entry.Index != last+1 {
			return fmt.Errorf("raft log: entry %d does not follow %d", entry.Index, last)
		}
		last = entry.Index
	}
	return nil
}

// DeleteRange deletes the entries from low to high, inclusive. The range must include the first or the last
// entry. The whole log is deleted by dropping the bucket, and a part of it in steps that never leave a gap.
func (s *logStore) DeleteRange(low, high uint64) error {
	for done := false; !done; {
		var err error
		if done, err = s.deleteSome(low, high); err != nil {
			return err
		}
	}
	return nil
}

// deleteSome executes one step of DeleteRange. Entries can be appended between two steps.
func (s *logStore) deleteSome(low, high uint64) (done bool, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	low, high = max(low, s.first), min(high, s.last)
	if high == s.last {
		s.newest.Store(nil)
	}
	switch {
	case s.first == 0 || low > high:
		return true, nil
	case low > s.first && high < s.last:
		return true, fmt.Errorf("raft log: deleting %d to %d would leave a gap in %d to %d", low, high, s.first, s.last)
	case low == s.first && high == s.last:
		return true, s.deleteAll()
	}
	step := min(high-low, maxDeleteBatch-1)
	if low == s.first {
		if err := s.deleteStep(low, low+step); err != nil {
			return true, err
		}
		s.first = low + step + 1
		return low+step == high, nil
	}
	if err := s.deleteStep(high-step, high); err != nil {
		return true, err
	}
	s.last = high - step - 1
	return high-step == low, nil
}

func (s *logStore) deleteAll() error {
	err := s.update(func(tx *bolt.Tx) error {
		if err := tx.DeleteBucket(bucketLog); err != nil {
			return err
		}
		_, err := tx.CreateBucket(bucketLog)
		return err
	})
	if err != nil {
		return fmt.Errorf("raft log: deleting all of it: %w", err)
	}
	s.first, s.last = 0, 0
	return nil
}

func (s *logStore) deleteStep(low, high uint64) error {
	err := s.update(func(tx *bolt.Tx) error {
		logs := tx.Bucket(bucketLog)
		for index := low; index <= high; index++ {
			if err := logs.Delete(indexKey(index)); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return fmt.Errorf("raft log: deleting %d to %d: %w", low, high, err)
	}
	return nil
}

// Get returns the value of a name, or errNotFound.
func (s *logStore) Get(name []byte) (value []byte, err error) {
	s.using.RLock()
	defer s.using.RUnlock()
	err = s.view(func(tx *bolt.Tx) error {
		stored := tx.Bucket(bucketStable).Get(name)
		if stored == nil {
			return errNotFound
		}
		value = append([]byte{}, stored...)
		return nil
	})
	return value, err
}

func (s *logStore) Set(name, value []byte) error {
	err := s.update(func(tx *bolt.Tx) error {
		stable := tx.Bucket(bucketStable)
		if old := stable.Get(name); old != nil && bytes.Equal(old, value) {
			return nil
		}
		return stable.Put(name, value)
	})
	if err != nil {
		return fmt.Errorf("raft log: setting %s: %w", name, err)
	}
	return nil
}

func (s *logStore) GetUint64(name []byte) (uint64, error) {
	value, err := s.Get(name)
	if err != nil {
		return 0, err
	}
	return parseIndex(name, value)
}

func parseIndex(name, value []byte) (uint64, error) {
	if len(value) != 8 {
		return 0, fmt.Errorf("raft log: %s has %d bytes, a number has 8", name, len(value))
	}
	return binary.BigEndian.Uint64(value), nil
}

func (s *logStore) SetUint64(name []byte, value uint64) error { return s.Set(name, indexKey(value)) }

// update runs a write transaction and then checks that the file is still at its path. An entry in a deleted file
// must not be acknowledged, because the next start would not find it.
func (s *logStore) update(change func(*bolt.Tx) error) error {
	s.using.RLock()
	defer s.using.RUnlock()
	if err := catchFaults(func() error { return s.transact(change) }); err != nil {
		return err
	}
	return s.checkPlace()
}

func (s *logStore) transact(change func(*bolt.Tx) error) error {
	tx, err := s.db.Begin(true)
	if err != nil {
		return err
	}
	defer func() { _ = tx.Rollback() }() // does nothing after a commit
	if failed := s.failed.Load(); failed != nil {
		return *failed
	}
	s.mapped.Begun(tx)
	if err := change(tx); err != nil {
		return err
	}
	err = s.disk.Commit(s.db.Path(), tx)
	if err != nil && !diskwatch.IsFull(err) {
		s.failed.Store(&err)
		s.disk.Report(diskwatch.Log, fmt.Errorf("%s: %w", s.db.Path(), err))
	}
	return err
}

func (s *logStore) checkPlace() error { return kv.CheckPlace(s.db.Path(), s.file) }

func indexKey(index uint64) []byte { return binary.BigEndian.AppendUint64(nil, index) }

// catchFaults returns a panic of bbolt, or an unreadable page of the mapped file, as an error, as kv does.
func catchFaults(fn func() error) (err error) {
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if reason := recover(); reason != nil {
			err = fmt.Errorf("bbolt: %v", reason)
		}
	}()
	return fn()
}

func (s *logStore) view(read func(*bolt.Tx) error) error {
	return catchFaults(func() error { return s.db.View(read) })
}
