package agenttest_test

import (
	"errors"
	"testing"
	"time"

	"grapevine/agent/agenttest"
	"grapevine/agent/membership"
	"grapevine/internal/testing/testutil"
)

// After a recovery, the old voters return and have a leader. An edge of the new epoch never calls it: not while it
// knows its own leader, not right after a restart, and not when its own leader is gone.
func TestEdgeCallsOnlyItsOwnEpoch(t *testing.T) {
	testutil.Slow(t)
	simulate(t, 3, 1, func(t *testing.T, s *agenttest.Simulation) {
		survivor, lost := loseMajority(t, s)
		recoverOn(t, survivor)
		edge := s.Nodes[3]
		edge.MustSet("app/after", "3")
		s.AwaitEqual(time.Minute)
		s.Partition(lost...)
		for _, n := range lost {
			n.Start()
		}
		lost[0].Await("a leader of the old epoch", 20*time.Second, func() bool { return lost[0].Leader() != "" })
		s.Network.Heal()
		s.AwaitMembers(4)
		read := func() error {
			ctx, cancel := within(3 * time.Second)
			defer cancel()
			return edge.Cluster.Read(ctx)
		}
		for round := range 12 {
			if round%4 == 3 {
				edge.Stop()
				edge.Start()
			}
			rev := edge.MustSet("app/after", "4")
			if err := read(); err != nil || rev.Epoch != 2 {
				t.Fatalf("revision %s; read: %v", rev, err)
			}
			<-time.After(3 * time.Second)
			if got := edge.Cluster.NodeState(); got.Leader != survivor.Name || got.Voters != 1 {
				t.Fatalf("the edge reports the leader %q and %d voters", got.Leader, got.Voters)
			}
		}

		survivor.Crash()
		edge.Await("no leader", time.Minute, func() bool { return edge.Cluster.CutOff() > 0 })
		for range 4 {
			_, written := edge.Set("app/after", "5", 3*time.Second)
			for _, err := range []error{written, read()} {
				unanswered := errors.As(err, new(*membership.NoQuorumError)) || errors.As(err, new(*membership.UnknownOutcomeError))
				if !unanswered || edge.Cluster.CutOff() == 0 {
					t.Fatalf("without its own leader: %v; cut off for %v", err, edge.Cluster.CutOff())
				}
			}
		}
	})
}
