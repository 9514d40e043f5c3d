package kv

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
)

// keysOf returns a put for each of n keys that have 8 bytes.
func keysOf(n int) (ops []Op) {
	for i := range n {
		ops = append(ops, Put(Key(fmt.Sprintf("k%07d", i)), nil))
	}
	return ops
}

// What a store accepts must also reach other nodes, in a snapshot, and programs that have a mirror.
func TestLargestEntryAndRequestCanBePassedOn(t *testing.T) {
	s := storeAt(start)
	key, id := Key(strings.Repeat("k", MaxKeyBytes)), strings.Repeat("i", MaxIDBytes)
	resolved(t, s, Txn{By: strings.Repeat("b", MaxAuthorBytes), Message: strings.Repeat("m", MaxMessageBytes), Then: []Op{Put(key, make([]byte, MaxValueBytes))}})
	resolved(t, s, Txn{ID: id, Then: keysOf(maxKeptChanged / 8)})
	resolved(t, s, Txn{ID: "more", Then: keysOf(maxKeptChanged/8 + 1)})
	other := storeAt(start)
	noError(t, other.Restore(readSnapshotBytes(t, writeSnapshot(t, s.Snapshot()))))
	for id, want := range map[string]int{id: maxKeptChanged / 8, "more": 0} {
		if result, ok := other.Committed(id); !ok || len(result.Changed) != want {
			t.Errorf("%.4s: %d changed keys, %t; want %d", id, len(result.Changed), ok, want)
		}
	}
	noError(t, NewMirror().Replace(s.View().Rev(), start.EpochID, slices.Collect(other.View().Under(""))))
}

func TestSnapshotLimitsAreExact(t *testing.T) {
	_, err := DecodeSnapshotHead(snapshotPrefix{requests: KeptRequests}.encode())
	noError(t, err)
	prefix := snapshotPrefix{}.encode()
	_, err = DecodeSnapshotHead(prefix[:SnapshotPrefixBytes-1])
	wantText(t, "a short prefix", err, "cut short")
	prefix[len(snapshotMagic)] = 0
	_, err = DecodeSnapshotHead(prefix)
	wantText(t, "version 0", err, "it has no version")
	for size, want := range map[int]string{maxRecordBytes: "has bytes after its end", maxRecordBytes + 1: "are possible"} {
		_, err := ReadSnapshot(bytes.NewReader(forged(snapshotPrefix{entries: 1}, make([]byte, size))))
		wantText(t, "a large record", err, want)
	}
	for size, want := range map[int]string{10: "<nil>", 11: "the snapshot's size in bytes"} {
		w := snapshotWriter{to: io.Discard, sum: sha256.New(), written: MaxSnapshotBytes - snapshotSumBytes - 10}
		w.encoder.Raw(make([]byte, size))
		_, err := w.end()
		wantText(t, "writing", err, want)
	}
	stream := forged(snapshotPrefix{})
	for left, want := range map[int]string{len(stream): "<nil>", len(stream) - 1: "it has more than"} {
		r := newSnapshotReader(bytes.NewReader(stream), View{})
		r.left = int64(left)
		_, err := r.snapshot()
		wantText(t, "reading", err, want)
	}
}

// largestWrite records the size of the largest write.
type largestWrite int

func (l *largestWrite) Write(b []byte) (int, error) {
	*l = max(*l, largestWrite(len(b)))
	return len(b), nil
}

func TestSnapshotsTakeLittleMemory(t *testing.T) {
	s := storeAt(start)
	for i := range 8 {
		put(t, s, Key(fmt.Sprint(i)), make([]byte, flushBytes/2))
	}
	var largest largestWrite
	_, err := s.Snapshot().WriteTo(&largest)
	if err != nil || largest < flushBytes || largest > 2*flushBytes {
		t.Errorf("the largest write has %d bytes, %v", largest, err)
	}
	read, err := s.ReadSnapshot(bytes.NewReader(writeSnapshot(t, s.Snapshot())))
	if err != nil || read.View().find("0") != s.View().find("0") {
		t.Errorf("an entry that the store has is not shared, %v", err)
	}
}

func TestLoadedHistorySharesValuesWithTheView(t *testing.T) {
	u := newUnreliable(t, Options{})
	put(t, u.Store, "a", []byte("value"))
	loaded := contentOf(t, u.crashed())
	if &loaded.History[0].Effects[0].Entry.Value[0] != &loaded.Keys["a"].Value[0] {
		t.Error("the value is in memory twice")
	}
}

func TestHistoryBytesCountOldAndNewValues(t *testing.T) {
	const first = 2*stepOverhead + len("request 1.1") + len("a") + 100
	const both = int64(first + first + 100)
	for limit, want := range map[int64]int{both: 2, both - 1: 1} {
		s := openStore(t, Options{HistoryBytes: limit})
		put(t, s, "a", make([]byte, 100))
		put(t, s, "a", make([]byte, 100))
		if got := len(contentOf(t, s).History); got != want {
			t.Errorf("with %d bytes: %d commits; want %d", limit, got, want)
		}
	}
}

func TestTrailRemembersTwoFullGenerations(t *testing.T) {
	var tr trail
	for i, keys := range []int{maxTrailKeys - 1, 1, maxTrailKeys} {
		tr = tr.extend(Hash{byte(i)}, make([]Key, keys))
	}
	_, full := tr.since(Hash{0}, Hash{3})
	_, beyond := tr.extend(Hash{3}, make([]Key, 1)).since(Hash{1}, Hash{4})
	if !full || beyond {
		t.Errorf("remembered at the limit: %t; beyond it: %t", full, beyond)
	}
}

func TestComparesOutsideTheirRange(t *testing.T) {
	large := slices.Repeat([]Compare{{Key: "a", Value: make([]byte, MaxValueBytes)}}, MaxTxnBytes/MaxValueBytes)
	for want, compares := range map[string][]Compare{
		"unknown target -1":  {{Key: "a", Target: TargetModRev - 1}},
		"unknown target 4":   {{Key: "a", Target: TargetAbsent + 1}},
		"unknown operator 4": {{Key: "a", Op: Greater + 1}},
		"the size in bytes":  large,
	} {
		_, _, err := View{}.Resolve(Txn{Compare: compares})
		wantText(t, "Resolve", err, want)
	}
}

func TestEntriesThatDifferInOneField(t *testing.T) {
	entry := exampleStep().commit.entry(Effect{})
	for i, change := range []func(*Entry){
		func(*Entry) {},
		func(e *Entry) { e.CreateRev.Rev++ },
		func(e *Entry) { e.ModRev.Rev++ },
		func(e *Entry) { e.Version++ },
		func(e *Entry) { e.By += "x" },
		func(e *Entry) { e.Message += "x" },
		func(e *Entry) { e.At = e.At.Add(1) },
		func(e *Entry) { e.Value = []byte("x") },
	} {
		other := entry
		change(&other)
		if entry.same(&other) != (i == 0) {
			t.Errorf("change %d: same is %t", i, i != 0)
		}
	}
}

func TestCommitRevNeedsOnlyTheBeginning(t *testing.T) {
	commit := exampleStep().commit
	b := AppendCommit(nil, commit)
	if rev, ok := CommitRev(b[:len(b)-1]); !ok || rev != commit.Rev {
		t.Errorf("got %s, %t; want %s", rev, ok, commit.Rev)
	}
	for i, bad := range [][]byte{b[:20], append([]byte{commitVersion + 1}, b[1:]...)} {
		if _, ok := CommitRev(bad); ok {
			t.Errorf("%d: an unreadable commit has a revision", i)
		}
	}
}

func TestHasOwnedComparesViewsOfOneStore(t *testing.T) {
	s, own := ownerStore(t, "n1")
	other, otherOwn := ownerStore(t, "n2")
	views := []View{s.View()}
	for _, value := range []string{"1", "2"} {
		announce(t, own, instance+"a", value)
		views = append(views, s.View())
	}
	announce(t, otherOwn, instance+"a", "1")
	for i, a := range views {
		for j, b := range views {
			if a.HasOwned(b) != (i >= j) || a.HasOwned(other.View()) {
				t.Errorf("view %d has those of view %d: %t; of another store: %t", i, j, a.HasOwned(b), a.HasOwned(other.View()))
			}
		}
	}
}

func TestEditDoesNotChangeTheTreeThatItHasReturned(t *testing.T) {
	edit := tree{}.edit()
	edit.set(&Entry{Key: "a"})
	first := edit.done()
	edit.set(&Entry{Key: "b"})
	if first.get("b") != nil || edit.get("b") == nil {
		t.Error("the later entry must be only in the edit")
	}
}
