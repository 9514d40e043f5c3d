package kv

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"syscall"
	"testing"

	bolt "go.etcd.io/bbolt"

	"grapevine/internal/testing/testutil"
)

// If the sync of a write fails, the write returns an error and readers never see it. If the disk was full and
// nothing was written, later writes are possible. After any other error, they fail until the file is opened
// again.
func TestFailedSync(t *testing.T) {
	refuse := func(cause error) func(*bolt.Tx) error {
		return func(tx *bolt.Tx) error { return errors.Join(fmt.Errorf("sync: %w", cause), tx.Rollback()) }
	}
	late := func(cause error) func(*bolt.Tx) error {
		return func(tx *bolt.Tx) error { return errors.Join(tx.Commit(), cause) }
	}
	for _, tt := range []struct {
		name   string
		commit func(*bolt.Tx) error
		want   error
		later  error
		file   string // the value in the file if it is opened again without a later write
	}{
		{"disk full", refuse(syscall.ENOSPC), ErrDiskFull, nil, "before"},
		{"quota used up", refuse(syscall.EDQUOT), ErrDiskFull, nil, "before"},
		{"disk full while growing", refuse(errors.New("file resize error: truncate: no space left on device")), ErrDiskFull, nil, "before"},
		{"disk full after everything was written", late(syscall.ENOSPC), ErrReadOnly, ErrReadOnly, "after"},
		{"input/output error", refuse(syscall.EIO), ErrReadOnly, ErrReadOnly, "before"},
		{"input/output error after everything was written", late(syscall.EIO), ErrReadOnly, ErrReadOnly, "after"},
		{"panic", func(*bolt.Tx) error { panic("page 7: damaged") }, ErrReadOnly, ErrReadOnly, "before"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			path := filepath.Join(t.TempDir(), "kv.db")
			s := openStore(t, Options{Path: path})
			put(t, s, "a", []byte("before"))
			changed, before := s.Changed(), s.View().Head()
			s.disk.commit = tt.commit
			if err := tryPut(s, "a", []byte("after")); !errors.Is(err, tt.want) {
				t.Errorf("got %v; want %v", err, tt.want)
			}
			if entry, _ := s.View().Get("a"); string(entry.Value) != "before" || s.View().Head() != before {
				t.Errorf("readers see the failed write: %q at %s", entry.Value, s.View().Rev())
			}
			select {
			case <-changed:
				t.Error("the failed write signalled a change")
			default:
			}
			s.disk.commit = (*bolt.Tx).Commit
			if err := s.SetLocal("name", nil); !errors.Is(err, tt.later) {
				t.Errorf("the next write: %v; want %v", err, tt.later)
			}
			if err := s.Close(); err != nil {
				t.Errorf("Close: %v", err)
			}
			again := openStore(t, Options{Path: path})
			if entry, _ := again.View().Get("a"); string(entry.Value) != tt.file {
				t.Errorf("the file has %q; want %q", entry.Value, tt.file)
			}
		})
	}
}

// If the file is truncated while it is open, the process continues and serves reads from memory.
func TestFileTruncatedWhileOpen(t *testing.T) {
	sound, want := filledFile(t)
	path := filepath.Join(t.TempDir(), "kv.db")
	if err := os.WriteFile(path, sound, 0o600); err != nil {
		t.Fatal(err)
	}
	s := openStore(t, Options{Path: path})
	if err := os.Truncate(path, 0); err != nil {
		t.Fatal(err)
	}
	for range 2 {
		if err := tryPut(s, "app/1", nil); !errors.Is(err, ErrReadOnly) {
			t.Errorf("got %v; want ErrReadOnly", err)
		}
	}
	if !contentOf(t, s).equal(want) {
		t.Error("the content in memory has changed")
	}
	if err := s.Close(); err != nil {
		t.Errorf("Close: %v", err)
	}
}

// On a full disk, writes fail. They succeed again when there is space.
func TestFullDisk(t *testing.T) {
	dir := testutil.SmallDisk(t, "size=1m")
	path, ballast := filepath.Join(dir, "kv.db"), filepath.Join(dir, "ballast")
	fill(t, ballast)
	if _, err := Open(Options{Path: path}); !errors.Is(err, ErrDiskFull) {
		t.Errorf("a new store on a full disk: %v; want ErrDiskFull", err)
	}
	if err := os.Remove(ballast); err != nil {
		t.Fatal(err)
	}
	s := openStore(t, Options{Path: path, HistoryRevs: 1})
	for round := range 3 {
		put(t, s, "a", fmt.Append(nil, "before ", round))
		fill(t, ballast)
		before := contentOf(t, s)
		for i := range 3 {
			if err := tryPut(s, "big", make([]byte, 200<<10)); !errors.Is(err, ErrDiskFull) {
				t.Fatalf("round %d, write %d to a full disk: %v; want ErrDiskFull", round, i, err)
			}
		}
		if !contentOf(t, s).equal(before) {
			t.Errorf("round %d: a failed write changed the store", round)
		}
		if err := os.Remove(ballast); err != nil {
			t.Fatal(err)
		}
		put(t, s, "a", fmt.Append(nil, "after ", round))
	}
	want := contentOf(t, s)
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	if !contentOf(t, openStore(t, Options{Path: path})).equal(want) {
		t.Error("the state in the file is different")
	}
}

// fill writes to a file until the disk is full.
func fill(t *testing.T, path string) {
	t.Helper()
	if err := os.WriteFile(path, make([]byte, 2<<20), 0o600); !errors.Is(err, syscall.ENOSPC) {
		t.Fatalf("the disk is not full: %v", err)
	}
}

// The history keeps deleted values, so a delete needs space. If the disk is full, the file's history is removed
// instead, and the delete succeeds.
func TestDeleteOnFullDisk(t *testing.T) {
	dir := testutil.SmallDisk(t, "size=1m")
	path, ballast := filepath.Join(dir, "kv.db"), filepath.Join(dir, "ballast")
	s := openStore(t, Options{Path: path})
	for _, key := range []Key{"a/1", "a/2", "a/3", "b"} {
		put(t, s, key, make([]byte, 90<<10))
	}
	fill(t, ballast)
	writeOp(t, s, DeleteRange("a"))
	if err := os.Remove(ballast); err != nil {
		t.Fatal(err)
	}
	put(t, s, "c", []byte("later"))
	want := contentOf(t, s)
	if len(want.History) != 6 {
		t.Errorf("the running store has %d commits in its history; want 6", len(want.History))
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	got := contentOf(t, openStore(t, Options{Path: path}))
	kept := len(got.History) // 1, or more if an earlier write already found the disk full
	if kept == 0 || kept >= 6 {
		t.Fatalf("the file has %d commits in its history; want the latest ones, not all", kept)
	}
	want.History = want.History[6-kept:]
	if !got.equal(want) {
		t.Error("the state in the file differs from that of the store")
	}
}

// A delete of more values than the history can hold does not copy them in memory.
func TestLargeDelete(t *testing.T) {
	options := Options{Path: filepath.Join(t.TempDir(), "kv.db"), HistoryBytes: 1 << 20}
	s := openStore(t, options)
	const values, size = 100, 200 << 10
	for i := range values {
		put(t, s, Key(fmt.Sprint("a/", i)), make([]byte, size))
	}
	put(t, s, "b", nil)
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	writeOp(t, s, DeleteRange("a"))
	runtime.ReadMemStats(&after)
	if took := after.TotalAlloc - before.TotalAlloc; took > values*size/4 {
		t.Errorf("deleting %d bytes allocated %d", values*size, took)
	}
	want := contentOf(t, s)
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	if !contentOf(t, openStore(t, options)).equal(want) {
		t.Error("the state in the file is different")
	}
}

// A write that fails because the disk is full takes no space on it afterwards.
func TestFailedWriteTakesNoSpace(t *testing.T) {
	dir := testutil.SmallDisk(t, "size=1m")
	s := openStore(t, Options{Path: filepath.Join(dir, "kv.db")})
	put(t, s, "a", make([]byte, 90<<10))
	before := spaceOf(t, dir)
	for range 3 {
		if err := tryPutAll(s, 10, 100<<10); !errors.Is(err, ErrDiskFull) {
			t.Fatalf("10 values of 100 KiB on a disk of 1 MiB: %v", err)
		}
	}
	if after := spaceOf(t, dir); after < before {
		t.Errorf("%d bytes are free; %d were free before", after, before)
	}
}

// tryPutAll writes a number of values of the same size in one transaction.
func tryPutAll(s *Store, values, size int) error {
	var ops []Op
	for i := range values {
		ops = append(ops, Put(Key(fmt.Sprint("b/", i)), make([]byte, size)))
	}
	commit, _, err := s.View().Resolve(Txn{Then: ops})
	if err != nil {
		return err
	}
	return s.Merge(commit)
}

// spaceOf returns the free space of a disk in bytes.
func spaceOf(t *testing.T, dir string) uint64 {
	t.Helper()
	var disk syscall.Statfs_t
	if err := syscall.Statfs(dir, &disk); err != nil {
		t.Fatal(err)
	}
	return disk.Bavail * uint64(disk.Bsize)
}
