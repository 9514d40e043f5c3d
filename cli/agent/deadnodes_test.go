package main

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"strings"
	"testing"

	"grapevine/internal/testing/testutil"
)

// An operator promotes nodes that are dead, and removes one whose host is back with a new disk. The short forms are
// TestDeadLearnerCantBePromoted, TestPromotingADeadVoter and TestForceLeaveOfReplacedHost in agent/agenttest.
func TestVotesOfDeadNodes(t *testing.T) {
	if !long {
		t.Skip("waits for nodes to be found dead; runs with GRAPEVINE_LONG")
	}
	first := startNode(t, "node-1", t.TempDir(), "--gossip", "127.0.0.1:0")
	token := first.token("voter")
	second := startNode(t, "node-2", t.TempDir(), "--gossip", "127.0.0.1:0", "--join", token)
	second.await("it follows", func(s clusterStatus) bool { return s.Role == "learner" })
	refused := func(n *clusterNode, why string) {
		t.Helper()
		code, body, err := first.api("POST", "/v1/raft/promote", fmt.Sprintf(`{"node":%q}`, n.name))
		if err != nil || code != http.StatusConflict || !strings.Contains(body, why) {
			t.Errorf("promote of %s: %d %s %v; want a refusal with %q", n.name, code, body, err, why)
		}
		first.must("PUT", "/v1/kv/app/x", "1")
	}
	second.kill()
	refused(second, "can't become a voter")
	first.await("the learner is dead", func(s clusterStatus) bool { return s.Alive == 1 })
	refused(second, "can't become a voter")

	*second = *startNode(t, second.name, second.dir, "--gossip", second.gossip)
	third := startNode(t, "node-3", t.TempDir(), "--gossip", "127.0.0.1:0", "--join", token)
	for _, n := range []*clusterNode{first, second, third} {
		n.await("three voters", func(s clusterStatus) bool { return s.Voters == 3 && s.outlivesALoss() })
	}
	id := third.id()
	third.kill()
	first.await("the voter is dead", func(s clusterStatus) bool { return s.Alive == 2 })
	refused(third, "is already a voter")

	if err := os.RemoveAll(third.dir); err != nil {
		t.Fatal(err)
	}
	if err := os.Mkdir(third.dir, 0o700); err != nil {
		t.Fatal(err)
	}
	heir := startNode(t, third.name, third.dir, "--gossip", third.gossip, "--join", token)
	heir.await("it votes", func(s clusterStatus) bool { return s.Role == "voter" })
	row := func() (found struct{ Node, ID, Status, Replaces string }) {
		var list struct {
			Members []struct{ Node, ID, Status, Replaces string }
		}
		if err := json.Unmarshal([]byte(first.must("GET", "/v1/members", "")), &list); err != nil {
			t.Fatal(err)
		}
		for _, m := range list.Members {
			if m.Node == heir.name {
				if found.ID != "" {
					t.Errorf("two rows for one address: %+v and %+v", found, m)
				}
				found = m
			}
		}
		return found
	}
	if got := row(); got.ID != heir.id() || got.Replaces != id {
		t.Errorf("the row of %s is %+v; want the live node, and that it replaces %s", heir.name, got, id)
	}
	first.must("DELETE", "/v1/members/"+heir.name, "")
	testutil.Eventually(t, "the dead node is removed", func() bool { return row().Replaces == "" })
	if got := row(); got.ID != heir.id() || got.Status != "alive" {
		t.Errorf("after force-leave the row is %+v", got)
	}
	first.await("three voters", func(s clusterStatus) bool { return s.Voters == 3 && s.outlivesALoss() })
}

// Without a quorum, a command ends long before its --timeout, and reports whether it has written.
func TestNoQuorumEndsACommand(t *testing.T) {
	testutil.Extended(t)
	t.Parallel() // it spends its time waiting for elections
	nodes := startCluster(t, 3)
	leader := awaitLeader(t, nodes)
	for _, n := range without(nodes, leader) {
		n.kill()
	}
	set := []string{"config", "set", "app/x", "1", "--timeout", "10m"}
	exit, _, stderr := leader.cli(set...)
	unknown := exit == 1 && strings.Contains(stderr, "The change may have been written.") // the leader had already started the write
	if !unknown && (exit != 6 || !strings.Contains(stderr, "Nothing was written.")) {
		t.Errorf("write after the loss of the quorum: exit %d: %s", exit, stderr)
	}
	exit, _, stderr = leader.cli(set...)
	if exit != 6 || !strings.Contains(stderr, "no quorum: 1 of 3 voters can be reached") || !strings.Contains(stderr, "Nothing was written.") {
		t.Errorf("later: exit %d: %s", exit, stderr)
	}
}
