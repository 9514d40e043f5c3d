package ephemeral

import (
	"fmt"
	"maps"
	"testing"

	"pgregory.net/rapid"

	"grapevine/internal/testing/testseed"
)

// mesh is a set of owners that write and exchange changes over a network that loses, repeats, delays and
// reorders them.
type mesh struct {
	stores []*node
	owns   []*Own
	mail   [][]byte // changes on their way: each may be delivered any number of times
	// truth is the expected content of each owner at each of its marks.
	truth map[OwnerID]map[Mark]string
	step  int
}

func newMesh(t *rapid.T, n int) *mesh {
	m := &mesh{truth: map[OwnerID]map[Mark]string{}}
	for i := range n {
		s := newNode(t)
		own, err := s.Own(m.owner(i))
		if err == nil {
			_, err = own.Begin(0)
		}
		if err != nil {
			t.Fatal(err)
		}
		m.stores, m.owns = append(m.stores, s), append(m.owns, own)
		m.truth[m.owner(i)] = map[Mark]string{}
		m.wrote(i)
	}
	for _, s := range m.stores {
		for i := range n {
			s.SetOwner(m.owner(i), Active)
		}
	}
	return m
}

func (m *mesh) owner(i int) OwnerID { return OwnerID(fmt.Sprintf("owner%d", i)) }

// content describes the keys of an owner in a store.
func content(s *node, owner OwnerID) string {
	text := ""
	for _, e := range s.OwnedBy(owner) {
		text += fmt.Sprintf("%s=%s@%v draining %v\n", e.Key, e.Value, e.Mark, e.Draining)
	}
	return text
}

// wrote records the owner's content after a change.
func (m *mesh) wrote(i int) {
	m.truth[m.owner(i)][m.owns[i].Mark()] = content(m.stores[i], m.owner(i))
}

func (m *mesh) act(t *rapid.T) {
	i := rapid.IntRange(0, len(m.stores)-1).Draw(t, "node")
	own := m.owns[i]
	key := Key(fmt.Sprintf("gateway/instances/r/%d", rapid.IntRange(0, 7).Draw(t, "key")))
	m.step++
	var err error
	switch rapid.SampledFrom([]string{"put", "put", "put", "withdraw", "drain", "hold", "begin", "all", "many", "send", "deliver", "deliver", "deliver", "pull", "pull", "purge"}).Draw(t, "act") {
	case "put":
		err = own.Put(key, fmt.Append(nil, m.step))
	case "withdraw":
		err = own.Withdraw(key)
	case "drain":
		err = own.PutDraining(key, fmt.Append(nil, m.step))
	case "hold":
		err = own.Hold()
	case "begin":
		_, err = own.Begin(rapid.Uint64Range(0, 5).Draw(t, "atLeast"))
	case "all":
		err = own.WithdrawAll()
	case "many": // more deletes than are remembered
		for n := range 70 {
			many := Key(fmt.Sprintf("gateway/instances/many/%d", n%35))
			if n < 35 {
				err = own.Put(many, fmt.Append(nil, m.step))
			} else {
				err = own.Withdraw(many)
			}
			m.wrote(i)
		}
	case "send":
		m.mail = append(m.mail, m.stores[i].MadeOwned()...)
	case "deliver":
		if len(m.mail) > 0 {
			_, _, err = m.stores[i].ApplyOwned([][]byte{rapid.SampledFrom(m.mail).Draw(t, "letter")})
		}
	case "pull":
		m.pull(t, i, rapid.IntRange(0, len(m.stores)-1).Draw(t, "from"))
	case "purge":
		m.stores[i].PurgeOwner(m.owner(rapid.IntRange(0, len(m.stores)-1).Draw(t, "owner")))
	}
	if err != nil {
		t.Fatal(err)
	}
	m.wrote(i)
}

// pull sends the changes that one store has and the other lacks. Some are lost. All of them may be delivered
// again later.
func (m *mesh) pull(t *rapid.T, to, from int) {
	changes, _, err := m.stores[from].OwnerDelta(m.stores[to].OwnerVector())
	if err != nil {
		t.Fatal(err)
	}
	for change := range changes {
		m.mail = append(m.mail, change)
		if rapid.IntRange(0, 3).Draw(t, "lost") == 0 {
			continue
		}
		if _, _, err := m.stores[to].ApplyOwned([][]byte{change}); err != nil {
			t.Fatal(err)
		}
	}
}

// check verifies that each store has exactly the content that the owners had at the store's marks.
func (m *mesh) check(t *rapid.T) {
	for n, s := range m.stores {
		for _, o := range s.Owners() {
			if o.Purged || o.Mark.Incarnation == 0 {
				continue
			}
			want, ever := m.truth[o.Owner][o.Mark]
			if got := content(s, o.Owner); !ever || got != want {
				t.Fatalf("store %d, owner %s at %v: got\n%s want (%v)\n%s", n, o.Owner, o.Mark, got, ever, want)
			}
		}
	}
}

// settle makes all stores pull from each other until nothing changes.
func (m *mesh) settle(t *rapid.T) {
	for range len(m.stores) + 1 {
		for to := range m.stores {
			for from := range m.stores {
				changes, _, err := m.stores[from].OwnerDelta(m.stores[to].OwnerVector())
				if err != nil {
					t.Fatal(err)
				}
				for change := range changes {
					if _, _, err := m.stores[to].ApplyOwned([][]byte{change}); err != nil {
						t.Fatal(err)
					}
				}
			}
		}
	}
}

// Lost, repeated and reordered changes do not affect the result. For each owner, a store always has a state that
// the owner once had, and pulls alone bring it to the latest one. So deleted keys never return.
func TestOwnedKeysConverge(t *testing.T) {
	testseed.Check(t, func(t *rapid.T) {
		m := newMesh(t, rapid.IntRange(2, 4).Draw(t, "nodes"))
		for range rapid.IntRange(1, 40).Draw(t, "steps") {
			m.act(t)
			m.check(t)
		}
		m.settle(t)
		m.check(t)
		for n, s := range m.stores {
			if s.OwnerDigest() != m.stores[0].OwnerDigest() {
				t.Fatalf("stores 0 and %d have digests %x and %x\n%+v\n%+v", n, m.stores[0].OwnerDigest(), s.OwnerDigest(), m.stores[0].Owners(), s.Owners())
			}
			for i := range m.stores {
				if got, want := content(s, m.owner(i)), content(m.stores[i], m.owner(i)); got != want {
					t.Fatalf("store %d, owner %d: got\n%s want\n%s", n, i, got, want)
				}
			}
		}
		if n := rapid.IntRange(0, len(m.stores)-1).Draw(t, "replayed"); len(m.mail) > 0 {
			before := m.stores[n].values()
			for _, letter := range m.mail {
				if _, _, err := m.stores[n].ApplyOwned([][]byte{letter}); err != nil {
					t.Fatal(err)
				}
			}
			if after := m.stores[n].values(); !maps.Equal(before, after) {
				t.Fatalf("a replay of all changes changed\n%v\nto\n%v", before, after)
			}
		}
	})
}

// After any sequence of changes, the shown entries match the owners' states.
func TestShownEntriesFollowStates(t *testing.T) {
	testseed.Check(t, func(t *rapid.T) {
		m := newMesh(t, 3)
		s := m.stores[0]
		for range rapid.IntRange(1, 40).Draw(t, "steps") {
			m.act(t)
			owner := m.owner(rapid.IntRange(1, 2).Draw(t, "owner"))
			s.SetOwner(owner, State(rapid.IntRange(0, 3).Draw(t, "state")))
			if rapid.Bool().Draw(t, "silence") {
				s.SilenceOwned(owner, "gateway/instances/r/1")
			}
			for key := range m.keys() {
				got, shown := s.shown[key]
				if want, shows := m.winner(s, key); shows != shown || shows && (got.Owner != want.Owner || got.Orphaned != (want.State == Orphaned)) {
					t.Fatalf("key %s: %+v, there %v; want %+v, %v", key, got, shown, want, shows)
				}
			}
		}
	})
}

func (m *mesh) keys() map[Key]bool {
	keys := map[Key]bool{}
	for _, s := range m.stores {
		for i := range m.stores {
			for _, e := range s.OwnedBy(m.owner(i)) {
				keys[e.Key] = true
			}
		}
	}
	return keys
}

// winner is a simple reference implementation of Keys.winner.
func (m *mesh) winner(s *node, key Key) (best Status, found bool) {
	better := func(a, b Status) bool {
		if (a.State == Active) != (b.State == Active) {
			return a.State == Active
		}
		if a.Held != b.Held {
			return b.Held
		}
		if a.Mark.Incarnation != b.Mark.Incarnation {
			return a.Mark.Incarnation > b.Mark.Incarnation
		}
		return a.Owner > b.Owner
	}
	for _, o := range s.Owners() {
		if o.State != Active && o.State != Orphaned {
			continue
		}
		for _, e := range s.OwnedBy(o.Owner) {
			silent := s.owners[o.Owner].live[key] != nil && s.owners[o.Owner].live[key].silent
			if e.Key == key && (!silent || o.State == Active) && (!found || better(o, best)) {
				best, found = o, true
			}
		}
	}
	return best, found
}
