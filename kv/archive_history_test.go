package kv

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	bolt "go.etcd.io/bbolt"
)

// summary has the revision of each commit, and the key and version of each effect. A delete has version 0.
func summary(commits []Commit, err error) string {
	var parts []string
	for _, c := range commits {
		parts = append(parts, c.Rev.String())
		for _, e := range c.Effects {
			parts = append(parts, fmt.Sprintf("%s:%d", e.Entry.Key, e.Entry.Version))
		}
	}
	return fmt.Sprintf("%s %v", parts, err)
}

func TestArchiveHistoryContinuesWithTheStoresHistory(t *testing.T) {
	s := openStore(t, Options{HistoryRevs: 2, Archived: isOwn})
	for _, ops := range [][]Op{
		{Put("own/a", nil), Put("other", nil)},
		{Put("other", nil)},
		{Put("own/a", []byte("2")), Put("own/b", []byte("generated"))},
		{Delete("own/a"), Put("own/b", nil)},
		{Put("own/b", nil), Put("other", nil)},
		{Put("other", nil)},
	} {
		resolved(t, s, Txn{Then: ops})
	}
	const newest = "1.5 other:3 own/b:3 1.6 other:4] <nil>"
	for _, test := range []struct {
		prefix string
		since  Rev
		want   string
	}{
		{"", Rev{}, "[1.1 own/a:1 1.3 own/a:2 1.4 own/a:0 own/b:1 " + newest},
		{"", Rev{1, 3}, "[1.4 own/a:0 own/b:1 " + newest},
		{"", Rev{1, 4}, "[" + newest},
		{"own/b", Rev{1, 0}, "[1.4 own/a:0 own/b:1 1.5 other:3 own/b:3] <nil>"},
		{"", Rev{1, 5}, "[1.6 other:4] <nil>"},
		{"", Rev{0, 9}, "revision 0.9 is no longer kept, the oldest is 1.0"},
		{"", Rev{1, 7}, ErrFuture.Error()},
	} {
		wantText(t, test.since.String(), summary(s.Archive().History(test.prefix, test.since)), test.want)
	}
	if got := len(s.now.Load().archive.changes); got != 4 {
		t.Errorf("%d changes count towards the archive's limit; want only the 4 of selected entries", got)
	}
	_, err := s.Archive().At(Rev{1, 7})
	wantError(t, "At", err, ErrFuture)
	for rev := range uint64(6) {
		if got := s.Archive().Previous(Rev{1, rev + 1}); got != (Rev{1, rev}) {
			t.Errorf("revision %d follows %s", rev+1, got)
		}
	}
}

func TestArchiveIsKeptOnlyIfASnapshotContinuesIt(t *testing.T) {
	grown := func(from Head, keys ...Key) *Snapshot {
		s := storeAt(from)
		for _, key := range keys {
			put(t, s, key, nil)
		}
		return s.Snapshot()
	}
	first := grown(start, "own/a")
	for name, test := range map[string]struct {
		next   *Snapshot
		oldest Rev
	}{
		"the same state":             {grown(start, "own/a", "own/a"), Rev{1, 1}},
		"a later state":              {grown(start, "own/a", "own/a", "own/a"), Rev{1, 1}},
		"another cluster":            {grown(genesis(1, [16]byte{8}), "own/a", "own/a", "own/a"), Rev{1, 3}},
		"another change, at the end": {grown(start, "own/a", "own/b", "own/a"), Rev{1, 3}},
		"the same revision":          {&Snapshot{view: View{head: Head{Rev: Rev{1, 2}, EpochID: start.EpochID}}}, Rev{1, 2}},
	} {
		s := openStore(t, Options{Archived: isOwn})
		noError(t, s.RestoreOver(s.View().Head(), first))
		put(t, s, "own/a", nil)
		noError(t, s.RestoreOver(s.View().Head(), test.next))
		commits, err := s.Archive().History("", Rev{})
		if got := s.Archive().Oldest(); got != test.oldest || err != nil || uint64(len(commits)) != s.View().Rev().Rev-got.Rev {
			t.Errorf("%s: the archive begins at %s with %s; want %s", name, got, summary(commits, err), test.oldest)
		}
		if got := s.Archive().Previous(s.View().Rev()); got != s.View().Rev().Previous() {
			t.Errorf("%s: the previous revision is %s", name, got)
		}
	}
}

// An earlier release doesn't update the archive when it restores another history with the same revisions.
func TestArchiveOfAnotherHistoryIsNotLoaded(t *testing.T) {
	u := newUnreliable(t, Options{Archived: isOwn})
	other := grownStore(t, u.View().Head(), 1)
	put(t, u.Store, "own/a", nil)
	noError(t, u.Close())
	earlier := openStore(t, Options{Path: u.options.Path})
	noError(t, earlier.Restore(other.Snapshot()), earlier.Close())
	for _, want := range []string{"[] <nil>", "[1.2 own/b:1] <nil>"} {
		s := openStore(t, u.options)
		wantText(t, "the archive", summary(s.Archive().History("", Rev{})), want)
		put(t, s, "own/b", nil)
		noError(t, s.Close())
	}
}

func TestDamagedArchiveIsNamed(t *testing.T) {
	u := newUnreliable(t, Options{Archived: isOwn})
	put(t, u.Store, "own/a", nil)
	name := revName(u.View().Rev())
	for _, test := range []struct {
		bucket, name, record []byte
		want                 string
	}{
		{bucketMeta, archiveSuperblockName, []byte("damaged"), "the superblock of the archive does not match its checksum"},
		{bucketMeta, archiveSuperblockName, seal(archiveVersion+1, archiveSuperblockName, nil), "newer version"},
		{bucketArchive, name, []byte("damaged"), "of the archive does not match its checksum"},
		{bucketArchive, name, seal(archiveVersion, name, nil), "of the archive is cut short"},
	} {
		o := u.options
		o.Path = copyOf(t, o.Path)
		rewrite(t, o.Path, func(tx *bolt.Tx) error { return tx.Bucket(test.bucket).Put(test.name, test.record) })
		_, err := Open(o)
		wantText(t, "Open", err, test.want)
		if !errors.As(err, new(*CorruptError)) && !strings.Contains(test.want, "newer") {
			t.Errorf("got %v; want a *CorruptError", err)
		}
	}
}

func TestArchiveHoldsExactlyItsLimitOfBytes(t *testing.T) {
	for bytes, want := range map[int64]int{archiveBytes - stepOverhead: 2, archiveBytes - stepOverhead + 1: 1} {
		a := archive{changes: []archivedChange{{step: new(step)}}, bytes: bytes}
		if got := len(a.with(archivedChange{step: new(step)}).changes); got != want {
			t.Errorf("after %d bytes: %d changes; want %d", bytes, got, want)
		}
	}
}
