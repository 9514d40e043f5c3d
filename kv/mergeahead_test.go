package kv

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"grapevine/internal/testing/testutil"
)

// On a full disk, readers see the commits that other nodes sent. The file gets them when deletes have made the
// store small enough, or when there is space again. Meanwhile local values can still be written.
func TestMergeAheadOnAFullDisk(t *testing.T) {
	for _, deletes := range []bool{true, false} {
		t.Run(fmt.Sprintf("deletes %t", deletes), func(t *testing.T) {
			dir := testutil.SmallDisk(t, "size=1m")
			options, ballast := Options{Path: filepath.Join(dir, "kv.db")}, filepath.Join(dir, "ballast")
			s, source := openStore(t, options), openStore(t, Options{})
			take := func() {
				t.Helper()
				commits, err := source.History("", s.View().Rev(), 0)
				if err == nil {
					err = s.MergeAhead(commits...)
				}
				if err != nil {
					t.Fatal(err)
				}
			}
			if err := s.Restore(source.Snapshot()); err != nil {
				t.Fatal(err)
			}
			put(t, source, "a", make([]byte, 90<<10))
			take()
			fill(t, ballast)
			shorten(t, ballast, 64<<10)
			for i := range 5 {
				put(t, source, Key(fmt.Sprint("b/", i)), make([]byte, 90<<10))
				take()
			}
			if err := s.SetLocal("name", []byte("value")); err != nil {
				t.Errorf("a local value: %v", err)
			}
			if err := s.SaveAhead(); !errors.Is(err, ErrDiskFull) {
				t.Errorf("SaveAhead: %v; want %v", err, ErrDiskFull)
			}
			if deletes {
				writeOp(t, source, DeleteRange("b"))
				take()
			} else {
				if err := os.Remove(ballast); err != nil {
					t.Fatal(err)
				}
				if err := s.SaveAhead(); err != nil {
					t.Fatal(err)
				}
			}
			want := contentOf(t, s)
			if err := s.Close(); err != nil {
				t.Fatal(err)
			}
			want.History = nil
			if got := contentOf(t, openStore(t, options)); !got.equal(want) || got.Head != source.View().Head() {
				t.Errorf("the file is at %s; want %s, with all keys", got.Head.Rev, source.View().Rev())
			}
		})
	}
}

// shorten makes a file smaller by some bytes.
func shorten(t *testing.T, path string, by int64) {
	t.Helper()
	info, err := os.Stat(path)
	if err == nil {
		err = os.Truncate(path, info.Size()-by)
	}
	if err != nil {
		t.Fatal(err)
	}
}
