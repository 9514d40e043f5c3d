package health_test

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/gateway/upstream/health"
)

// Each reported change makes the cluster build a new destination set.
func TestLateFailuresReportNoChange(t *testing.T) {
	inFakeTime(t, func(t *testing.T) {
		policy := health.PolicyOf(nil)
		g := watch(t, policy, newSite("200"), newSite("200"))
		fail(g.members[0], policy.Failures)
		g.want("ejected unknown")
		before := g.changes.Load()
		fail(g.members[0], policy.Failures)
		if n := g.changes.Load() - before; n != 0 {
			t.Errorf("failures of an ejected member caused %d changes, want none", n)
		}
	})
}

func TestResultOfARemovedMemberIsWithdrawnBeforeTheNextUpdate(t *testing.T) {
	inFakeTime(t, func(t *testing.T) {
		c := newCluster(t, 3, 1, sharedChecks(1))
		<-time.After(time.Minute + 300*time.Millisecond) // periodic updates are at full seconds
		sharing := c.sharingNodes(0)
		if len(sharing) != 1 {
			t.Fatalf("%v share a result, want one node", sharing)
		}
		n := c.nodes[sharing[0]]
		n.Leave(n.members)
		<-time.After(150 * time.Millisecond)
		synctest.Wait()
		if slices.Contains(c.sharingNodes(0), n.id) {
			t.Errorf("%s still shares its result", n.id)
		}
	})
}
