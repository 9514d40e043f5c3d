package health_test

import (
	"testing"
	"testing/synctest"
	"time"

	"grapevine/gateway/upstream/health"
)

func TestRecheckNoticesARestartAndItsEndAtOnce(t *testing.T) {
	inFakeTime(t, func(t *testing.T) {
		s, policy := newSite("200"), asking()
		policy.Check.Interval = time.Hour
		g := watch(t, policy, s)
		g.want("healthy")
		s.is("503")
		g.Recheck(time.Minute)
		g.want("unhealthy")
		s.is("200")
		<-time.After(time.Second)
		g.want("healthy")
		checks := len(s.times())
		<-time.After(30 * time.Second)
		if more := len(s.times()) - checks; more > 0 {
			t.Errorf("a healthy destination got %d more checks", more)
		}
	})
}

func TestRecheckDoesNotRelyOnOtherNodes(t *testing.T) {
	inFakeTime(t, func(t *testing.T) {
		c := newCluster(t, 3, 1, sharedChecks(1))
		<-time.After(time.Minute)
		c.want(0, health.Healthy)
		c.sites[0].is("503")
		for _, n := range c.nodes {
			n.Recheck(time.Minute)
		}
		c.want(0, health.Unhealthy)
	})
}

func TestPlannedFailuresAreNoFlapping(t *testing.T) {
	for name, want := range map[string]int{"unplanned": 1, "maintenance": 0, "recheck": 0} {
		inFakeTime(t, func(t *testing.T) {
			s := newSite("200")
			g := watch(t, asking(), s)
			synctest.Wait()
			g.monitor.IsMaintained = func(string) bool { return name == "maintenance" }
			if name == "recheck" {
				g.Recheck(time.Hour)
			}
			for range 2 {
				s.answers("503", 3)
				g.want("unhealthy")
				s.answers("200", 3)
				g.want("healthy")
			}
			if got := g.monitor.Flapping(); len(got) != want {
				t.Errorf("%s: got %v", name, got)
			}
		})
	}
}
