package kv

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/fnv"
	"os"
	"path/filepath"
	"strings"
	"testing"

	bolt "go.etcd.io/bbolt"
)

// image is a store's file in memory, with methods to find the places that tests damage.
type image struct {
	t    *testing.T
	data []byte
	meta metaPage
}

// page returns a page with its overflow pages.
func (m image) page(id uint64) []byte {
	page := m.data[id*testPage:]
	return page[:testPage*(1+native.Uint32(page[12:]))]
}

// newest and oldest return the ids of the meta pages.
func (m image) newest() uint64 { return m.meta.transaction % 2 }
func (m image) oldest() uint64 { return 1 - m.newest() }

// bucket returns the root page of a bucket, and the bytes in the list of buckets that refer to it.
func (m image) bucket(name []byte) (root uint64, pointer []byte) {
	m.t.Helper()
	elements, err := parseElements(m.meta.root, m.page(m.meta.root), nil, nil)
	if err != nil {
		m.t.Fatal(err)
	}
	for _, e := range elements {
		if bytes.Equal(e.key, name) && native.Uint64(e.value) != 0 {
			return native.Uint64(e.value), e.value
		}
	}
	m.t.Fatalf("bucket %q has no page of its own", name)
	return 0, nil
}

// branch returns the root page of the entries, which must be a branch page.
func (m image) branch() (id uint64, page []byte, elements []element) {
	m.t.Helper()
	id, _ = m.bucket(bucketEntries)
	page = m.page(id)
	elements, err := parseElements(id, page, nil, nil)
	if err != nil || native.Uint16(page[8:]) != flagBranch {
		m.t.Fatalf("the root of the entries is no branch: %v", err)
	}
	return id, page, elements
}

// setChild changes the child of the i-th element of a branch page.
func setChild(page []byte, i int, child uint64) {
	native.PutUint64(page[pageHeader+i*elementSize+8:], child)
}

// firstLeaf returns the first leaf page of a bucket.
func (m image) firstLeaf(name []byte) []byte {
	m.t.Helper()
	id, _ := m.bucket(name)
	for native.Uint16(m.page(id)[8:]) == flagBranch {
		id = native.Uint64(m.page(id)[pageHeader+8:])
	}
	return m.page(id)
}

// lastLeaf returns the last leaf page of a bucket.
func (m image) lastLeaf(name []byte) []byte {
	m.t.Helper()
	id, _ := m.bucket(name)
	for native.Uint16(m.page(id)[8:]) == flagBranch {
		elements, err := parseElements(id, m.page(id), nil, nil)
		if err != nil {
			m.t.Fatal(err)
		}
		id = elements[len(elements)-1].child
	}
	return m.page(id)
}

func (m image) freelist() []byte { return m.page(m.meta.freelist) }

// The check finds damage on which bbolt would loop forever, crash or return wrong data.
func TestPageDamage(t *testing.T) {
	sound, want := filledFile(t)
	for _, tt := range []struct {
		name   string
		damage func(m image)
		want   string
	}{
		{"newest meta page", func(m image) { m.page(m.newest())[pageHeader+48]++ }, "checksum"},
		{"older meta page", func(m image) { m.page(m.oldest())[pageHeader+48]++ }, "checksum"},
		{"meta page of another file", func(m image) { m.page(0)[pageHeader]++ }, "does not belong to a store"},
		{"a circle", func(m image) { id, page, _ := m.branch(); setChild(page, 1, id) }, "in use twice"},
		{"one leaf twice", func(m image) { _, page, e := m.branch(); setChild(page, 1, e[0].child) }, "in use twice"},
		{"two leaves swapped", func(m image) {
			_, page, e := m.branch()
			setChild(page, 0, e[1].child)
			setChild(page, 1, e[0].child)
		}, "belongs to another page"},
		{"a child beyond the file", func(m image) { _, page, _ := m.branch(); setChild(page, 0, 1<<40) }, "not in the file"},
		{"a child that is the freelist", func(m image) { _, page, _ := m.branch(); setChild(page, 0, m.meta.freelist) }, "neither a branch nor a leaf"},
		{"a branch without children", func(m image) { _, page, _ := m.branch(); native.PutUint16(page[10:], 0) }, "a branch without children"},
		{"a branch that lost a leaf", func(m image) { _, page, e := m.branch(); native.PutUint16(page[10:], uint16(len(e)-1)) }, "neither in use nor free"},
		{"a page with another id", func(m image) { id, page, _ := m.branch(); native.PutUint64(page, id+1) }, "has the id of page"},
		{"too many overflow pages", func(m image) { native.PutUint32(m.firstLeaf(bucketEntries)[12:], 1<<31) }, "beyond the end"},
		{"too many elements", func(m image) { native.PutUint16(m.firstLeaf(bucketEntries)[10:], 0xFFFF) }, "more elements than it can hold"},
		{"a key beyond the page", func(m image) { native.PutUint32(m.firstLeaf(bucketEntries)[pageHeader+8:], 1<<30) }, "extends beyond the page"},
		{"a value beyond the page", func(m image) { native.PutUint32(m.firstLeaf(bucketEntries)[pageHeader+12:], 1<<30) }, "extends beyond the page"},
		{"keys out of order", func(m image) {
			leaf := m.firstLeaf(bucketEntries)
			elements, _ := parseElements(0, leaf, nil, nil)
			copy(elements[1].key, "aaa")
		}, "out of order"},
		{"a key below its page", func(m image) {
			_, _, e := m.branch()
			elements, _ := parseElements(0, m.page(e[1].child), nil, nil)
			elements[0].key[0] = '!'
		}, "belongs to another page"},
		{"a key above its page", func(m image) {
			elements, _ := parseElements(0, m.firstLeaf(bucketEntries), nil, nil)
			elements[len(elements)-1].key[0] = 'z'
		}, "belongs to another page"},
		{"a free page in use", func(m image) {
			id, _, _ := m.branch()
			native.PutUint64(m.freelist()[pageHeader:], id)
		}, "in use twice"},
		{"a free page beyond the file", func(m image) { native.PutUint64(m.freelist()[pageHeader:], 1<<40) }, "not in the file"},
		{"a freelist with too many pages", func(m image) { native.PutUint16(m.freelist()[10:], 0xFFFE) }, "more free pages than it can hold"},
		{"a freelist with too many pages, long form", func(m image) {
			native.PutUint16(m.freelist()[10:], longFreelist)
			native.PutUint64(m.freelist()[pageHeader:], 1<<62)
		}, "more free pages than it can hold"},
		{"a freelist that is a leaf", func(m image) { native.PutUint16(m.freelist()[8:], flagLeaf) }, "not the freelist"},
		{"a bucket that became inline", func(m image) { _, pointer := m.bucket(bucketEntries); clear(pointer[:8]) }, "inline bucket"},
		{"a bucket renamed", func(m image) {
			elements, _ := parseElements(0, m.page(m.meta.root), nil, nil)
			elements[0].key[0] = '0'
		}, "is missing"},

		// The pages of the following files are valid, so bbolt would open them.
		{"a value changed", func(m image) {
			elements, _ := parseElements(0, m.firstLeaf(bucketEntries), nil, nil)
			elements[0].value[len(elements[0].value)-6]++
		}, "does not match its checksum"},
		{"entries emptied", func(m image) { native.PutUint16(m.firstLeaf(bucketEntries)[10:], 0) }, "the entries don't match revision 1.200"},
		{"history emptied", func(m image) { native.PutUint16(m.firstLeaf(bucketHistory)[10:], 0) }, "the history"},
		{"newest history emptied", func(m image) { native.PutUint16(m.lastLeaf(bucketHistory)[10:], 0) }, "the history ends at revision 1.1"},
		{"local values emptied", func(m image) { native.PutUint16(m.firstLeaf(bucketLocal)[10:], 0) }, "the local values"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			data := bytes.Clone(sound)
			meta, err := newestMeta(bytes.NewReader(data), int64(len(data)))
			if err != nil {
				t.Fatal(err)
			}
			tt.damage(image{t, data, meta})
			path := filepath.Join(t.TempDir(), "kv.db")
			if err := os.WriteFile(path, data, 0o600); err != nil {
				t.Fatal(err)
			}
			s, err := Open(Options{Path: path})
			if err == nil {
				defer s.Close()
				t.Fatalf("opened, with the right state: %v", contentOf(t, s).equal(want))
			}
			checkRefusal(t, tt.name, err, path, data)
			if !strings.Contains(err.Error(), tt.want) {
				t.Errorf("got %v; want %q", err, tt.want)
			}
		})
	}
}

// A valid but outdated record is not accepted as the latest one.
func TestOutdatedRecord(t *testing.T) {
	path := filepath.Join(t.TempDir(), "kv.db")
	s := openStore(t, Options{Path: path})
	put(t, s, "a", []byte("old"))
	old := encodeEntry(*s.View().find("a"))
	put(t, s, "a", []byte("new"))
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	rewrite(t, path, func(tx *bolt.Tx) error { return tx.Bucket(bucketEntries).Put([]byte("a"), old) })
	var damage *CorruptError
	if _, err := Open(Options{Path: path}); !errors.As(err, &damage) || damage.What != "the entries" {
		t.Errorf("got %v; want an error about the entries", err)
	}
}

// If any kind of record has a later version, Open returns a *NewerError with the number of
// that version, and leaves the file unchanged.
func TestNewerRecords(t *testing.T) {
	later := func(bucket, name []byte) func(*bolt.Tx) error {
		return func(tx *bolt.Tx) error {
			name := name
			if name == nil {
				name, _ = tx.Bucket(bucket).Cursor().First()
				name = bytes.Clone(name)
			}
			content := []byte{9, 'x'}
			return tx.Bucket(bucket).Put(name, binary.BigEndian.AppendUint32(content, checksum(name, content)))
		}
	}
	for _, row := range []struct {
		what   string
		known  int
		change func(*bolt.Tx) error
	}{
		{"the superblock", superblockVersion, later(bucketMeta, superblockName)},
		{`the record of key "app/x"`, entryVersion, later(bucketEntries, nil)},
		{"of the history", stepVersion, later(bucketHistory, nil)},
		{"of the request ids", requestVersion, later(bucketRequests, nil)},
		{`the record of local name "a"`, localVersion, later(bucketLocal, nil)},
	} {
		t.Run(row.what, func(t *testing.T) {
			path := filepath.Join(t.TempDir(), "kv.db")
			s := openStore(t, Options{Path: path, HistoryRevs: 1})
			put(t, s, "app/x", nil)
			put(t, s, "app/x", nil)
			if err := errors.Join(s.SetLocal("a", nil), s.Close()); err != nil {
				t.Fatal(err)
			}
			rewrite(t, path, row.change)
			refusesNewer(t, path, row.what, row.known)
		})
	}
}

// Files with a later version of bbolt's pages or of the owners' records are rejected, too.
func TestNewerFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "kv.db")
	s := openStore(t, Options{Path: path})
	if err := errors.Join(s.SetLocal("own/n", []byte{9, 'x'}), s.Close()); err != nil {
		t.Fatal(err)
	}
	refusesNewer(t, path, `the record of local name "own/n"`, 1)

	content, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	meta := content[pageHeader:]
	native.PutUint32(meta[4:], 9)
	sum := fnv.New64a()
	sum.Write(meta[:metaSummed])
	native.PutUint64(meta[metaSummed:], sum.Sum64())
	if err := os.WriteFile(path, content, 0o600); err != nil {
		t.Fatal(err)
	}
	refusesNewer(t, path, "meta page 0", metaVersion)
}

func refusesNewer(t *testing.T, path, what string, known int) {
	t.Helper()
	before, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	_, err = Open(Options{Path: path})
	var newer *NewerError
	if !errors.As(err, &newer) || newer.Path != path || !strings.Contains(newer.What, what) || newer.Format != 9 || newer.Known != known {
		t.Errorf("got %v; want %s of format 9, and %d as the newest known", err, what, known)
	}
	if after, err := os.ReadFile(path); err != nil || !bytes.Equal(before, after) {
		t.Errorf("the file was changed, %v", err)
	}
}

func rewrite(t testing.TB, path string, change func(*bolt.Tx) error) {
	t.Helper()
	db, err := bolt.Open(path, 0o600, nil)
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(db.Update(change), db.Close()); err != nil {
		t.Fatal(err)
	}
}

// The page check returns an error or nil for any input, and never ends the process. The input overwrites bytes
// of a valid small file.
func FuzzCheckPages(f *testing.F) {
	path := filepath.Join(f.TempDir(), "kv.db")
	if err := fillFile(path); err != nil {
		f.Fatal(err)
	}
	rewrite(f, path, func(tx *bolt.Tx) (err error) {
		for i := 0; i < 60 && err == nil; i++ {
			err = tx.Bucket(bucketEntries).Put(fmt.Append(nil, i), make([]byte, 300))
		}
		return err
	})
	sound, err := os.ReadFile(path)
	if err != nil {
		f.Fatal(err)
	}
	for page := range len(sound) / testPage {
		f.Add(uint16(page*testPage), sound[page*testPage:][:pageHeader+elementSize])
	}
	f.Fuzz(func(_ *testing.T, at uint16, noise []byte) {
		damaged := bytes.Clone(sound)
		copy(damaged[min(int(at), len(damaged)):], noise)
		checkImage(bytes.NewReader(damaged), int64(len(damaged)))
	})
}
