package gossip

import (
	"fmt"
	"log/slog"
	"slices"
	"testing"

	"github.com/hashicorp/memberlist"
)

func TestProvenRoleOverridesMetadata(t *testing.T) {
	m := &members{log: slog.New(slog.DiscardHandler), entries: map[string]*entry{}}
	liar := &memberlist.Node{Name: "a-boot", Meta: encodeMeta(Meta{ID: "a", Role: Voter})}
	m.NotifyJoin(liar)
	m.markReadOnly("a")
	m.NotifyUpdate(liar)
	if got := m.find("a"); got.Role != Edge || !got.ReadOnly {
		t.Errorf("got %+v, want a read-only edge", got)
	}
}

func TestReadOnlyMembersAreInNoTree(t *testing.T) {
	var all []Member
	for i := range 100 {
		all = append(all, Member{ID: NodeID(fmt.Sprint("n", i)), Role: Edge, ReadOnly: i >= 10})
	}
	for i, self := range all {
		ids := Trees(Neighbourhood{Self: self, Leader: "n0", Members: slices.Delete(slices.Clone(all), i, i+1)})
		chosen := func(m Member) bool { return slices.Contains(ids, m.ID) }
		if slices.ContainsFunc(all[10:], chosen) || self.ReadOnly && len(ids) != trees {
			t.Errorf("%s has the neighbours %v", self.ID, ids)
		}
	}
}
