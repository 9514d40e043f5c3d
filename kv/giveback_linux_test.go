//go:build !portable

package kv

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
)

// The disk space of deleted values is freed while the store is open, and the file stays valid.
func TestGiveBack(t *testing.T) {
	path := filepath.Join(t.TempDir(), "kv.db")
	s := openStore(t, Options{Path: path, HistoryRevs: 1})
	for i := range 20 {
		put(t, s, Key(fmt.Sprint("a/", i)), make([]byte, 100<<10))
	}
	writeOp(t, s, DeleteRange("a"))
	put(t, s, "b", []byte("stays"))
	put(t, s, "c", []byte("stays"))
	taken := func() int64 {
		info, err := os.Stat(path)
		if err != nil {
			t.Fatal(err)
		}
		return onDisk(info)
	}
	before := taken()
	const atOnce = 512 << 10
	for more := true; more; {
		last := taken()
		var err error
		if more, err = giveBack(s.disk.db, s.disk.file, 256<<10, atOnce); err != nil {
			t.Fatal(err)
		}
		given := last - taken()
		if given == 0 && last == before {
			t.Skip("this file system does not support holes")
		}
		if given > atOnce || more && given == 0 {
			t.Fatalf("one call freed %d bytes, more to free: %t", given, more)
		}
	}
	if after := taken(); before < 2<<20 || after > 512<<10 {
		t.Errorf("the file uses %d bytes of disk space; it used %d before", after, before)
	}
	for i := range 5 { // these are written into the holes
		put(t, s, Key(fmt.Sprint("d/", i)), make([]byte, 100<<10))
	}
	want := contentOf(t, s)
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	if got := contentOf(t, openStore(t, Options{Path: path, HistoryRevs: 1})); !got.equal(want) {
		t.Errorf("the file has %+v; want %+v", got, want)
	}
}
