package health_test

import (
	"testing"
	"time"

	"grapevine/gateway/upstream/health"
)

func TestFirstCheck(t *testing.T) {
	for mode, state := range map[string]string{"200": "healthy", "503": "unhealthy", "hang": "unknown", "short": "unknown"} {
		inFakeTime(t, func(t *testing.T) {
			g := watch(t, asking(), newSite(mode))
			g.want(state)
			if got := g.members[0].AwaitsFirstCheck(); got != (state == "unknown") {
				t.Errorf("%s: awaits its first check: %t", mode, got)
			}
			<-time.After(asking().Check.Timeout + time.Millisecond)
			if g.members[0].AwaitsFirstCheck() || g.changes.Load() < 2 {
				t.Errorf("%s: the end of the wait was not reported within the timeout", mode)
			}
		})
	}
}

func TestEveryNodeChecksAnAddedDestinationOnce(t *testing.T) {
	inFakeTime(t, func(t *testing.T) {
		c := newCluster(t, 3, 0, sharedChecks(1))
		<-time.After(10 * time.Second)
		for _, n := range c.nodes {
			n.members = append(n.members, n.Member("http://site0", n.dial(0, newSite("200"))))
			n.Enter(sharedChecks(1), n.members)
		}
		c.want(0, health.Healthy)
		added := time.Now()
		<-time.After(10 * time.Second)
		if checks := c.since(0, added); len(checks) != 1 {
			t.Errorf("later checks: %v; want those of one node", checks)
		}
	})
}
