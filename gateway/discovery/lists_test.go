package discovery

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"grapevine/kv"
	"grapevine/kv/ephemeral"
)

const target = "dns _http._tcp.shop.test"

func refusesNone(netip.AddrPort) bool { return false }

func newList(t testing.TB, name string, n int, stamp int64) *List {
	var found []Instance
	for i := range n {
		found = append(found, Instance{ID: fmt.Sprint(name, i), Host: "2001:db8::1", Port: uint16(i + 1), Weight: 1})
	}
	l, err := NewList(found, refusesNone)
	if err != nil {
		t.Fatal(err)
	}
	return l.At(stamp)
}

func read(t testing.TB, owner kv.OwnerID, known *List, entries ...kv.Entry) *List {
	for i := range entries {
		entries[i].Own = &kv.Ownership{Owner: owner, Mark: kv.OwnerMark{Incarnation: 1, Seq: 1}}
	}
	mirror := kv.NewMirror()
	if err := mirror.Replace(kv.Rev{}, [16]byte{}, entries); err != nil {
		t.Fatal(err)
	}
	_, latest := Locate(target).Read(mirror.View(), known)
	return latest
}

func TestListSwitchesWithItsLastKey(t *testing.T) {
	before := Copy{Owner: "a", List: newList(t, "old", 300, 1)}.Entries(target)
	for _, size := range []int{0, 1, 63, 64, 65, 1000} {
		next := Copy{Owner: "a", List: newList(t, "new", size, 2)}.Entries(target)
		for n := range len(next) + 1 {
			want := 300
			if n == len(next) {
				want = size
			}
			if got := len(read(t, "a", nil, slices.Concat(before, next[:n])...).Instances()); got != want {
				t.Errorf("after %d of %d keys: got %d instances, want %d", n, len(next), got, want)
			}
		}
	}
}

func TestReadIgnores(t *testing.T) {
	known, large := newList(t, "known", 1, 5), Copy{Owner: "a", List: newList(t, "new", 300, 6)}
	for what, got := range map[string]*List{
		"an earlier list":         read(t, "a", known, Copy{Owner: "a", List: newList(t, "old", 1, 4)}.Entries(target)...),
		"an incomplete list":      read(t, "a", known, large.Entries(target)[1:]...),
		"the key of another node": read(t, "b", known, large.Entries(target)...),
		"no keys":                 read(t, "a", known),
	} {
		if got != known {
			t.Errorf("%s has replaced the known list", what)
		}
	}
}

func TestTextsAreEscapedAndShortened(t *testing.T) {
	l, err := NewList([]Instance{{ID: "a\nb", Host: "::ffff:192.0.2.1", Port: 80, Version: strings.Repeat("é", 500)}}, refusesNone)
	if err != nil {
		t.Fatal(err)
	}
	want := ListedInstance{ID: `a\nb`, Address: netip.MustParseAddrPort("192.0.2.1:80"), Version: strings.Repeat("é", 126)}
	problem := ProblemText(fmt.Errorf("%s", strings.Repeat("<", 5000)))
	if got := read(t, "a", nil, Copy{Owner: "a", List: l, Problem: problem}.Entries(target)...).Instances(); got[0] != want {
		t.Errorf("got %+v, want %+v", got[0], want)
	}
}

func FuzzRead(f *testing.F) {
	entries := Copy{Owner: "a", List: newList(f, "pod", 2, 1), Current: true}.Entries(target)
	f.Add(entries[0].Value)
	f.Fuzz(func(t *testing.T, value []byte) {
		if l := read(t, "a", nil, kv.Entry{Key: entries[0].Key, Value: value[:min(len(value), ephemeral.MaxValueBytes)]}); l != nil {
			l.Instances()
		}
	})
}
