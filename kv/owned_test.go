package kv

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"path/filepath"
	"reflect"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/internal/testing/testseed"
	"grapevine/kv/ephemeral"
)

const instance = Key("gateway/instances/shop/")

// ownerStore returns a store in memory, and the writer of its owner's keys.
func ownerStore(t *testing.T, owner OwnerID) (*Store, *Own) {
	t.Helper()
	s := openStore(t, Options{})
	own, err := s.Own(owner)
	if err != nil {
		t.Fatal(err)
	}
	return s, own
}

func announce(t *testing.T, own *Own, key Key, value string) {
	t.Helper()
	if err := own.Put(key, []byte(value)); err != nil {
		t.Fatal(err)
	}
}

// ownedValues returns the keys under gateway, with their values.
func ownedValues(s *Store) map[Key]string {
	keys := map[Key]string{}
	for entry := range s.View().Under("gateway") {
		keys[entry.Key] = string(entry.Value)
	}
	return keys
}

// The view has the entries that were published last. ChangedSince and a watcher report every change.
func TestViewFollowsOwnedKeys(t *testing.T) {
	for seed := range testseed.Each(t, 200) {
		r := rand.New(rand.NewPCG(seed, 1))
		s := openStore(t, Options{})
		before, w := s.Follow("gateway")
		model, seen := map[Key]ephemeral.Entry{}, map[Key]string{}
		for step := range uint64(30) {
			changed := map[Key]bool{}
			var entries []ephemeral.Entry
			for range r.IntN(4) {
				e := ephemeral.Entry{Key: instance + Key('a'+rune(r.IntN(6)))}
				if r.IntN(3) > 0 {
					e.Value = fmt.Append(nil, step)
					e.Ownership = Ownership{Owner: "n1", Mark: OwnerMark{Incarnation: 1, Seq: step + 1}, Orphaned: r.IntN(2) == 0}
				}
				if old := model[e.Key]; old.Ownership != e.Ownership {
					changed[e.Key] = true
				}
				if model[e.Key] = e; e.Owner == "" {
					delete(model, e.Key)
				}
				entries = append(entries, e)
			}
			s.publishOwned(slices.Values(entries))
			now := s.View()
			if now.LenOwned() != len(model) {
				t.Fatalf("seed %d: %d keys, want %d", seed, now.LenOwned(), len(model))
			}
			for key, want := range model {
				if got, there := now.Get(key); !there || *got.Own != want.Ownership || string(got.Value) != string(want.Value) || got.By != "n1" {
					t.Fatalf("seed %d: %s is %+v, want %+v", seed, key, got, want)
				}
			}
			if got, ok := now.ChangedSince(before); !ok || !slices.Equal(got, slices.Sorted(maps.Keys(changed))) {
				t.Fatalf("seed %d: changed %v, want %v", seed, got, changed)
			}
			for _, e := range w.ownedEvents(now.own) {
				if seen[e.Entry.Key] = string(e.Entry.Value); e.Type == EventDelete {
					delete(seen, e.Entry.Key)
				}
			}
			if got := ownedValues(s); !maps.Equal(got, seen) {
				t.Fatalf("seed %d: a watcher has %v, the store has %v", seed, seen, got)
			}
			before = now
		}
	}
}

// Ephemeral keys are stored in the file. After a restart they are shown as orphaned.
func TestStoreKeepsOwnedKeys(t *testing.T) {
	path := filepath.Join(t.TempDir(), "kv.db")
	s := openStore(t, Options{Path: path})
	own, err := s.Own("a")
	if err != nil {
		t.Fatal(err)
	}
	announce(t, own, instance+"one", "1")
	if err := errors.Join(s.KeepOwned(), s.Close()); err != nil {
		t.Fatal(err)
	}
	entry, _ := openStore(t, Options{Path: path}).View().Get(instance + "one")
	if string(entry.Value) != "1" || entry.Own == nil || !entry.Own.Orphaned {
		t.Errorf("got %+v", entry)
	}
}

// Operators can't write ephemeral keys, and a range delete does not delete them.
func TestOwnerChangeIsDecodedUnchanged(t *testing.T) {
	change := ephemeral.Change{Owner: "node1", Incarnation: 1, Seq: 1, Ops: []ephemeral.Op{{Seq: 1, Key: instance + "1", Value: []byte("here")}}}
	got, err := ephemeral.DecodeChange(ephemeral.AppendChange(nil, change))
	if err != nil || !reflect.DeepEqual(got, change) {
		t.Errorf("got %+v, %v; want %+v", got, err, change)
	}
}

func TestOperatorsCannotWriteOwnedKeys(t *testing.T) {
	s, own := ownerStore(t, "a")
	announce(t, own, instance+"one", "1")
	var refused *KeyError
	for _, txn := range []Txn{{Then: []Op{Put(instance+"one", nil)}}, {Then: []Op{Delete("gateway/nodes/a")}}, {Else: []Op{Put("gateway/health/a/b/c", nil)}}} {
		if _, _, err := s.View().Resolve(txn); !errors.As(err, &refused) {
			t.Errorf("%+v: %v", txn, err)
		}
	}
	for _, key := range []Key{"gateway/routes/x", "app", "gateway/instances", "gateway/nodesx/a", "gateway"} {
		if err := own.Put(key, nil); !errors.As(err, &refused) {
			t.Errorf("an owner can write %q: %v", key, err)
		}
	}
	put(t, s, "gateway/routes/x", []byte("2"))
	before := s.View()
	commit, _, err := before.Resolve(Txn{Then: []Op{DeleteRange("gateway")}})
	if err != nil {
		t.Fatal(err)
	}
	if err := s.Merge(commit); err != nil {
		t.Fatal(err)
	}
	if got := ownedValues(s); len(got) != 1 || got[instance+"one"] != "1" {
		t.Errorf("after a delete of gateway: %v", got)
	}
	if keys, ok := s.View().ChangedSince(before); !ok || len(keys) != 1 || keys[0] != "gateway/routes/x" {
		t.Errorf("changed: %q, %v", keys, ok)
	}
}

// A view contains both kinds of keys, sorted together, and knows the changes to both.
func TestViewIncludesOwnedKeys(t *testing.T) {
	s, own := ownerStore(t, "a")
	start := s.View()
	for i := range 5 {
		put(t, s, Key(fmt.Sprintf("gateway/%c", 'a'+5*i)), nil)
	}
	announce(t, own, "gateway/nodes/a", "1")
	announce(t, own, instance+"one", "1")
	put(t, s, "gateway/instances", nil)
	put(t, s, "gateway/instances-x", nil)
	var keys []Key
	for entry := range s.View().Under("gateway") {
		keys = append(keys, entry.Key)
	}
	want := []Key{"gateway/a", "gateway/f", "gateway/instances", "gateway/instances-x", instance + "one", "gateway/k", "gateway/nodes/a", "gateway/p", "gateway/u"}
	if fmt.Sprint(keys) != fmt.Sprint(want) {
		t.Errorf("got %q; want %q", keys, want)
	}
	keys = nil
	for entry := range s.View().Under("gateway/instances") {
		keys = append(keys, entry.Key)
	}
	if len(keys) != 2 || keys[1] != instance+"one" {
		t.Errorf("under gateway/instances: %q", keys)
	}
	if changed, ok := s.View().ChangedSince(start); !ok || fmt.Sprint(changed) != fmt.Sprint(want) {
		t.Errorf("changed %q %v", changed, ok)
	}
	if s.View().Len() != 7 || s.View().LenOwned() != 2 || s.View().Is(start) || !s.View().Is(s.View()) {
		t.Errorf("%d and %d keys", s.View().Len(), s.View().LenOwned())
	}
	past, err := s.At(s.View().Rev())
	if err != nil || past.LenOwned() != 0 {
		t.Errorf("a past view has %d ephemeral keys, want none: %v", past.LenOwned(), err)
	}
}

// A watcher gets events for both kinds of keys, and for the keys of an owner whose state changed.
func TestWatchOfOwned(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, own := ownerStore(t, "a")
		announce(t, own, instance+"old", "0")
		w, err := s.Watch("gateway", Rev{})
		if err != nil {
			t.Fatal(err)
		}
		next := func() Batch {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			batch, err := w.Next(ctx)
			if err != nil {
				t.Fatal(err)
			}
			return batch
		}
		go func() {
			announce(t, own, instance+"one", "1")
		}()
		if b := next(); len(b.Events) != 1 || b.Events[0].Entry.Key != instance+"one" || b.Rev != s.View().Rev() {
			t.Errorf("got %+v", b)
		}
		put(t, s, "gateway/routes/r", nil)
		if err := own.Withdraw(instance+"one", instance+"old"); err != nil {
			t.Fatal(err)
		}
		if b := next(); b.Rev.Rev != 1 || b.Events[0].Entry.Key != "gateway/routes/r" {
			t.Errorf("got %+v", b)
		}
		if b := next(); len(b.Events) != 2 || b.Events[0].Type != EventDelete || b.Events[0].Entry.By != "a" {
			t.Errorf("got %+v", b)
		}
		// A watcher that resumes from a revision gets all existing keys, and the deletes.
		announce(t, own, instance+"two", "2")
		if w, err = s.Watch(string(instance), Rev{Epoch: 1, Rev: 1}); err != nil {
			t.Fatal(err)
		}
		if b := next(); len(b.Events) != 3 || b.Events[2].Entry.Key != instance+"two" || b.Events[0].Type != EventDelete {
			t.Errorf("got %+v", b)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if b, err := w.Next(ctx); err == nil {
			t.Errorf("without a change the watcher got %+v", b)
		}
	})
}

// ChangedSince finds changed ephemeral keys even if there were too many changes to remember, because it then
// compares the views.
func TestChangedSinceOfManyOwnedChanges(t *testing.T) {
	s, own := ownerStore(t, "node1")
	key := func(i int) Key { return Key(fmt.Sprintf("gateway/instances/r/%04d", i)) }
	put := func(i int, value string) { announce(t, own, key(i), value) }
	for i := range 10 {
		put(i, "old")
	}
	before := s.View()
	for n := range 3 * maxTrailCommits {
		put(3, fmt.Sprint(n))
	}
	if err := own.Withdraw(key(5)); err != nil {
		t.Fatal(err)
	}
	put(11, "new")
	now := s.View()
	keys, ok := now.ChangedSince(before)
	if want := []Key{key(3), key(5), key(11)}; !ok || !slices.Equal(keys, want) {
		t.Errorf("%v, %t; want %v", keys, ok, want)
	}
	if !now.HasOwned(before) || before.HasOwned(now) || !now.HasOwned(View{}) || !now.HasOwned(now) {
		t.Error("the later view must include the earlier one, and not the reverse")
	}
	if mark, known := s.OwnerMark("node1"); !known || mark != own.Mark() {
		t.Errorf("mark %v, %t; want %v", mark, known, own.Mark())
	}
	if _, known := s.OwnerMark("nobody"); known {
		t.Error("an unknown owner has a mark")
	}
}
