package cluster

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"grapevine/internal/testing/testutil"
	"grapevine/kv"
	"grapevine/kv/consensus"
)

// simulateVoters runs a test on nodes that may all vote, and whose leader maintains the voters.
func simulateVoters(t *testing.T, nodes int, test func(*testing.T, *simulation)) {
	t.Helper()
	simulate(t, strings.Repeat("voter ", min(nodes, 5)), func(t *testing.T, s *simulation) {
		for _, n := range s.nodes {
			n.resume(n.reconcile)
		}
		for len(s.nodes) < nodes {
			s.add("voter")
		}
		pass(15 * time.Second)
		test(t, s)
	})
}

func (n *testNode) stopWithin(t *testing.T, limit time.Duration) {
	t.Helper()
	n.stopped = true
	var err error
	took := timed(func() { err = n.n.Close(t.Context()) })
	if err != nil || took > limit {
		t.Errorf("the stop of %s took %v, want at most %v; its error is %v", n.name, took, limit, err)
	}
}

func (n *testNode) mustWrite(t *testing.T) {
	t.Helper()
	must(t, errorOf(n.n.Propose(within(t, 10*time.Second), kv.Txn{Then: []kv.Op{kv.Put("app/x", []byte("1"))}})))
}

func TestLearnersReplaceVotersThatStopInTurn(t *testing.T) {
	for _, order := range []string{"abc", "bac", "cba", "abcde", "edcba"} { // a leads
		for _, pause := range []time.Duration{0, 4 * time.Second} {
			t.Run(fmt.Sprint(order, " ", pause), func(t *testing.T) {
				if order != "abc" {
					testutil.Slow(t)
				}
				simulateVoters(t, 2*len(order), func(t *testing.T, s *simulation) {
					for _, name := range order {
						s.nodes[name-'a'].stopWithin(t, 5*time.Second)
						pass(pause)
					}
					s.nodes[len(order)].mustWrite(t)
				})
			})
		}
	}
}

func TestStopDoesNotWaitWithoutALearner(t *testing.T) {
	for name, disable := range map[string]func(*simulation){
		"stopped": func(s *simulation) { s.d.stop() },
		"demoted": func(s *simulation) { must(s.t, s.a.n.Demote(s.t.Context(), "d")) },
	} {
		t.Run(name, func(t *testing.T) {
			simulateVoters(t, 4, func(t *testing.T, s *simulation) {
				disable(s)
				s.c.stop()
				s.b.stopWithin(t, time.Second)
				expect(t, s.a.voterCount(), 3)
			})
		})
	}
}

func TestStopMovesNoVoteNeedlessly(t *testing.T) {
	for _, nodes := range []int{2, 4} { // the only voter, and one of three
		simulateVoters(t, nodes, func(t *testing.T, s *simulation) {
			s.a.stopWithin(t, time.Second)
			expect(t, s.nodes[nodes-1].raft.Role(), consensus.RoleLearner)
		})
	}
}

func TestStopGivesNoVoteToALearnerThatIsBehind(t *testing.T) {
	for _, nodes := range []int{4, 5} {
		simulateVoters(t, nodes, func(t *testing.T, s *simulation) {
			s.d.respond(callSelf, selfResponse{Server: s.d.self().Server, Rev: "0.1"})
			s.c.stop()
			s.b.stopWithin(t, 5*time.Second)
			expect(t, s.d.raft.Role(), consensus.RoleLearner)
			if nodes == 5 {
				s.a.mustWrite(t)
			}
		})
	}
}

func TestWholeClusterStopsWithoutWaiting(t *testing.T) {
	simulateVoters(t, 5, func(t *testing.T, s *simulation) {
		s.c.stop()
		var stopping sync.WaitGroup
		for _, n := range s.nodes[1:] {
			stopping.Go(func() { n.stopWithin(t, hearingTime) })
		}
		// The leader's whole stop also has its attempts to transfer leadership.
		if took := timed(func() { s.a.keepQuorum(t.Context()) }); took > time.Second {
			t.Errorf("the leader has waited for %v", took)
		}
		stopping.Wait()
	})
}
