package gossip

import (
	"bytes"
	"testing"

	"grapevine/kv"
)

// Any member can change the raft index of a commit or snapshot that it forwards.
func TestOperatorsBesideRaftKeepTheIndex(t *testing.T) {
	open := func() *kv.Store {
		store, err := kv.Open(kv.Options{})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { store.Close() })
		return store
	}
	source, store := open(), open()
	write := func(index uint64) kv.Commit {
		commit, _, err := source.View().Resolve(kv.Txn{Then: []kv.Op{kv.Put("app/a", []byte{byte(source.View().Rev().Rev)})}})
		commit.Index = index
		if err != nil || source.Merge(commit) != nil {
			t.Fatal("can't write", err)
		}
		return commit
	}
	write(7)
	if err := store.Restore(source.Snapshot()); err != nil {
		t.Fatal(err)
	}
	stream := OperatorsBesideRaft(store, func(kv.Head) error { return nil })
	check := func(what string, err error) {
		t.Helper()
		if head := store.View().Head(); err != nil || head.Hash != source.View().Head().Hash || head.Index != 7 {
			t.Errorf("after %s: revision %s with index %d, %v; want %s with index 7", what, head.Rev, head.Index, err, source.View().Rev())
		}
	}
	check("a commit", stream.Apply([][]byte{kv.AppendCommit(nil, write(1<<60))}))

	write(1 << 61)
	var snapshot bytes.Buffer
	if _, err := source.Snapshot().WriteTo(&snapshot); err != nil {
		t.Fatal(err)
	}
	check("a snapshot", stream.Restore(&snapshot, func(kv.Head) error { return nil }))
}

// Each digest of a node that is behind asks for its next commit, which may have megabytes.
func TestRepeatedDeltaEncodesItsCommitOnce(t *testing.T) {
	store, err := kv.Open(kv.Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer store.Close()
	var heads []kv.Head
	for i := range byte(3) {
		commit, _, err := store.View().Resolve(kv.Txn{Then: []kv.Op{kv.Put("app/a", []byte{i})}})
		if err != nil || store.Merge(commit) != nil {
			t.Fatal("can't write", err)
		}
		heads = append(heads, store.View().Head())
	}
	stream := Operators(store, func(kv.Head) error { return nil })
	next := func() []byte {
		changes, upTo, err := stream.Delta(heads[0], 1)
		if err != nil || len(changes) != 1 || upTo.Hash != heads[1].Hash {
			t.Fatalf("%d changes up to %s, %v; want one up to %s", len(changes), upTo.Rev, err, heads[1].Rev)
		}
		return changes[0]
	}
	first := next()
	if second := next(); &first[0] != &second[0] {
		t.Error("the commit was encoded again")
	}
}
