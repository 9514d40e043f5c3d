package ephemeral

import (
	"errors"
	"maps"
	"testing"
)

// After a power failure, a node has all keys before it reaches any other node: those of other nodes as orphaned,
// its own as pending.
func TestOwnedKeysSurviveRestart(t *testing.T) {
	d := &disk{values: map[string][]byte{}}
	other, of := ownerNode(t, "b")
	announce(t, of, instance+"b1", "1")
	announce(t, of, instance+"b2", "1")
	if err := of.PutDraining(instance+"b2", []byte("1")); err != nil {
		t.Fatal(err)
	}
	s := startNode(t, d)
	own, err := s.Own("a")
	if err != nil {
		t.Fatal(err)
	}
	first, err := own.Begin(0)
	if err != nil {
		t.Fatal(err)
	}
	s.SetOwner("b", Active)
	pull(t, s, other)
	announce(t, own, instance+"a1", "1")
	announce(t, own, instance+"a2", "1")
	announce(t, own, instance+"gone", "1")
	if err := errors.Join(s.KeepOwned(), own.Withdraw(instance+"gone"), s.KeepOwned()); err != nil {
		t.Fatal(err)
	}
	before := s.values()
	s = startNode(t, d)
	if got := s.values(); !maps.Equal(got, before) || len(got) != 4 {
		t.Errorf("the visible keys are %v; want %v", got, before)
	}
	if b2 := s.shown[instance+"b2"]; !b2.Orphaned || !b2.Draining || b2.Owner != "b" {
		t.Errorf("b2 is %+v", b2)
	}
	if s.OwnerDigest() == 0 {
		t.Error("the digest lacks the stored keys")
	}
	if own, err = s.Own("a"); err != nil {
		t.Fatal(err)
	}
	if len(own.Pending()) != 2 || own.Mark().Incarnation != 0 || len(s.values()) != 4 {
		t.Errorf("the pending keys are %q at %v", own.Pending(), own.Mark())
	}
	second, err := own.Begin(0)
	if err != nil || second <= first {
		t.Errorf("incarnation %d after %d: %v", second, first, err)
	}
	announce(t, own, instance+"a1", "1") // reclaimed with the same value
	if err := own.DropPending(); err != nil {
		t.Fatal(err)
	}
	if _, there := s.shown[instance+"a2"]; there || len(s.values()) != 3 {
		t.Errorf("after DropPending: %v", s.values())
	}
	// Other nodes replace the keys in one step, so that none is missing in between.
	pull(t, other, s)
	if got, _ := markOf(other, "a"); got.Mark.Incarnation != second || got.Keys != 1 {
		t.Errorf("the other node has %+v", got)
	}
}

// An incarnation is on disk before other nodes can learn it, and is never used twice.
func TestIncarnationIsSyncedBeforeUse(t *testing.T) {
	d := &disk{values: map[string][]byte{}}
	s := startNode(t, d)
	own, err := s.Own("a")
	if err != nil {
		t.Fatal(err)
	}
	d.failure = errors.New("no disk")
	if _, err := own.Begin(7); err == nil || own.Mark().Incarnation != 0 || s.MadeOwned() != nil || s.OwnerDigest() != 0 {
		t.Fatalf("without a disk: %v, at %v", err, own.Mark())
	}
	d.failure = nil
	s = startNode(t, d)
	if own, err = s.Own("a"); err != nil {
		t.Fatal(err)
	}
	eighth, err := own.Begin(7)
	if err != nil || eighth <= 7 {
		t.Fatalf("Begin(7) returned incarnation %d: %v", eighth, err)
	}
	// A crash before KeepOwned.
	s = startNode(t, d)
	if own, err = s.Own("a"); err != nil {
		t.Fatal(err)
	}
	if got, err := own.Begin(0); err != nil || got <= eighth {
		t.Fatalf("after incarnation %d, Begin returned %d: %v", eighth, got, err)
	}
	if _, err := s.Own("b"); !errors.Is(err, ErrOtherOwner) {
		t.Errorf("a second owner: %v", err)
	}
}

// The floor of a purged owner is stored, so that its keys do not return after a restart.
func TestFloorSurvivesRestart(t *testing.T) {
	d := &disk{values: map[string][]byte{}}
	other, of := ownerNode(t, "b")
	announce(t, of, instance+"b", "1")
	s := startNode(t, d)
	pull(t, s, other)
	if err := s.KeepOwned(); err != nil {
		t.Fatal(err)
	}
	s.PurgeOwner("b")
	if err := s.KeepOwned(); err != nil {
		t.Fatal(err)
	}
	s = startNode(t, d)
	if got := s.values(); len(got) > 0 || s.OwnerDigest() != 0 {
		t.Errorf("the visible keys are %v", got)
	}
	if _, behind, err := s.OwnerDelta(other.OwnerVector()); behind || err != nil {
		t.Errorf("the node requests the purged keys: %v", err)
	}
	pull(t, s, other)
	if got := s.values(); len(got) > 0 {
		t.Errorf("after a replay the visible keys are %v", got)
	}
}
