package kv

import (
	"errors"
	"fmt"
	"hash/fnv"
	"io"
	"math/bits"
)

// A bbolt file has two meta pages that are written alternately. The one with the higher transaction number is
// the newest. If it is damaged, bbolt uses the other one and silently loses the last acknowledged write. So both
// must be valid. An interrupted write can't look like damage: the 80 bytes are within one sector, which disks
// write atomically.
//
// After the page's header:
//
//	u32 magic, u32 version, u32 page size, u32 flags, u64 root page, u64 sequence,
//	u64 freelist page, u64 number of pages, u64 transaction, u64 FNV-1a of all before
const (
	metaMagic   = 0xED0CDAED
	metaVersion = 2
	metaSummed  = 56 // the number of bytes that the checksum covers
	metaSize    = pageHeader + metaSummed + 8

	minPageSize = 1 << 10
	maxPageSize = 1 << 16
)

// metaPage is the content of a meta page, from which all other pages of a bbolt file are reached.
type metaPage struct {
	pageSize       int64
	root, freelist uint64 // page ids
	pages          uint64 // the number of pages
	transaction    uint64
}

// newestMeta checks both meta pages of a file of the given size, and returns the page with the higher transaction number.
func newestMeta(file io.ReaderAt, size int64) (metaPage, error) {
	first, err := readMeta(file, 0, 0)
	if err != nil {
		return metaPage{}, err
	}
	second, err := readMeta(file, 1, first.pageSize)
	if err != nil {
		return metaPage{}, err
	}
	newest := first
	if second.transaction > first.transaction {
		newest = second
	}
	if second.pageSize != first.pageSize {
		return metaPage{}, corrupt("have different page sizes", "the meta pages")
	}
	if newest.pages < 2 || newest.pages > uint64(size/newest.pageSize) {
		return metaPage{}, corrupt("is too short for its pages", "the file")
	}
	return newest, nil
}

func readMeta(file io.ReaderAt, id uint64, offset int64) (metaPage, error) {
	page := make([]byte, metaSize)
	if _, err := file.ReadAt(page, offset); errors.Is(err, io.EOF) {
		return metaPage{}, corrupt("is cut off: the file is too short", "meta page %d", id)
	} else if err != nil {
		return metaPage{}, err
	}
	b := page[pageHeader:]
	sum := fnv.New64a()
	sum.Write(b[:metaSummed])
	switch {
	case native.Uint32(b) != metaMagic:
		return metaPage{}, corrupt("does not belong to a store", "meta page %d", id)
	case native.Uint64(b[metaSummed:]) != sum.Sum64():
		return metaPage{}, corrupt("does not match its checksum", "meta page %d", id)
	case native.Uint32(b[4:]) > metaVersion:
		return metaPage{}, &NewerError{What: fmt.Sprintf("meta page %d", id), Format: int(native.Uint32(b[4:])), Known: metaVersion}
	case native.Uint32(b[4:]) != metaVersion:
		return metaPage{}, corrupt("is of another version", "meta page %d", id)
	}
	meta := metaPage{
		pageSize: int64(native.Uint32(b[8:])),
		root:     native.Uint64(b[16:]), freelist: native.Uint64(b[32:]),
		pages: native.Uint64(b[40:]), transaction: native.Uint64(b[48:]),
	}
	if meta.pageSize < minPageSize || meta.pageSize > maxPageSize || bits.OnesCount64(uint64(meta.pageSize)) != 1 {
		return metaPage{}, corrupt("has an invalid page size", "meta page %d", id)
	}
	return meta, nil
}
