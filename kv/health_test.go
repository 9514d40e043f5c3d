package kv

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"syscall"
	"testing"

	"grapevine/internal/base/diskwatch"
)

func TestRepairWritesANewFile(t *testing.T) {
	u := newUnreliable(t, Options{})
	noError(t, u.Merge(u.next(Put("a", nil))), u.SetLocal("old", []byte("1")))
	before, err := os.Stat(u.options.Path)
	noError(t, err)

	u.failWith(syscall.EIO)
	noError(t, u.MergeAhead(u.next(Put("b", nil))))
	noError(t, u.MergeAhead(u.next(Delete("a"))))
	noError(t, u.SetLocalsAhead(map[string][]byte{"old": nil, "new": {2}}))
	wantError(t, "Merge", u.Merge(u.next(Put("refused", nil))), ErrReadOnly)
	wantError(t, "AwaitLocals", u.AwaitLocals(), ErrReadOnly)
	wantError(t, "Repair", u.Repair(), syscall.EIO)
	wantError(t, "Problem", u.Disk().Problem(), syscall.EIO)
	wantText(t, "the revision in memory", u.View().Rev(), "1.3")
	wantText(t, "the revision after a crash", u.crashed().View().Rev(), "1.1")

	u.failWith(0)
	wantError(t, "Flush before Repair", u.Flush(), ErrReadOnly)
	noError(t, u.Repair(), u.Disk().Problem())
	u.wantSaved(3)
	if after, err := os.Stat(u.options.Path); err != nil || os.SameFile(before, after) {
		t.Errorf("the file whose sync has failed is still in use: %v", err)
	}
	noError(t, u.Merge(u.next(Put("c", nil))), u.SetLocal("new", nil))
	u.wantSaved(4)
}

func TestCloseWritesWhatAFailedDiskHasLeftInMemory(t *testing.T) {
	u := newUnreliable(t, Options{})
	u.failWith(syscall.EIO)
	noError(t, u.MergeAhead(u.next(Put("a", nil))), u.SetLocalsAhead(map[string][]byte{"window": {1}}))
	u.failWith(0)
	noError(t, u.Close())
	u.wantSaved(1)
}

func newHooked(t *testing.T, hook diskwatch.Hook) *unreliable {
	o := Options{Path: filepath.Join(t.TempDir(), "kv.db")}
	u := &unreliable{Store: openStore(t, o), t: t, options: o}
	u.Disk().SetHook(hook)
	return u
}

func TestRepairUndoesARefusedWrite(t *testing.T) {
	u := newHooked(t, func(_ string, commit func() error) error { return errors.Join(commit(), syscall.EIO) })
	wantError(t, "Merge", u.Merge(u.next(Put("refused", nil))), ErrReadOnly)
	u.Disk().SetHook(nil)
	noError(t, u.Repair())
	u.wantSaved(0)
}

func TestAnotherEpochOnAFailingDisk(t *testing.T) {
	for _, errno := range []syscall.Errno{syscall.EIO, syscall.ENOSPC} {
		u := newUnreliable(t, Options{})
		noError(t, u.Merge(u.next(Put("a", nil))))
		u.failWith(errno)
		noError(t, u.MergeAhead(u.next(Put("b", nil))))
		noError(t, u.RestoreOver(u.View().Head(), grownStore(t, start, 3).Snapshot()))
		u.failWith(0)
		noError(t, u.Repair(), u.SaveAhead())
		u.wantSaved(0)
		if kept, _ := filepath.Glob(filepath.Join(filepath.Dir(u.options.Path), "lkg-*.snap")); len(kept) != 1 {
			t.Errorf("%v: the kept states are %q, want the replaced one", errno, kept)
		}
	}
}

// The test runs in real time, because a wait for a mutex stops fake time.
func TestHangingDiskDelaysNoChangeFromOtherNodes(t *testing.T) {
	t.Parallel()
	var cases sync.WaitGroup
	for name, test := range map[string]struct {
		hangs           func(*unreliable) error
		merges, history int
	}{
		"in a local value": {func(u *unreliable) error { return u.SetLocal("first", nil) }, 3, 3},
		"in the background": {func(u *unreliable) error {
			return errors.Join(u.MergeSoon(Soon{}, u.next(Put("first", nil))), u.Flush())
		}, 3, 4},
		"for many changes": {func(u *unreliable) error { return u.MergeAhead(u.next(Put("first", nil))) }, maxUnsaved + 5, 0},
	} {
		cases.Go(func() {
			t.Run(name, func(t *testing.T) {
				hanging, resume := make(chan struct{}), make(chan struct{})
				begin, end := sync.OnceFunc(func() { close(hanging) }), sync.OnceFunc(func() { close(resume) })
				defer end()
				u := newHooked(t, func(_ string, commit func() error) error {
					begin()
					<-resume
					return commit()
				})
				first := make(chan error, 1)
				go func() { first <- test.hangs(u) }()
				<-hanging
				noError(t, u.MergeAhead()) // waits until the first change is visible
				for i := range test.merges {
					noError(t, u.MergeAhead(u.next(Put(Key(fmt.Sprint("key", i)), nil))))
				}
				noError(t, u.SetLocalsAhead(map[string][]byte{"window": {1}}))
				wantError(t, "AwaitLocals", u.AwaitLocals(), diskwatch.ErrHangs)
				end()
				noError(t, <-first, u.Repair())
				u.wantSaved(test.history)
			})
		})
	}
	cases.Wait()
}
