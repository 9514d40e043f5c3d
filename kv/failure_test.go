package kv

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	bolt "go.etcd.io/bbolt"
)

func noError(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

func wantError(t *testing.T, what string, got, want error) {
	t.Helper()
	if !errors.Is(got, want) {
		t.Errorf("%s: got %v; want %v", what, got, want)
	}
}

// wantText checks that got is printed with want in it.
func wantText(t *testing.T, what string, got any, want string) {
	t.Helper()
	if !strings.Contains(fmt.Sprint(got), want) {
		t.Errorf("%s: got %v; want %q", what, got, want)
	}
}

// unreliable is a store whose transactions can be made to fail.
type unreliable struct {
	*Store
	t        *testing.T
	options  Options
	errno    atomic.Uintptr // 0: transactions succeed
	attempts atomic.Int32
}

func newUnreliable(t *testing.T, o Options) *unreliable {
	o.Path = filepath.Join(t.TempDir(), "kv.db")
	u := &unreliable{Store: openStore(t, o), t: t, options: o}
	u.disk.db.NoSync = true
	u.disk.commit = func(tx *bolt.Tx) error {
		u.attempts.Add(1)
		if errno := u.errno.Load(); errno != 0 {
			return errors.Join(syscall.Errno(errno), tx.Rollback())
		}
		return tx.Commit()
	}
	return u
}

// failWith makes all transactions fail, or succeed if errno is 0.
func (u *unreliable) failWith(errno syscall.Errno) { u.errno.Store(uintptr(errno)) }

func (u *unreliable) next(ops ...Op) Commit {
	u.t.Helper()
	commit, _, err := u.View().Resolve(Txn{ID: u.View().Rev().String(), Then: ops})
	noError(u.t, err)
	return commit
}

// crashed returns the store that a crash would leave now.
func (u *unreliable) crashed() *Store {
	o := u.options
	o.Path = copyOf(u.t, o.Path)
	return openStore(u.t, o)
}

// wantSaved checks that the file has what readers see, with that many commits in its history.
func (u *unreliable) wantSaved(commits int) {
	u.t.Helper()
	want := contentOf(u.t, u.Store)
	want.History = append([]Commit(nil), want.History[len(want.History)-commits:]...)
	if got := contentOf(u.t, u.crashed()); !got.equal(want) {
		u.t.Errorf("the file has %+v; want %+v", got, want)
	}
}

func TestCommitsAheadOfTheFileWaitUntilTheyMayFit(t *testing.T) {
	u := newUnreliable(t, Options{})
	noError(t, u.MergeAhead(u.next(Put("a", []byte("1")))), u.SaveAhead())
	u.wantSaved(1)
	u.failWith(syscall.ENOSPC)
	noError(t, u.MergeAhead(u.next(Put("b", nil))))
	wantError(t, "SaveAhead", u.SaveAhead(), ErrDiskFull)
	wantError(t, "Merge", u.Merge(u.next(Put("c", nil))), ErrDiskFull)
	u.failWith(0)
	noError(t, u.MergeAhead(u.next(Put("c", nil))), u.SetLocal("name", nil))
	if file := u.crashed(); file.View().Len() != 1 || u.View().Len() != 3 || len(contentOf(t, file).Local) != 1 {
		t.Errorf("the file has %+v; want the first key and the local value", contentOf(t, file))
	}
	noError(t, u.MergeAhead(u.next(DeleteRange("b"), Delete("c"), Put("a", []byte("2"))))) // the size is that in the file
	u.wantSaved(0)
}

func TestOnlyRestoreOverSucceedsOnAFullDisk(t *testing.T) {
	u := newUnreliable(t, Options{})
	head := u.View().Head()
	same := grownStore(t, head, 3).Snapshot()
	u.failWith(syscall.ENOSPC)
	wantError(t, "Restore", u.Restore(same), ErrDiskFull)
	wantError(t, "NewEpoch", u.NewEpoch([16]byte{1}, nil), ErrDiskFull)
	u.attempts.Store(0)
	noError(t, u.RestoreOver(head, same))
	if u.View().Head() != same.Head() || u.attempts.Load() != 1 {
		t.Errorf("the store is at %s after %d attempts to write", u.View().Rev(), u.attempts.Load())
	}
	u.failWith(0)
	noError(t, u.SaveAhead())
	u.wantSaved(0)
}

func TestHistoryMakesRoomOnAFullDisk(t *testing.T) {
	u := newUnreliable(t, Options{Archived: isOwn})
	put(t, u.Store, "own/a", nil)
	put(t, u.Store, "own/b", nil)
	commit := u.disk.commit
	u.disk.commit = func(tx *bolt.Tx) error {
		u.disk.commit = commit
		return errors.Join(syscall.ENOSPC, tx.Rollback())
	}
	noError(t, u.Merge(u.next(Delete("own/a"))))
	u.wantSaved(0)
	if oldest := u.crashed().Archive().Oldest(); oldest != u.View().Rev() {
		t.Errorf("the file's archive begins at %s", oldest)
	}
	put(t, u.Store, "own/c", nil)
	u.wantSaved(1)
}

func TestDropFileHistoryReportsWhetherThereWasAny(t *testing.T) {
	u, memory := newUnreliable(t, Options{}), grownStore(t, start, 1)
	drops := func(s *Store, want bool, wantErr error) {
		t.Helper()
		if dropped, err := s.DropFileHistory(); dropped != want || !errors.Is(err, wantErr) {
			t.Errorf("got %t, %v; want %t, %v", dropped, err, want, wantErr)
		}
	}
	drops(memory, false, nil)
	put(t, u.Store, "a", nil)
	drops(u.Store, true, nil)
	drops(u.Store, false, nil)
	u.wantSaved(0)
	put(t, u.Store, "b", nil)
	u.failWith(syscall.EIO)
	drops(u.Store, true, ErrReadOnly)
	drops(u.Store, false, ErrReadOnly)
	noError(t, u.Close())
	drops(u.Store, false, nil)
}

func TestMergeSoonGathersChanges(t *testing.T) {
	for gather, wait := range map[time.Duration]time.Duration{time.Millisecond: time.Millisecond, time.Hour: SaveWithin} {
		synctest.Test(t, func(t *testing.T) {
			u := newUnreliable(t, Options{})
			after := func(d time.Duration, want int32) {
				t.Helper()
				time.Sleep(d)
				synctest.Wait()
				if got := u.attempts.Load(); got != want {
					t.Errorf("gathering for %v: %d transactions; want %d", gather, got, want)
				}
			}
			soon := Soon{Gather: gather, Failed: func(err error) { t.Errorf("Failed is called with %v", err) }}
			for round := range int32(2) {
				noError(t, putSoon(u.Store, soon, "a", fmt.Sprint(round)))
				after(wait-1, round)
				noError(t, putSoon(u.Store, soon, "b", fmt.Sprint(round)), u.SaveAhead())
				after(1, round+1)
			}
			noError(t, putSoon(u.Store, soon, "c", ""))
			after(wait-1, 2)
			u.wantSavedAfterClose()
		})
	}
}

// wantSavedAfterClose checks that Close writes everything without waiting.
func (u *unreliable) wantSavedAfterClose() {
	u.t.Helper()
	began := time.Now()
	noError(u.t, u.Close())
	if time.Since(began) > 0 {
		u.t.Error("Close waited for further changes")
	}
	u.wantSaved(len(contentOf(u.t, u.Store).History))
}

func TestCloseDoesNotRepeatAnErrorOfTheBackground(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		u := newUnreliable(t, Options{})
		u.failWith(syscall.ENOSPC)
		noError(t, putSoon(u.Store, Soon{}, "a", ""))
		synctest.Wait()
		wantError(t, "SetLocal", u.SetLocal("name", nil), ErrDiskFull)
		noError(t, u.Close())
	})
}

func TestStoresInMemoryAndClosedStores(t *testing.T) {
	memory, closed := openStore(t, Options{}), newUnreliable(t, Options{})
	commit, _, err := memory.View().Resolve(Txn{Then: []Op{Put("a", nil)}})
	noError(t, err, memory.MergeSoon(Soon{}, commit), memory.MergeSoon(Soon{}, commit), memory.MergeAhead(commit))
	noError(t, memory.Flush(), memory.Keep(), memory.GiveBack(), memory.CheckPlace(), memory.SaveAhead())
	if memory.View().Rev() != commit.Rev {
		t.Errorf("the store is at %s; want %s", memory.View().Rev(), commit.Rev)
	}
	wantError(t, "MergeSoon of another history", closed.MergeSoon(Soon{}, commit), ErrDiverged)
	noError(t, closed.Close(), closed.GiveBack(), closed.CheckPlace())
	for i, err := range []error{closed.Flush(), closed.Keep(), closed.MergeSoon(Soon{}), closed.SetLocal("a", nil), closed.NewEpoch([16]byte{1}, nil)} {
		wantError(t, fmt.Sprint(i), err, ErrClosed)
	}
}

func TestCheckPlaceFindsALostFile(t *testing.T) {
	for name, test := range map[string]struct {
		change func(path string) error
		lost   bool
	}{
		"unchanged": {func(string) error { return nil }, false},
		"deleted":   {os.Remove, true},
		"replaced":  {func(path string) error { return errors.Join(os.Remove(path), os.WriteFile(path, nil, 0o600)) }, true},
		"its folder became a file": {func(path string) error {
			return errors.Join(os.RemoveAll(filepath.Dir(path)), os.WriteFile(filepath.Dir(path), nil, 0o600))
		}, true},
		"unknown, because of a loop": {func(path string) error { return errors.Join(os.Remove(path), os.Symlink(path, path)) }, false},
	} {
		u := newUnreliable(t, Options{})
		noError(t, test.change(u.options.Path))
		if err := u.CheckPlace(); errors.As(err, new(*LostError)) != test.lost {
			t.Errorf("%s: got %v", name, err)
		}
		u.pending.saving.Lock() // as while the file is written
		err := errors.Join(u.CheckPlace(), u.GiveBack())
		u.pending.saving.Unlock()
		noError(t, err)
	}
}

func TestUnreadableRecordOfAnOwner(t *testing.T) {
	for version, want := range map[byte]string{0: "is corrupt", 1: "is corrupt", 2: "written by a newer version (format 2)"} {
		u := newUnreliable(t, Options{})
		noError(t, u.SetLocal("own/n1", []byte{version}), u.Close())
		for range 2 { // the first attempt must release the lock
			_, err := Open(u.options)
			wantText(t, "the problem", err, want)
			wantText(t, "the place", err, `the record of local name "own/n1"`)
		}
	}
}

func TestCreatingAStoreNeverReplacesOne(t *testing.T) {
	u := newUnreliable(t, Options{})
	noError(t, createFile(u.options.Path), u.CheckPlace())
}

func TestKeepRemovesOnlyItsOwnFiles(t *testing.T) {
	u := newUnreliable(t, Options{})
	folder := filepath.Dir(u.options.Path)
	others := []string{"lkg-notes.txt", "backup.snap"}
	for _, name := range append(others, "lkg-1-1.snap") {
		path := filepath.Join(folder, name)
		noError(t, os.WriteFile(path, nil, 0o600), os.Chtimes(path, time.Time{}, time.Unix(1, 0)))
	}
	put(t, u.Store, "a", nil)
	noError(t, u.Keep())
	wantText(t, "beside a damaged copy", keptFiles(t, folder), "[lkg-1-1-2.snap lkg-1-1.snap lkg-notes.txt]")
	for range keptStates - 1 {
		put(t, u.Store, "a", nil)
		noError(t, u.Keep())
	}
	wantText(t, "the copies", keptFiles(t, folder), "[lkg-1-1-2.snap lkg-1-2.snap lkg-1-3.snap lkg-1-4.snap lkg-notes.txt]")
	_, err := os.Stat(filepath.Join(folder, others[1]))
	noError(t, err)
}

func TestStoreContinuesInItsNewFile(t *testing.T) {
	u := newUnreliable(t, Options{})
	source := grownStore(t, u.View().Head(), 1)
	for i := range rewriteStep/MaxValueBytes + 1 {
		put(t, source, Key(fmt.Sprint("large/", i)), make([]byte, MaxValueBytes))
	}
	u.disk.rewriteFrom = source.View().Size()
	noError(t, os.WriteFile(u.options.Path+rewrittenSuffix, []byte("left over"), 0o600))
	u.failWith(syscall.EIO)
	wantError(t, "Restore", u.Restore(source.Snapshot()), syscall.EIO)
	if _, err := os.Stat(u.options.Path + rewrittenSuffix); err == nil {
		t.Error("the unfinished file still exists")
	}
	old := u.disk.file
	u.failWith(0)
	u.attempts.Store(0)
	noError(t, u.Restore(source.Snapshot()), u.CheckPlace(), u.GiveBack())
	if u.attempts.Load() != 2 || u.disk.db.NoSync {
		t.Errorf("%d transactions, want 2; later ones are not synced: %t", u.attempts.Load(), u.disk.db.NoSync)
	}
	wantError(t, "the old file", old.Close(), os.ErrClosed)
	put(t, u.Store, "after", nil)
	if got := u.crashed().View(); got.Head() != u.View().Head() || got.Size() != u.View().Size() {
		t.Errorf("the file is at %s; want %s", got.Rev(), u.View().Rev())
	}
	now, empty := u.now.Load(), new(state)
	for from, want := range map[int64]bool{now.view.Size(): true, now.view.Size() + 1: false} {
		if d := (&disk{rewriteFrom: from}); d.differsMuch(now, empty) != want || d.differsMuch(empty, now) != want {
			t.Errorf("a difference of %d bytes with a limit of %d: want %t", now.view.Size(), from, want)
		}
	}
}

func TestFileIsRewrittenOnlyIfHalfOfItIsFree(t *testing.T) {
	for size, want := range map[int]bool{0: true, MaxValueBytes: false} {
		u := newUnreliable(t, Options{HistoryRevs: 1})
		for i := range 6 {
			noError(t, u.SetLocal(fmt.Sprint(i), make([]byte, size/2)))
		}
		noError(t, u.disk.rewrite(u.now.Load(), u.local.Load()))
		put(t, u.Store, "a", make([]byte, 100<<10))
		put(t, u.Store, "a", nil)
		put(t, u.Store, "a", nil)
		old := u.disk.file
		u.disk.compact(u.now.Load(), u.local.Load(), 1)
		if (u.disk.file != old) != want {
			t.Errorf("with %d bytes in use: rewritten is %t", 3*size, !want)
		}
		u.wantSaved(1)
	}
}

func TestRequestWithinTheHistoryIsRejected(t *testing.T) {
	u := newUnreliable(t, Options{})
	put(t, u.Store, "a", nil)
	noError(t, u.disk.update(func(tx *bolt.Tx, sb *superblock) error {
		return saveRequest(tx.Bucket(bucketRequests), sb, &request{id: "id", result: Result{Rev: u.View().Rev()}})
	}), u.Close())
	_, err := Open(u.options)
	wantText(t, "Open", err, "is not from before the history")
}
