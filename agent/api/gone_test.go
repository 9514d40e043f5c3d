package api_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"grapevine/agent/membership"
)

// A name selects the dead node with that name. A live node is removed only by its id.
func TestFindGone(t *testing.T) {
	members := []membership.Member{
		{Node: "a", ID: "1", Status: "alive", Self: true},
		{Node: "b", ID: "2", Status: "dead", Address: "h:1"},
		{Node: "b", ID: "3", Status: "alive", Address: "h:1"},
		{Node: "c", ID: "4", Status: "dead", Address: "h:2"},
		{Node: "c", ID: "5", Status: "dead", Address: "h:3"},
		{Node: "c", ID: "6", Status: "suspect", Address: "h:4"},
		{Node: "d", ID: "7", Status: "alive"},
		{Node: "e", ID: "8", Status: "left"},
	}
	lives := `node "d": is alive and would rejoin; run agent leave on it, or revoke it by its id: 7 (alive, address unknown)`
	several := `node "c": several nodes have this name; use an id: 6 (suspect, h:4), 4 (dead, h:2), 5 (dead, h:3)`
	for _, c := range []struct {
		node    string
		revoke  bool
		id, err string
	}{
		{"b", false, "2", ""},
		{"b", true, "2", ""},
		{"3", false, "", `node "b": is alive and would rejoin; run agent leave on it, or revoke it`},
		{"3", true, "3", ""},
		{"c", false, "", several},
		{"c", true, "", several},
		{"d", false, "", lives},
		{"d", true, "", lives},
		{"7", true, "7", ""},
		{"e", false, "8", ""},
		{"a", true, "", `node "a": is this node; to remove it, use agent leave`},
		{"1", true, "", `node "a": is this node; to remove it, use agent leave`},
		{"x", true, "", `node "x": does not exist; known: a, b, b, c, c, c, d, e`},
	} {
		m, err := membership.FindGone(members, c.node, c.revoke)
		if c.err == "" && (err != nil || m.ID != c.id) || c.err != "" && fmt.Sprint(err) != c.err {
			t.Errorf("%s, revoke %t: %q, %v; want %q, %s", c.node, c.revoke, m.ID, err, c.id, c.err)
		}
	}
}

// The list of members has one row for each address: the live node, with the id of the dead one that it replaces.
// force-leave with their common name removes the dead one.
func TestTwoNodesOfOneName(t *testing.T) {
	for _, c := range []struct {
		name    string
		members string   // NODE ID STATUS ADDRESS of each
		rows    []string // ID, or ID>REPLACES
		gone    string   // what force-leave b removes, or a part of the refusal
	}{
		{"a host with a new disk", "b 2 dead h:1, b 3 alive h:1", []string{"3>2"}, "2"},
		{"listed in the other order", "b 3 alive h:1, b 2 dead h:1", []string{"3>2"}, "2"},
		{"with a new disk twice", "b 2 dead h:1, b 3 dead h:1, b 4 alive h:1", []string{"4>3"}, "use an id: 4 (alive, h:1), 2 (dead, h:1), 3 (dead, h:1)"},
		{"dead again", "b 2 dead h:1, b 3 dead h:1", []string{"3>2"}, "use an id: 2 (dead, h:1), 3 (dead, h:1)"},
		{"the old one has left", "b 2 left h:1, b 3 alive h:1", []string{"3"}, "would rejoin"},
		{"two hosts", "b 2 dead h:1, b 3 alive h:2", []string{"2", "3"}, "2"},
		{"two live hosts", "b 2 alive h:1, b 3 alive h:2", []string{"2", "3"}, "would rejoin"},
		{"one live host took the other's address", "b 2 alive h:1, b 3 alive h:1", []string{"2", "3"}, "would rejoin"},
	} {
		t.Run(c.name, func(t *testing.T) {
			cluster := newTrio()
			cluster.members = []membership.Member{{Node: "a", ID: "1", Status: membership.StatusAlive, Self: true, Address: "h:0"}}
			for _, words := range strings.Split(c.members, ", ") {
				f := strings.Fields(words)
				cluster.members = append(cluster.members, membership.Member{Node: f[0], ID: f[1], Status: f[2], Address: f[3]})
			}
			n := startNode(t, cluster.in)
			var rows []string
			for _, m := range want[membership.MemberList](t, n.tcp.do("GET", "/v1/members", ""), 200).Members[1:] {
				row := m.ID
				if m.Replaces != "" {
					row += ">" + m.Replaces
				}
				rows = append(rows, row)
			}
			if !slices.Equal(rows, c.rows) {
				t.Errorf("rows %q, want %q", rows, c.rows)
			}
			r := n.tcp.do("DELETE", "/v1/members/b", "")
			did := cluster.calls()
			if len(c.gone) == 1 && (r.status != 200 || !slices.Equal(did, []string{"force-leave " + c.gone + " false"})) {
				t.Errorf("force-leave b: %d %s, and did %q; want node %s", r.status, r.body, did, c.gone)
			}
			if len(c.gone) > 1 && (r.status != 409 || !strings.Contains(r.body, c.gone) || did != nil) {
				t.Errorf("force-leave b: %d %s, and did %q; want %q", r.status, r.body, did, c.gone)
			}
		})
	}
}
