package kv

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
)

// This file checks the structure of a bbolt file before bbolt maps it. bbolt trusts every number in its pages. A
// damaged number can make it panic in a goroutine of its own, recurse until the stack overflows, reuse a page
// that is in use, or silently return to the previous transaction. The content of records has its own checksums
// and is not checked here.
//
// The layout, in the machine's byte order, with pages of equal size:
//
//	page    u64 id, u16 flags, u16 count, u32 overflow (further pages it spans)
//	branch  per element: u32 position, u32 key size, u64 child page
//	leaf    per element: u32 flags, u32 position, u32 key size, u32 value size
//	free    u64 per free page; if count is 0xFFFF the first u64 is the count
//	bucket  as a leaf's value: u64 root page, u64 sequence; with root 0 a leaf
//	        page follows inline
const (
	pageHeader   = 16
	elementSize  = 16
	bucketHeader = 16

	flagBranch   = 0x01
	flagLeaf     = 0x02
	flagFreelist = 0x10

	elementIsBucket = 0x01
	longFreelist    = 0xFFFF
)

var native = binary.NativeEndian

// pageChecker walks a file from its newest meta page. It checks that every page is in use exactly once, free, or
// part of the freelist.
type pageChecker struct {
	file io.ReaderAt
	meta metaPage
	seen []bool // by page id: the page was found in use or free
	// onlyMarks makes the checker only find the pages that are in use. It then skips the content of a bucket's leaves, so the file
	// must have been checked before. inBucket is true while the checker walks the pages of a bucket.
	onlyMarks, inBucket bool
	// reusable are page buffers that are no longer in use. Otherwise each page would need a new one.
	reusable [][]byte
}

// buffer returns a reusable buffer if it is large enough, else a new one.
func (c *pageChecker) buffer(size int64) []byte {
	if last := len(c.reusable) - 1; last >= 0 {
		b := c.reusable[last]
		c.reusable = c.reusable[:last]
		if int64(cap(b)) >= size {
			return b[:size]
		}
	}
	return make([]byte, size)
}

// checkPages checks the structure of a bbolt file, and returns a *CorruptError for the first problem.
func checkPages(file *os.File) error {
	info, err := file.Stat()
	if err != nil {
		return err
	}
	return checkImage(file, info.Size())
}

func checkImage(file io.ReaderAt, size int64) error {
	meta, err := newestMeta(file, size)
	if err != nil {
		return err
	}
	c := &pageChecker{file: file, meta: meta, seen: make([]bool, meta.pages)}
	c.seen[0], c.seen[1] = true, true
	if err := c.tree(meta.root, nil, nil); err != nil {
		return err
	}
	if err := c.freelist(meta.freelist); err != nil {
		return err
	}
	for id, seen := range c.seen {
		if !seen {
			return corruptPage(uint64(id), "is neither in use nor free")
		}
	}
	return nil
}

// tree checks a page and everything below it. Its keys must be at least low and less than high. A nil high means
// no upper limit.
func (c *pageChecker) tree(id uint64, low, high []byte) error {
	page, err := c.page(id)
	if err != nil {
		return err
	}
	defer func() { c.reusable = append(c.reusable, page) }()
	switch flags := native.Uint16(page[8:]); flags {
	case flagBranch:
		return c.branch(id, page, low, high)
	case flagLeaf:
		if c.onlyMarks && c.inBucket {
			return nil // a bucket contains no other buckets
		}
		return c.leaf(id, page, low, high)
	default:
		return corruptPage(id, "has type %#x, which is neither a branch nor a leaf", flags)
	}
}

func (c *pageChecker) branch(id uint64, page, low, high []byte) error {
	elements, err := parseElements(id, page, low, high)
	if err != nil {
		return err
	}
	if len(elements) == 0 {
		return corruptPage(id, "is a branch without children")
	}
	for i, element := range elements {
		next := high
		if i+1 < len(elements) {
			next = elements[i+1].key
		}
		if err := c.tree(element.child, element.key, next); err != nil {
			return err
		}
	}
	return nil
}

func (c *pageChecker) leaf(id uint64, page, low, high []byte) error {
	elements, err := parseElements(id, page, low, high)
	if err != nil {
		return err
	}
	for _, element := range elements {
		if !element.bucket {
			continue
		}
		if err := c.bucket(id, element.value); err != nil {
			return err
		}
	}
	return nil
}

// bucket checks the bucket in a leaf's value on page id.
func (c *pageChecker) bucket(id uint64, value []byte) error {
	if len(value) < bucketHeader {
		return corruptPage(id, "has a bucket that is cut short")
	}
	if root := native.Uint64(value); root != 0 {
		c.inBucket = true
		defer func() { c.inBucket = false }()
		return c.tree(root, nil, nil)
	}
	inline := value[bucketHeader:]
	if len(inline) < pageHeader || native.Uint16(inline[8:]) != flagLeaf {
		return corruptPage(id, "has an inline bucket that is not a leaf")
	}
	return c.leaf(id, inline, nil, nil)
}

// freelist checks the list of free pages and marks them as seen.
func (c *pageChecker) freelist(id uint64) error {
	page, err := c.page(id)
	if err != nil {
		return err
	}
	if native.Uint16(page[8:]) != flagFreelist {
		return corruptPage(id, "is not the freelist")
	}
	list, count := page[pageHeader:], uint64(native.Uint16(page[10:]))
	if count == longFreelist {
		count, list = native.Uint64(list), list[8:]
	}
	if count > uint64(len(list)/8) {
		return corruptPage(id, "lists more free pages than it can hold")
	}
	for i := range count {
		if err := c.claim(native.Uint64(list[8*i:])); err != nil {
			return err
		}
	}
	return nil
}

// page reads a page with its overflow pages, and marks them as seen.
func (c *pageChecker) page(id uint64) ([]byte, error) {
	if id >= c.meta.pages {
		return nil, corruptPage(id, "is referenced but not in the file")
	}
	page, err := c.read(id, 1)
	if err != nil {
		return nil, err
	}
	if own := native.Uint64(page); own != id {
		return nil, corruptPage(id, "has the id of page %d", own)
	}
	overflow := uint64(native.Uint32(page[12:]))
	if overflow >= c.meta.pages-id {
		return nil, corruptPage(id, "spans beyond the end of the file")
	}
	for i := range overflow + 1 {
		if err := c.claim(id + i); err != nil {
			return nil, err
		}
	}
	if overflow == 0 || c.onlyMarks && c.inBucket && native.Uint16(page[8:]) == flagLeaf {
		return page, nil
	}
	return c.read(id, overflow+1)
}

// read returns count pages, beginning with the page id.
func (c *pageChecker) read(id, count uint64) ([]byte, error) {
	pages := c.buffer(int64(count) * c.meta.pageSize)
	_, err := c.file.ReadAt(pages, int64(id)*c.meta.pageSize)
	if errors.Is(err, io.EOF) {
		return nil, corruptPage(id, "is cut off: the file is too short")
	}
	return pages, err
}

// claim marks a page as seen. It fails if the page is outside the file, or was seen before.
func (c *pageChecker) claim(id uint64) error {
	if id >= c.meta.pages {
		return corruptPage(id, "is listed as free but not in the file")
	}
	if c.seen[id] {
		return corruptPage(id, "is in use twice")
	}
	c.seen[id] = true
	return nil
}

// element is an item of a branch page or a leaf page.
type element struct {
	key    []byte
	child  uint64 // in a branch: the id of the child page
	value  []byte // in a leaf: the key's value
	bucket bool   // the value is a bucket
}

// parseElements returns the elements of a page. It checks that their keys ascend, are at least low, and are less than high.
func parseElements(id uint64, page, low, high []byte) ([]element, error) {
	branch := native.Uint16(page[8:]) == flagBranch
	count := int(native.Uint16(page[10:]))
	if pageHeader+count*elementSize > len(page) {
		return nil, corruptPage(id, "counts more elements than it can hold")
	}
	elements := make([]element, count)
	for i := range elements {
		var ok bool
		if elements[i], ok = parseElement(page[pageHeader+i*elementSize:], branch); !ok {
			return nil, corruptPage(id, "has an element %d that extends beyond the page", i)
		}
	}
	return elements, checkOrder(id, elements, low, high)
}

// parseElement reads the element at the beginning of b. The position of its key is relative to b, too.
func parseElement(b []byte, branch bool) (e element, ok bool) {
	var position, keySize, valueSize uint64
	if branch {
		position, keySize = uint64(native.Uint32(b)), uint64(native.Uint32(b[4:]))
		e.child = native.Uint64(b[8:])
	} else {
		e.bucket = native.Uint32(b)&elementIsBucket != 0
		position, keySize = uint64(native.Uint32(b[4:])), uint64(native.Uint32(b[8:]))
		valueSize = uint64(native.Uint32(b[12:]))
	}
	if position+keySize+valueSize > uint64(len(b)) {
		return element{}, false
	}
	e.key = b[position : position+keySize]
	e.value = b[position+keySize : position+keySize+valueSize]
	return e, true
}

func checkOrder(id uint64, elements []element, low, high []byte) error {
	for i, element := range elements {
		switch {
		case i > 0 && bytes.Compare(elements[i-1].key, element.key) >= 0:
			return corruptPage(id, "has keys out of order")
		case bytes.Compare(element.key, low) < 0, high != nil && bytes.Compare(element.key, high) >= 0:
			return corruptPage(id, "has a key that belongs to another page")
		}
	}
	return nil
}

func corruptPage(id uint64, problem string, args ...any) error {
	return corrupt(fmt.Sprintf(problem, args...), "page %d", id)
}
