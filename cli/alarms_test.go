package cli

import (
	"testing"
	"time"

	"grapevine/agent/membership"
)

func TestAlarms(t *testing.T) {
	since := time.Date(2026, 5, 1, 12, 0, 0, 0, time.UTC)
	s := newPrepared(t, map[string]any{
		"GET /v1/alarms": membership.ConflictList{Alarms: []membership.Conflict{
			{Kind: "leader is behind", Node: "edge-2", Role: "voter", Ours: "1.5", OurHash: "aa", Theirs: "1.6", TheirHash: "bb", First: since, Count: 4, StopsWrites: true},
			{Kind: "higher epoch elsewhere", Node: "edge-4", Role: "edge", Ours: "1.5", OurHash: "aa", Theirs: "2.5", TheirHash: "cc", First: since, Count: 1},
		}},
		"GET /v1/alarms/edge-2":  membership.Difference{Node: "edge-2", Ours: "1.5", Theirs: "1.6", Voter: true, Keys: []membership.KeyDifference{{Key: "app/a", Is: membership.Different}}},
		"POST /v1/alarms/edge-2": membership.Settled{Node: "edge-2", Keep: membership.KeepNode, Keys: 1, Rev: "1.6", Restart: true},
		"POST /v1/alarms/edge-4": membership.Settled{Node: "edge-4", Keep: membership.KeepCluster},
	})
	s.check(t, "alarms list", 0, ""+
		"NODE    ROLE   ALARM                   THEIRS  OURS    TIMES  SINCE\n"+
		"edge-2  voter  leader is behind        1.6 bb  1.5 aa  4      2026-05-01T12:00:00Z  <- stops writes\n"+
		"edge-4  edge   higher epoch elsewhere  2.5 cc  1.5 aa  1      2026-05-01T12:00:00Z\n", "", "GET /v1/alarms")
	s.check(t, "alarms show edge-2", 0, "KEY    IS\napp/a  different\n", ""+
		"edge-2 is at revision 1.6, and the node that answered is at 1.5; differences: 1 key\n"+
		"agent alarms settle edge-2 --keep cluster: edge-2 gets the cluster's data, and keeps a copy of its own beside its store\n"+
		"agent alarms settle edge-2 --keep node: write the keys below to the cluster with the values of edge-2, which then gets the cluster's data\n", "GET /v1/alarms/edge-2")
	s.check(t, "alarms settle edge-2 --keep node -y", 0, "", ""+
		"the data of edge-2 was written as revision 6: 1 key\n"+
		"edge-2 stops: start its agent again, and it gets the cluster's data\n", `POST /v1/alarms/edge-2 {"keep":"node"}`)
	s.check(t, "alarms settle edge-4 --keep cluster -y", 0, "", "edge-4 has the cluster's data\n", `POST /v1/alarms/edge-4 {"keep":"cluster"}`)
	s.check(t, "alarms settle edge-4 --keep both -y", 2, "", "error: --keep \"both\": neither cluster nor node; agent alarms show edge-4 explains both. Nothing was changed.\ntry: agent alarms settle --help\n")
	s.check(t, "alarms settle edge-4 --keep cluster", 10, "", "error: edge-4 discards its data and gets the cluster's? Refused without --yes, because there is no terminal to confirm on. Nothing was changed.\n")
}

func TestAlarmsShowDoesNotAdviseSettlingWithARecoveredCluster(t *testing.T) {
	s := newPrepared(t, map[string]any{"GET /v1/alarms/c": membership.Difference{Node: "c", Ours: "1.2", Theirs: "2.3", Voter: true}})
	s.check(t, "alarms show c", 0, "", "c is at revision 2.3, and the node that answered is at 1.2; differences: 0 keys\n"+
		"the cluster was recovered without these voters. Stop all of them but one, which then follows the cluster; "+
		"then start the others. If there is only one, restart it\nno key differs\n", "GET /v1/alarms/c")
}
