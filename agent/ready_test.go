package agent

import (
	"strings"
	"testing"
	"time"

	"grapevine/agent/cluster"
	"grapevine/agent/membership"
)

// A node that starts waits for contact with its cluster, but not forever.
func TestBehind(t *testing.T) {
	led := membership.NodeState{Cluster: "c", Leader: "a", Voters: 3}
	leaderless := membership.NodeState{Cluster: "c", Voters: 3}
	at := func(applied string, lag uint64, role string) []membership.Member {
		return []membership.Member{{Node: "a", Applied: "1.9", Status: membership.StatusAlive}, {Node: "b", Self: true, Applied: applied, Lag: lag, Role: role}}
	}
	for _, row := range []struct {
		name      string
		nodeState membership.NodeState
		members   []membership.Member
		running   time.Duration
		want      string // empty: ready
		lost      bool   // the node has lost its store
	}{
		{"in no cluster", membership.NodeState{}, at("1.5", 0, "edge"), 0, "", false},
		{"the only voter", membership.NodeState{Cluster: "c", Voters: 1}, at("1.5", 0, "voter"), 0, "", false},
		{"an edge of one voter", membership.NodeState{Cluster: "c", Voters: 1}, at("1.5", 0, "edge"), 0, "to hear from its cluster", false},
		{"nobody found so far", leaderless, at("1.5", 0, "voter"), bootGrace - 1, "to hear from its cluster", false},
		{"nobody found", leaderless, at("1.5", 0, "voter"), bootGrace, "", false},
		{"nobody found, and nothing on disk", leaderless, at("1.0", 0, "edge"), bootGrace, "", false},
		{"not known to be behind", led, at("1.9", 0, "edge"), bootGrace, "fetching the changes", false},
		{"behind", led, at("1.5", 4, "edge"), cluster.CatchUpTime - 1, "4 revisions behind", false},
		{"behind for long", led, at("1.5", 4, "edge"), cluster.CatchUpTime, "", false},
		{"with nothing, while others have something", led, at("1.0", 9, "edge"), time.Hour, "9 revisions behind", false},
		{"its store was lost, the others live", led, at("1.9", 0, "voter"), time.Hour, "store was lost", true},
		{"its store was lost, nobody is found so far", leaderless, at("1.0", 0, "edge")[1:], lostGrace - 1, "store was lost", true},
		{"its store was lost, nobody is found", leaderless, at("1.0", 0, "edge")[1:], lostGrace, "", true},
	} {
		got := behind(row.nodeState, row.members, row.lost, row.running)
		if (got == "") != (row.want == "") || !strings.Contains(got, row.want) {
			t.Errorf("%s: %q; want %q", row.name, got, row.want)
		}
	}
}
