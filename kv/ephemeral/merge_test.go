package ephemeral

import (
	"fmt"
	"testing"
)

// These are the rows of the merge table in docs/design/replication.md#ephemeral-keys. Before each, the store has the
// changes of the owner o up to incarnation 3, seq 4.
func TestOwnedMergeTable(t *testing.T) {
	op := func(seq uint64, key Key) Op { return Op{Seq: seq, Key: key, Value: []byte("new")} }
	for _, tt := range []struct {
		row       string
		change    Change
		self      bool // the store belongs to o
		purged    bool // o was purged
		alive     bool // o is alive
		gap, bad  bool
		want      Mark // the owner's mark after the merge
		wantKeys  int
		disputed  Mark
		wantFresh bool
	}{
		{row: "older incarnation", change: Change{Owner: "o", Incarnation: 2, From: 4, Seq: 9, Ops: []Op{op(9, instance+"x")}}, want: Mark{3, 4}, wantKeys: 2},
		{row: "older incarnation, whole", change: Change{Owner: "o", Incarnation: 2, Seq: 9, Ops: []Op{op(9, instance+"x")}}, want: Mark{3, 4}, wantKeys: 2},
		{row: "newer incarnation, part", change: Change{Owner: "o", Incarnation: 4, From: 1, Seq: 2, Ops: []Op{op(2, instance+"x")}}, gap: true, want: Mark{3, 4}, wantKeys: 2},
		{row: "newer incarnation, whole", change: Change{Owner: "o", Incarnation: 4, Seq: 1, Ops: []Op{op(1, instance+"x")}}, want: Mark{4, 1}, wantKeys: 1, wantFresh: true},
		{row: "newer incarnation, its first changes", change: Change{Owner: "o", Incarnation: 4, Seq: 3, Ops: []Op{op(1, instance+"x"), op(2, instance+"y"), {Seq: 3, Key: instance + "x", Deleted: true}}}, want: Mark{4, 3}, wantKeys: 1, wantFresh: true},
		{row: "newer incarnation without keys", change: Change{Owner: "o", Incarnation: 4}, want: Mark{4, 0}, wantKeys: 0, wantFresh: true},
		{row: "next", change: Change{Owner: "o", Incarnation: 3, From: 4, Seq: 5, Ops: []Op{op(5, instance+"x")}}, want: Mark{3, 5}, wantKeys: 3, wantFresh: true},
		{row: "overlapping", change: Change{Owner: "o", Incarnation: 3, From: 2, Seq: 5, Ops: []Op{{Seq: 4, Key: instance + "b", Deleted: true}, op(5, instance+"x")}}, want: Mark{3, 5}, wantKeys: 3, wantFresh: true},
		{row: "duplicate", change: Change{Owner: "o", Incarnation: 3, From: 3, Seq: 4, Ops: []Op{op(4, instance+"x")}}, want: Mark{3, 4}, wantKeys: 2},
		{row: "duplicate whole", change: Change{Owner: "o", Incarnation: 3, Seq: 4, Ops: []Op{op(4, instance+"x")}}, want: Mark{3, 4}, wantKeys: 2},
		{row: "gap", change: Change{Owner: "o", Incarnation: 3, From: 5, Seq: 6, Ops: []Op{op(6, instance+"x")}}, gap: true, want: Mark{3, 4}, wantKeys: 2},
		{row: "whole in place of a gap", change: Change{Owner: "o", Incarnation: 3, Seq: 9, Ops: []Op{op(9, instance+"x")}}, want: Mark{3, 9}, wantKeys: 1, wantFresh: true},
		{row: "this node's keys, higher incarnation", self: true, change: Change{Owner: "o", Incarnation: 9, Seq: 1, Ops: []Op{op(1, instance+"x")}}, want: Mark{3, 4}, wantKeys: 2, disputed: Mark{9, 1}},
		{row: "this node's keys, unknown seq", self: true, change: Change{Owner: "o", Incarnation: 3, From: 4, Seq: 5, Ops: []Op{op(5, instance+"x")}}, want: Mark{3, 4}, wantKeys: 2, disputed: Mark{3, 5}},
		{row: "this node's keys, older incarnation", self: true, change: Change{Owner: "o", Incarnation: 2, Seq: 5, Ops: []Op{op(5, instance+"x")}}, want: Mark{3, 4}, wantKeys: 2},
		{row: "below the floor", purged: true, alive: true, change: Change{Owner: "o", Incarnation: 3, Seq: 3, Ops: []Op{op(3, instance+"x")}}, want: Mark{3, 4}},
		{row: "at the floor", purged: true, change: Change{Owner: "o", Incarnation: 3, Seq: 4, Ops: []Op{op(3, instance+"x")}}, want: Mark{3, 4}},
		{row: "at the floor, owner alive", purged: true, alive: true, change: Change{Owner: "o", Incarnation: 3, Seq: 4, Ops: []Op{op(3, instance+"x")}}, want: Mark{3, 4}, wantKeys: 1, wantFresh: true},
		{row: "one change above the floor", purged: true, change: Change{Owner: "o", Incarnation: 3, From: 4, Seq: 5, Ops: []Op{op(5, instance+"x")}}, gap: true, want: Mark{3, 4}},
		{row: "whole list above the floor", purged: true, change: Change{Owner: "o", Incarnation: 3, Seq: 5, Ops: []Op{op(5, instance+"x")}}, want: Mark{3, 5}, wantKeys: 1, wantFresh: true},
		{row: "an operator's key", change: Change{Owner: "o", Incarnation: 3, From: 4, Seq: 5, Ops: []Op{op(5, "gateway/routes/x")}}, bad: true, want: Mark{3, 4}, wantKeys: 2},
		{row: "value too large", change: Change{Owner: "o", Incarnation: 3, From: 4, Seq: 5, Ops: []Op{{Seq: 5, Key: instance + "x", Value: make([]byte, MaxValueBytes+1)}}}, bad: true, want: Mark{3, 4}, wantKeys: 2},
		{row: "out of order", change: Change{Owner: "o", Incarnation: 3, From: 4, Seq: 6, Ops: []Op{op(6, instance+"x"), op(5, instance+"y")}}, bad: true, want: Mark{3, 4}, wantKeys: 2},
		{row: "operation after the end", change: Change{Owner: "o", Incarnation: 3, From: 4, Seq: 5, Ops: []Op{op(6, instance+"x")}}, bad: true, want: Mark{3, 4}, wantKeys: 2},
		{row: "incarnation 0", change: Change{Owner: "o", From: 4, Seq: 5, Ops: []Op{op(5, instance+"x")}}, bad: true, want: Mark{3, 4}, wantKeys: 2},
		{row: "invalid owner", change: Change{Owner: "O!", Incarnation: 3, From: 4, Seq: 5}, bad: true, want: Mark{3, 4}, wantKeys: 2},
	} {
		t.Run(tt.row, func(t *testing.T) {
			s, own := ownerNode(t, "o")
			for range 2 {
				if _, err := own.Begin(0); err != nil {
					t.Fatal(err)
				}
			}
			announce(t, own, instance+"a", "1")
			announce(t, own, instance+"c", "1")
			if err := own.Withdraw(instance + "c"); err != nil {
				t.Fatal(err)
			}
			announce(t, own, instance+"b", "1")
			if !tt.self {
				source := s
				s = newNode(t)
				pull(t, s, source)
			}
			if tt.purged {
				s.PurgeOwner("o")
			}
			if tt.alive {
				s.SetOwner("o", Active)
			}
			for _, n := range []*uint64{&tt.change.Incarnation, &tt.want.Incarnation, &tt.disputed.Incarnation} {
				*n <<= startBits
			}
			fresh, gap, err := s.ApplyOwned([][]byte{AppendChange(nil, tt.change)})
			if gap != tt.gap || (err != nil) != tt.bad || (len(fresh) > 0) != tt.wantFresh {
				t.Errorf("%d new, gap %v: %v", len(fresh), gap, err)
			}
			got, _ := markOf(s, "o")
			if got.Mark != tt.want || got.Keys != tt.wantKeys {
				t.Errorf("the owner is at %v with %d keys; want %v with %d", got.Mark, got.Keys, tt.want, tt.wantKeys)
			}
			if tt.self {
				if disputed, _ := own.Disputed(); disputed != tt.disputed {
					t.Errorf("disputed is %v; want %v", disputed, tt.disputed)
				}
			}
		})
	}
}

// If two owners write the same key, both values are kept, and the owners' states and incarnations determine
// which one is shown.
func TestTwoOwnersOfOneKey(t *testing.T) {
	key := instance + "one"
	a, ownA := ownerNode(t, "a")
	b, ownB := ownerNode(t, "b")
	announce(t, ownA, key, "of a")
	announce(t, ownB, key, "of b")
	s := newNode(t)
	pull(t, s, a)
	pull(t, s, b)
	value := func() string {
		return string(s.shown[key].Value)
	}
	for _, tt := range []struct {
		a, b State
		want string
	}{
		{Unlisted, Unlisted, ""},
		{Active, Unlisted, "of a"},
		{Active, Active, "of b"}, // the same incarnation: the higher id
		{Active, Orphaned, "of a"},
		{Hidden, Orphaned, "of b"},
		{Hidden, Hidden, ""},
		{Orphaned, Orphaned, "of b"},
	} {
		s.SetOwner("a", tt.a)
		s.SetOwner("b", tt.b)
		if got := value(); got != tt.want {
			t.Errorf("a is %s, b is %s: the value is %q; want %q", tt.a, tt.b, got, tt.want)
		}
	}
	s.SetOwner("a", Active)
	s.SetOwner("b", Active)
	if _, err := ownA.Begin(0); err != nil {
		t.Fatal(err)
	}
	pull(t, s, a)
	if got := value(); got != "of a" {
		t.Errorf("a has a higher incarnation, but the value is %q", got)
	}
	if err := ownA.Hold(); err != nil {
		t.Fatal(err)
	}
	pull(t, s, a)
	if got := value(); got != "of b" {
		t.Errorf("a has announced a restart, but the value is %q", got)
	}
	if err := ownA.Withdraw(key); err != nil {
		t.Fatal(err)
	}
	pull(t, s, a)
	if got := value(); got != "of b" {
		t.Errorf("a has withdrawn the key, but the value is %q", got)
	}
}

// A store that missed more deletes than the owner remembers gets the complete list of keys instead. It can get
// the list from the owner, or from another store that got it the same way.
func TestForgottenDeletes(t *testing.T) {
	s, own := ownerNode(t, "o")
	const keys, gone = keptDeletes + 400, keptDeletes + 100
	key := func(i int) Key { return instance + Key(fmt.Sprint(i)) }
	for i := range keys {
		announce(t, own, key(i), "1")
	}
	behind, relayed, relay := newNode(t), newNode(t), newNode(t)
	pull(t, behind, s)
	pull(t, relayed, s)
	for i := range gone {
		if err := own.Withdraw(key(i)); err != nil {
			t.Fatal(err)
		}
	}
	pull(t, relay, s)
	announce(t, own, key(0), "2")
	pull(t, relay, s)
	for name, pair := range map[string][2]*node{"from the owner": {behind, s}, "from a store with existing keys only": {relayed, relay}} {
		pull(t, pair[0], pair[1])
		if got := len(pair[0].OwnedBy("o")); got != keys-gone+1 {
			t.Errorf("%s: %d keys; want %d", name, got, keys-gone+1)
		}
		if pair[0].OwnerDigest() != s.OwnerDigest() {
			t.Errorf("%s: the digests differ", name)
		}
	}
}

// A node that lost its disk may reuse an incarnation. Another node may still have keys and a mark from before.
// It must get the complete list of keys and drop the old ones, because the same sequence numbers now stand for
// other changes.
func TestReusedIncarnation(t *testing.T) {
	follower := newNode(t)
	former, own := ownerNode(t, "o")
	announce(t, own, instance+"one", "former")
	announce(t, own, instance+"two", "former")
	pull(t, follower, former)

	again := countIncarnations(newNode(t))
	own, err := again.Own("o")
	if err != nil {
		t.Fatal(err)
	}
	for _, id := range []Key{"three", "four", "five"} {
		announce(t, own, instance+id, "again")
	}
	if incarnation, err := own.Begin(0); err != nil || incarnation != 1<<startBits {
		t.Fatalf("incarnation %d, %v; want the incarnation of the earlier owner", incarnation, err)
	}
	pull(t, follower, again)
	if got, want := content(follower, "o"), content(again, "o"); got != want {
		t.Errorf("the follower has %s; want %s", got, want)
	}
}

// A node that starts from a restored or copied disk must use a new incarnation. Otherwise one mark would forever
// stand for different changes on different nodes.
func TestCopiesDoNotShareAnIncarnation(t *testing.T) {
	for _, drawn := range [][2]uint64{{1, 2}, {2, 1}} {
		follower, former, again := newNode(t), newNode(t), newNode(t)
		former.draw = func() uint64 { return drawn[0] }
		again.draw = func() uint64 { return drawn[1] }
		begin := func(s *node, ids ...string) *Own {
			t.Helper()
			own, err := s.Own("o")
			if err != nil {
				t.Fatal(err)
			}
			if _, err := own.Begin(0); err != nil {
				t.Fatal(err)
			}
			for _, id := range ids {
				announce(t, own, instance+Key(id), "1")
			}
			return own
		}
		begin(former, "a", "b", "c")
		pull(t, follower, former)
		own := begin(again, "x", "y", "z", "u", "v") // more changes than the earlier owner
		pull(t, follower, again)
		if _, _, err := again.OwnerDelta(follower.OwnerVector()); err != nil {
			t.Fatal(err)
		}
		if disputed, _ := own.Disputed(); disputed.Incarnation > 0 {
			if _, err := own.Begin(disputed.Incarnation); err != nil {
				t.Fatal(err)
			}
			pull(t, follower, again)
		}
		if got, want := content(follower, "o"), content(again, "o"); got != want {
			t.Fatalf("random parts %v: the follower has %s; want %s", drawn, got, want)
		}
	}
}

// Two of twenty incarnations are equal in one run of 5,500, so the test accepts two such pairs.
func TestIncarnationsHaveARandomPart(t *testing.T) {
	const starts = 20
	seen := map[uint64]bool{}
	for range starts {
		own, err := newNode(t).Own("o")
		if err != nil {
			t.Fatal(err)
		}
		incarnation, err := own.Begin(0)
		if err != nil {
			t.Fatal(err)
		}
		seen[incarnation] = true
	}
	if len(seen) < starts-2 {
		t.Errorf("%d starts from the same disk have only %d incarnations", starts, len(seen))
	}
}

// Impossibly high incarnations are rejected, and do not raise a node's own incarnation.
func TestInvalidIncarnations(t *testing.T) {
	s, own := ownerNode(t, "o")
	if _, _, err := s.ApplyOwned([][]byte{AppendChange(nil, Change{Owner: "p", Incarnation: maxIncarnation + 1, Seq: 1})}); err == nil {
		t.Error("a change with an impossible incarnation was accepted")
	}
	if _, _, err := s.OwnerDelta(encodeVector(map[OwnerID]vectorEntry{"o": {mark: Mark{maxIncarnation + 1, 1}}})); err == nil {
		t.Error("a vector with an impossible incarnation was accepted")
	}
	before := own.Mark()
	for _, above := range []uint64{maxIncarnation, 1<<64 - 1} {
		if got, err := own.Begin(above); err == nil || own.Mark() != before {
			t.Errorf("Begin(%d) returned %d, at %v", above, got, own.Mark())
		}
	}
}

// The memory for the keys of other nodes is limited. Changes that did not fit are accepted as soon as there is
// room.
func TestOwnedBytesAreBounded(t *testing.T) {
	s := newNode(t)
	s.maxBytes = 64 << 10
	large := func(owner OwnerID, seq uint64, n int) []byte {
		c := Change{Owner: owner, Incarnation: 1, Seq: seq}
		for i := range n {
			c.Ops = append(c.Ops, Op{Seq: uint64(i + 1), Key: instance + Key(fmt.Sprint(owner, i)), Value: make([]byte, 1000)})
		}
		return AppendChange(nil, c)
	}
	apply := func(changes ...[]byte) (fresh int) {
		t.Helper()
		taken, gap, err := s.ApplyOwned(changes)
		if err != nil || gap {
			t.Fatalf("gap %v: %v", gap, err)
		}
		return len(taken)
	}
	if apply(large("a", 30, 30)) != 1 || apply(large("b", 30, 30), large("c", 40, 40)) != 0 {
		t.Error("the limit is not 64 KiB")
	}
	if got := s.OwnedRefused(); got != 2 || len(s.Owners()) != 1 {
		t.Errorf("%d changes were rejected, want 2; %d owners are known, want 1", got, len(s.Owners()))
	}
	if apply(large("b", 10, 10)) != 1 {
		t.Error("an owner within the limit was rejected")
	}
	own, err := s.Own("self")
	if err != nil {
		t.Fatal(err)
	}
	for i := range 30 { // a node's own keys have a separate limit
		if err := own.Put(instance+Key(fmt.Sprint("self", i)), make([]byte, 1000)); err != nil {
			t.Fatal(err)
		}
	}
	s.PurgeOwner("a")
	if apply(large("c", 40, 40)) != 1 {
		t.Error("a purged owner still counts")
	}
	s.PurgeOwner("b")
	s.PurgeOwner("c")
	if s.bytes != 0 {
		t.Errorf("an empty store counts %d bytes", s.bytes)
	}
}
