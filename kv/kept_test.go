package kv

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"grapevine/internal/testing/testutil"
)

// keptFiles lists the files in a folder that hold replaced states.
func keptFiles(t *testing.T, folder string) []string {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(folder, "lkg*"))
	if err != nil {
		t.Fatal(err)
	}
	for i := range files {
		files[i] = filepath.Base(files[i])
	}
	return files
}

// Restore keeps a copy of the replaced state if it belongs to another epoch.
func TestRestoreKeepsReplacedState(t *testing.T) {
	folder := t.TempDir()
	s := openStore(t, Options{Path: filepath.Join(folder, "kv.db")})
	restore := func(source *Store) *Snapshot {
		t.Helper()
		before := s.Snapshot()
		if err := s.Restore(source.Snapshot()); err != nil {
			t.Fatal(err)
		}
		return before
	}
	ours, later, other := grownStore(t, start, 3), grownStore(t, start, 4), grownStore(t, genesis(1, [16]byte{8}), 4)
	restore(ours)
	restore(later)
	if files := keptFiles(t, folder); len(files) != 0 {
		t.Errorf("copies of an empty state or of the same epoch exist: %q", files)
	}
	before := restore(other)
	stream, err := os.ReadFile(filepath.Join(folder, "lkg-1-4.snap"))
	if err != nil || !bytes.Equal(stream, writeSnapshot(t, before)) || !bytes.Equal(writeSnapshot(t, readSnapshotBytes(t, stream)), stream) {
		t.Errorf("no file is a copy of the replaced state: %q, %v", keptFiles(t, folder), err)
	}
	restore(later) // the replaced state has the same revision as the first copy, but another epoch id
	restore(other) // the replaced state already has a copy
	if files, want := keptFiles(t, folder), []string{"lkg-1-4-2.snap", "lkg-1-4.snap"}; !slices.Equal(files, want) {
		t.Errorf("the copies are %q; want %q", files, want)
	}
	age := func(file string, hours uint32) { // states written within one tick of the file system's clock have the same time
		t.Helper()
		then := time.Now().Add(-time.Duration(hours) * time.Hour)
		if err := os.Chtimes(filepath.Join(folder, file), then, then); err != nil {
			t.Fatal(err)
		}
	}
	restore(grownStore(t, genesis(109, [16]byte{1}), 2))
	age("lkg-1-4.snap", 1000)
	age("lkg-1-4-2.snap", 1000)
	for epoch := uint32(108); epoch > 101; epoch-- {
		restore(grownStore(t, genesis(epoch, [16]byte{1}), 2))
		age(fmt.Sprintf("lkg-%d-2.snap", epoch+1), epoch)
	}
	want := []string{"lkg-103-2.snap", "lkg-104-2.snap", "lkg-105-2.snap", "lkg-106-2.snap"}
	if files := keptFiles(t, folder); !slices.Equal(files, want) {
		t.Errorf("the copies are %q; want the latest ones, %q", files, want)
	}
}

// On a full disk, Restore replaces nothing and leaves no files behind. It succeeds when there is space.
func TestRestoreOnAFullDisk(t *testing.T) {
	folder := testutil.SmallDisk(t, "size=1m")
	s := openStore(t, Options{Path: filepath.Join(folder, "kv.db")})
	put(t, s, "a", make([]byte, 10_000))
	before, ballast := contentOf(t, s), filepath.Join(folder, "ballast")
	fill(t, ballast)
	sameEpoch, other := grownStore(t, before.Head, 1), grownStore(t, genesis(2, [16]byte{8}), 4)
	put(t, sameEpoch, "big", make([]byte, 200<<10))
	for _, source := range []*Store{sameEpoch, other} {
		if err := s.Restore(source.Snapshot()); !errors.Is(err, ErrDiskFull) || !contentOf(t, s).equal(before) {
			t.Errorf("got %v; want ErrDiskFull", err)
		}
	}
	if files := keptFiles(t, folder); len(files) != 0 {
		t.Errorf("left behind: %q", files)
	}
	if err := os.Remove(ballast); err != nil {
		t.Fatal(err)
	}
	for _, source := range []*Store{sameEpoch, other} {
		if err := s.Restore(source.Snapshot()); err != nil {
			t.Error(err)
		}
	}
	if files := keptFiles(t, folder); !slices.Equal(files, []string{"lkg-1-3.snap"}) {
		t.Errorf("the copies are %q", files)
	}
}

// If the copy of the old state can't be written, the state is not replaced.
func TestRestoreFailsWithoutCopy(t *testing.T) {
	folder := t.TempDir()
	s := openStore(t, Options{Path: filepath.Join(folder, "kv.db")})
	put(t, s, "a", nil)
	before := contentOf(t, s)
	if err := os.MkdirAll(filepath.Join(folder, keptDraft, "in the way"), 0o700); err != nil {
		t.Fatal(err)
	}
	other := grownStore(t, genesis(2, [16]byte{8}), 4)
	if err := s.Restore(other.Snapshot()); err == nil || !contentOf(t, s).equal(before) {
		t.Errorf("got %v", err)
	}
	if err := os.RemoveAll(filepath.Join(folder, keptDraft)); err != nil {
		t.Fatal(err)
	}
	if err := s.Restore(other.Snapshot()); err != nil {
		t.Errorf("the next restore: %v", err)
	}
}

// The kept state has no ephemeral keys. Earlier releases wrote them too, and their files can still be read.
func TestKeptStateWithEphemeralKeys(t *testing.T) {
	folder := t.TempDir()
	s := openStore(t, Options{Path: filepath.Join(folder, "kv.db")})
	if err := s.Restore(grownStore(t, start, 4).Snapshot()); err != nil {
		t.Fatal(err)
	}
	own, err := s.Own("a")
	if err != nil {
		t.Fatal(err)
	}
	announce(t, own, instance+"1", "x")
	announce(t, own, instance+"2", "y")
	if err := s.Keep(); err != nil {
		t.Fatal(err)
	}
	now := s.Snapshot()
	if file, err := os.ReadFile(filepath.Join(folder, "lkg-1-4.snap")); err != nil || !bytes.Equal(file, writeSnapshot(t, now)) {
		t.Errorf("the file is not the snapshot of the state: %v", err)
	}
	later := s.View() // with a key after the ephemeral ones
	keys := later.keys.edit()
	keys.set(&Entry{Key: "z", CreateRev: later.Rev(), ModRev: later.Rev(), Version: 1})
	later.keys = keys.done()
	for _, earlier := range []*Snapshot{{view: s.View()}, {view: s.View(), requests: now.requests}, {view: later}} {
		want := &Snapshot{view: View{head: earlier.view.head, keys: earlier.view.keys}, requests: earlier.requests}
		if got, err := ReadKept(bytes.NewReader(writeSnapshot(t, earlier))); err != nil || !bytes.Equal(writeSnapshot(t, got), writeSnapshot(t, want)) {
			t.Errorf("the file of an earlier release is read wrongly: %v", err)
		}
	}
}
