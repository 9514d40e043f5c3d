package kv

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"path/filepath"
	"strings"
	"testing"

	bolt "go.etcd.io/bbolt"
)

// isOwn selects entries by key and by value, as the agent does.
func isOwn(e Entry) bool {
	return Under("own", e.Key) && !strings.HasPrefix(string(e.Value), "generated")
}

func ownValues(v View) map[Key]string {
	values := map[Key]string{}
	for e := range v.Under("") {
		if isOwn(e) {
			values[e.Key] = string(e.Value)
		}
	}
	return values
}

// archiveTest has a store with a history of three revisions, which follows a leader.
type archiveTest struct {
	*testing.T
	leader, store *Store
	path          string
	random        *rand.Rand
	states        []map[Key]string // by revision
}

func newArchiveTest(t *testing.T) *archiveTest {
	a := &archiveTest{T: t, leader: openStore(t, Options{}), path: filepath.Join(t.TempDir(), "kv.db"), random: rand.New(rand.NewPCG(1, 2))}
	a.states = []map[Key]string{{}}
	a.open(Options{Archived: isOwn})
	a.catchUp()
	return a
}

func (a *archiveTest) must(err error) {
	a.Helper()
	if err != nil {
		a.Fatal(err)
	}
}

func (a *archiveTest) open(o Options) {
	if a.store != nil {
		a.must(a.store.Close())
	}
	o.Path = a.path
	o.HistoryRevs = 3
	a.store = openStore(a.T, o)
}

func (a *archiveTest) restart() { a.open(Options{Archived: isOwn}) }

// lead writes revisions that the store doesn't get.
func (a *archiveTest) lead(count int) {
	for range count {
		key := Key(fmt.Sprintf("%s/%d", []string{"own", "own", "other"}[a.random.IntN(3)], a.random.IntN(3)))
		op := Put(key, fmt.Append(nil, []string{"", "", "generated"}[a.random.IntN(3)], len(a.states)))
		_, exists := a.leader.View().Get(key)
		if exists && a.random.IntN(3) == 0 {
			op = Delete(key)
		}
		writeOp(a.T, a.leader, op)
		a.states = append(a.states, ownValues(a.leader.View()))
	}
}

func (a *archiveTest) write(count int) {
	a.lead(count)
	commits, err := a.leader.History("", a.store.View().Rev(), 0)
	a.must(err)
	for _, c := range commits {
		a.must(a.store.MergeSoon(Soon{Gather: SaveWithin}, c))
	}
}

func (a *archiveTest) catchUp() {
	a.must(a.store.RestoreOver(a.store.View().Head(), a.leader.Snapshot()))
}

// want checks that the archive has the right state for the revisions that known accepts, and refuses all others.
func (a *archiveTest) want(known func(rev int) bool) {
	a.Helper()
	for rev, want := range a.states {
		view, err := a.store.Archive().At(Rev{Epoch: 1, Rev: uint64(rev)})
		switch {
		case !known(rev) && !errors.Is(err, ErrCompacted):
			a.Errorf("revision %d: got %v, want ErrCompacted", rev, err)
		case known(rev) && (err != nil || !maps.Equal(ownValues(view), want)):
			a.Errorf("revision %d: got %v, %v, want %v", rev, ownValues(view), err, want)
		}
	}
}

func from(oldest int) func(int) bool { return func(rev int) bool { return rev >= oldest } }

// Each case begins at revision 20, and returns the revisions that the archive must still have.
func TestArchiveSurvives(t *testing.T) {
	for name, event := range map[string]func(*archiveTest) func(int) bool{
		"a restart": func(a *archiveTest) func(int) bool {
			a.restart()
			return from(0)
		},
		"a new file": func(a *archiveTest) func(int) bool {
			a.must(a.store.saveNow(a.store.now.Load(), func() error { return a.store.disk.rewrite(a.store.now.Load(), a.store.local.Load()) }))
			a.restart()
			return from(0)
		},
		"a few writes of an earlier release": func(a *archiveTest) func(int) bool {
			a.open(Options{})
			a.write(3)
			a.restart()
			return from(0)
		},
		"more writes of an earlier release than the history holds": func(a *archiveTest) func(int) bool {
			a.open(Options{})
			a.write(4)
			a.restart()
			return from(21)
		},
		"a snapshot": func(a *archiveTest) func(int) bool {
			a.lead(10)
			a.catchUp()
			previous := a.store.Archive().Previous(a.store.View().Rev())
			if previous.Rev != 20 {
				a.Errorf("the snapshot follows revision %s, want 20", previous)
			}
			return func(rev int) bool { return rev <= 20 || rev >= 30 }
		},
		"the replacement of its history": func(a *archiveTest) func(int) bool {
			a.lead(10)
			a.must(a.store.Restore(a.leader.Snapshot()))
			return from(30)
		},
		"a snapshot after a divergence": func(a *archiveTest) func(int) bool {
			put(a.T, a.store, "own/diverged", nil)
			put(a.T, a.leader, "other/diverged", nil)
			a.states = append(a.states, a.states[20])
			a.lead(9)
			a.catchUp()
			return from(30)
		},
		"a full disk": func(a *archiveTest) func(int) bool {
			a.lead(10)
			a.catchUp() // so that only the archive has something to drop
			dropped, err := a.store.DropFileHistory()
			if !dropped || err != nil || a.store.disk.hasArchive() {
				a.Errorf("dropped: %t, %v", dropped, err)
			}
			a.write(5)
			a.restart()
			return from(30)
		},
	} {
		t.Run(name, func(t *testing.T) {
			a := newArchiveTest(t)
			a.write(20)
			known := event(a)
			a.want(known)
			a.write(10)
			a.restart()
			a.want(known)
		})
	}
}

func TestArchiveEndsWithItsEpoch(t *testing.T) {
	a := newArchiveTest(t)
	a.write(20)
	a.must(a.store.NewEpoch([16]byte{1}, nil))
	a.want(from(21))
	a.restart()
	a.want(from(21))
}

func TestArchiveIsBounded(t *testing.T) {
	for _, c := range []struct{ writes, size, want int }{
		{writes: archiveRevs + 10, size: 1, want: archiveRevs},
		{writes: 140, size: 256 << 10, want: 127},
	} {
		a := newArchiveTest(t)
		value := make([]byte, c.size)
		for range c.writes {
			commit, _, err := a.store.View().Resolve(Txn{Then: []Op{Put("own/x", value)}})
			a.must(err)
			a.must(a.store.MergeSoon(Soon{}, commit))
		}
		a.restart()
		commits, err := a.store.Archive().History("", Rev{})
		if err != nil || len(commits) != c.want {
			t.Errorf("%+v: got %d commits, %v", c, len(commits), err)
		}
		a.must(a.store.disk.db.View(func(tx *bolt.Tx) error {
			records := tx.Bucket(bucketArchive).Stats().KeyN
			if records != c.want {
				t.Errorf("%+v: the file has %d records", c, records)
			}
			return nil
		}))
	}
}

// A rollback would write wrong values if a change were missing.
func TestIncompleteArchiveIsRejected(t *testing.T) {
	a := newArchiveTest(t)
	a.write(20)
	a.must(a.store.Close())
	rewrite(t, a.path, func(tx *bolt.Tx) error {
		name, _ := tx.Bucket(bucketArchive).Cursor().First()
		return tx.Bucket(bucketArchive).Delete(name)
	})
	_, err := Open(Options{Path: a.path, Archived: isOwn})
	if !errors.As(err, new(*CorruptError)) {
		t.Errorf("got %v, want a CorruptError", err)
	}
}

func FuzzDecodeArchived(f *testing.F) {
	s := exampleStep()
	name := revName(s.commit.Rev)
	_, body, _ := unseal(archiveVersion, name, encodeArchived(archivedChange{step: s}))
	f.Add(body)
	f.Fuzz(func(_ *testing.T, body []byte) {
		decodeArchived(name, seal(archiveVersion, name, body))
		decodeArchiveSuperblock(seal(archiveVersion, archiveSuperblockName, body))
	})
}
