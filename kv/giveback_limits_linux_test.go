//go:build !portable

package kv

import (
	"math"
	"os"
	"testing"
)

func TestGiveBackFreesOnlyWhatIsWorthIt(t *testing.T) {
	u := newUnreliable(t, Options{HistoryRevs: 1})
	put(t, u.Store, "a", make([]byte, MaxValueBytes))
	for range 3 {
		put(t, u.Store, "a", nil)
	}
	put(t, u.Store, "b", make([]byte, 50<<10))
	taken := func() int64 {
		noError(t, u.disk.file.Sync())
		info, err := u.disk.file.Stat()
		noError(t, err)
		return onDisk(info)
	}
	frees := func(file *os.File, from, atOnce int64, wantMore, wantErr bool) int64 {
		t.Helper()
		before := taken()
		if more, err := giveBack(u.disk.db, file, from, atOnce); more != wantMore || (err != nil) != wantErr {
			t.Errorf("from %d bytes, %d at once: got %t, %v", from, atOnce, more, err)
		}
		return before - taken()
	}
	readOnly, err := os.Open(u.options.Path)
	noError(t, err)
	frees(readOnly, 0, math.MaxInt64, false, true)
	noError(t, readOnly.Close())
	frees(readOnly, 0, math.MaxInt64, false, true)
	if freed := frees(u.disk.file, 4<<20, 1, false, false); freed != 0 {
		t.Errorf("freed %d bytes, although less than the minimum is free", freed)
	}
	page := int64(u.disk.db.Info().PageSize)
	if frees(u.disk.file, page, page, true, false) == 0 {
		t.Skip("this file system does not support holes")
	}
	frees(u.disk.file, page, math.MaxInt64, false, false)

	// These pages are like those that a failed transaction leaves after the last one in use.
	info, err := u.disk.file.Stat()
	noError(t, err)
	_, err = u.disk.file.WriteAt(make([]byte, 2*page), info.Size())
	noError(t, err)
	if freed := frees(u.disk.file, MaxValueBytes, page, false, false); freed != 0 {
		t.Errorf("freed %d bytes, although most free pages are holes already", freed)
	}
	for _, more := range []bool{true, true, false} {
		frees(u.disk.file, 0, page, more, false)
	}
	u.wantSaved(1)
}
