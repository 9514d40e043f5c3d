package kv

import (
	"bytes"
	"fmt"
	"hash/fnv"
	"os"
	"path/filepath"
	"testing"

	bolt "go.etcd.io/bbolt"
)

// smallFile is a file of bbolt with four pages: two meta pages, an empty freelist and an empty leaf.
type smallFile struct {
	data     []byte
	pageSize int
}

func newSmallFile(pageSize int) *smallFile {
	f := &smallFile{make([]byte, 4*pageSize), pageSize}
	for id, flags := range []uint16{4, 4, flagFreelist, flagLeaf} {
		native.PutUint64(f.page(id), uint64(id))
		native.PutUint16(f.page(id)[8:], flags)
	}
	for id := range 2 {
		f.meta(id, func(b []byte) {
			native.PutUint32(b, metaMagic)
			native.PutUint32(b[4:], metaVersion)
			native.PutUint32(b[8:], uint32(pageSize))
			for at, value := range map[int]uint64{16: 3, 32: 2, 40: 4, 48: uint64(id)} {
				native.PutUint64(b[at:], value)
			}
		})
	}
	return f
}

func (f *smallFile) page(id int) []byte { return f.data[id*f.pageSize:] }

// meta changes a meta page, and corrects its checksum.
func (f *smallFile) meta(id int, change func([]byte)) {
	b := f.page(id)[pageHeader:]
	change(b)
	sum := fnv.New64a()
	sum.Write(b[:metaSummed])
	native.PutUint64(b[metaSummed:], sum.Sum64())
}

// leaf fills the leaf with elements that have the same flags and the same value.
func (f *smallFile) leaf(flags uint32, value []byte, keys ...string) {
	page, at := f.page(3), pageHeader+len(keys)*elementSize
	native.PutUint16(page[10:], uint16(len(keys)))
	for i, key := range keys {
		element := pageHeader + i*elementSize
		for field, n := range []int{int(flags), at - element, len(key), len(value)} {
			native.PutUint32(page[element+4*field:], uint32(n))
		}
		at += copy(page[at:], key+string(value))
	}
}

func (f *smallFile) check() error { return checkImage(bytes.NewReader(f.data), int64(len(f.data))) }

func TestPageSizes(t *testing.T) {
	for size, want := range map[int]string{
		minPageSize: "<nil>", maxPageSize: "<nil>",
		minPageSize / 2: "invalid page size", 2 * maxPageSize: "invalid page size", 3 * minPageSize: "invalid page size",
	} {
		wantText(t, fmt.Sprint(size), newSmallFile(size).check(), want)
	}
}

func TestNumbersInPagesAreCheckedExactly(t *testing.T) {
	const size = minPageSize
	newest := func(at int, value uint64) func(*smallFile) {
		return func(f *smallFile) { f.meta(1, func(b []byte) { native.PutUint64(b[at:], value) }) }
	}
	free := func(count uint16, ids ...uint64) func(*smallFile) {
		return func(f *smallFile) {
			native.PutUint16(f.page(2)[10:], count)
			for i, id := range ids {
				native.PutUint64(f.page(2)[pageHeader+8*i:], id)
			}
		}
	}
	inline := func(flags uint16, length int) func(*smallFile) {
		value := make([]byte, bucketHeader+pageHeader)
		native.PutUint16(value[bucketHeader+8:], flags)
		return func(f *smallFile) { f.leaf(elementIsBucket, value[:length], "a") }
	}
	elements := func(n uint16) func(*smallFile) { return func(f *smallFile) { native.PutUint16(f.page(3)[10:], n) } }
	value := func(n int) func(*smallFile) { return func(f *smallFile) { f.leaf(0, make([]byte, n), "a") } }
	for i, test := range []struct {
		change func(*smallFile)
		want   string
	}{
		{newest(40, 1), "too short for its pages"},
		{newest(40, 2), "page 3 is referenced but not in the file"},
		{newest(40, 5), "too short for its pages"},
		{newest(16, 4), "page 4 is referenced but not in the file"},
		{func(f *smallFile) { f.meta(0, func(b []byte) { native.PutUint64(b[40:], 1) }) }, "<nil>"}, // the older one
		{func(f *smallFile) { f.meta(1, func(b []byte) { native.PutUint32(b[8:], 2*size) }) }, "different page sizes"},
		{func(f *smallFile) { f.meta(1, func(b []byte) { native.PutUint32(b[4:], 1) }) }, "meta page 1 is of another version"},
		{func(f *smallFile) { native.PutUint32(f.page(3)[12:], 1) }, "spans beyond the end"},
		{free(1, 4), "page 4 is listed as free but not in the file"},
		{free(1, 1), "page 1 is in use twice"},
		{free((size - pageHeader) / 8), "page 0 is in use twice"},
		{free((size-pageHeader)/8 + 1), "more free pages than it can hold"},
		{free(longFreelist, 0), "<nil>"},
		{free(longFreelist, 1, 3), "page 3 is in use twice"},
		{inline(flagLeaf, bucketHeader+pageHeader), "<nil>"},
		{inline(flagBranch, bucketHeader+pageHeader), "inline bucket that is not a leaf"},
		{inline(flagLeaf, bucketHeader+pageHeader-1), "inline bucket that is not a leaf"},
		{inline(flagLeaf, bucketHeader-1), "bucket that is cut short"},
		{func(f *smallFile) { f.leaf(0, nil, "a", "a") }, "keys out of order"},
		{elements(size/elementSize - 1), "keys out of order"},
		{elements(size / elementSize), "more elements than it can hold"},
		{value(size - pageHeader - elementSize - 1), "<nil>"},
		{value(size - pageHeader - elementSize), "extends beyond the page"},
	} {
		f := newSmallFile(size)
		test.change(f)
		wantText(t, fmt.Sprint(i), f.check(), test.want)
	}
	shrunk := bytes.NewReader(newSmallFile(size).data[:3*size])
	wantText(t, "a file that shrinks during the check", checkImage(shrunk, 4*size), "page 3 is cut off")
}

func TestCheckFileWithAndWithoutAFreelist(t *testing.T) {
	for _, freelist := range []uint64{2, noFreelist} {
		for i, change := range []func(*smallFile){
			func(*smallFile) {},
			func(f *smallFile) { f.page(2)[8] = 0 },
			func(f *smallFile) { f.page(3)[8] = 0 },
			func(f *smallFile) { f.page(1)[pageHeader]++ },
		} {
			f, path := newSmallFile(minPageSize), filepath.Join(t.TempDir(), "log.db")
			f.meta(1, func(b []byte) { native.PutUint64(b[32:], freelist) })
			change(f)
			noError(t, os.WriteFile(path, f.data, 0o600))
			file, err := os.Open(path)
			noError(t, err)
			valid := i == 0 || (i == 1 && freelist == noFreelist)
			if err := CheckFile(file); (err == nil) != valid {
				t.Errorf("freelist %d, change %d: got %v", freelist, i, err)
			}
			noError(t, file.Close())
			wantError(t, "a closed file", CheckFile(file), os.ErrClosed)
		}
	}
}

func TestMappedPagesAreReleasedAfterEnoughUse(t *testing.T) {
	u := newUnreliable(t, Options{})
	put(t, u.Store, "a", make([]byte, 100<<10))
	noError(t, u.disk.db.View(func(tx *bolt.Tx) error {
		var m Mapped
		m.Begun(tx)
		written := m.used.Load()
		m.Begun(tx)
		m.Used(tx, forgetEvery-1-int(written))
		below := m.used.Load()
		m.Used(tx, 1)
		if written < 200<<10 || below != forgetEvery-1 || m.used.Load() != 0 {
			t.Errorf("counted %d bytes, then %d, then %d", written, below, m.used.Load())
		}
		return nil
	}))
}
