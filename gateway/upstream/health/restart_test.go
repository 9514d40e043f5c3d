package health_test

import (
	"log/slog"
	"testing"
	"time"

	"grapevine/gateway/upstream/health"
)

// successor returns a group of two sites in another monitor, which has the ejections of g.
func (g *group) successor(policy health.Policy) *group {
	next := &group{t: g.t}
	next.monitor = health.NewMonitor(slog.New(&next.log), nil)
	g.t.Cleanup(next.monitor.Close)
	next.monitor.InheritEjections(g.monitor.Ejections())
	next.join(policy, newSite("200"), newSite("200"))
	return next
}

func TestEjectionGoesOnAfterRestart(t *testing.T) {
	inFakeTime(t, func(t *testing.T) {
		policy := health.PolicyOf(nil)
		policy.TLS = "settings"
		g := watch(t, policy, newSite("200"), newSite("200"))
		fail(g.members[0], 5)
		<-time.After(20 * time.Second)
		g = g.successor(policy)
		<-time.After(9 * time.Second)
		g.want("ejected unknown")
		<-time.After(2 * time.Second)
		g.want("unknown unknown")

		g = g.successor(policy)
		<-time.After(time.Second)
		if !g.members[0].OnTrial() {
			t.Fatal("the restart has ended the trial")
		}
		g.members[0].FailTrial(503, nil)
		g = g.successor(policy)
		if left := time.Until(g.members[0].Report().Until); left != time.Minute {
			t.Errorf("the second ejection lasts %v, want 1m", left)
		}
	})
}

func TestInheritedEjectionsFollowThePolicy(t *testing.T) {
	inFakeTime(t, func(t *testing.T) {
		policy := health.PolicyOf(nil)
		old := watch(t, policy, newSite("200"), newSite("200"))
		fail(old.members[0], 5)
		fail(old.members[1], 5)
		g := old.successor(policy)
		g.want("ejected unknown")
		if !g.members[1].Spared() {
			t.Error("the second member is no longer spared")
		}
		policy.Failures = 0
		old.successor(policy).want("unknown unknown")
	})
}
