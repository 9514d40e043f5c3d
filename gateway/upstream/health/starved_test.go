package health_test

import (
	"context"
	"log/slog"
	"net"
	"testing"
	"time"

	"grapevine/gateway/spec"
	"grapevine/gateway/upstream/health"
	"grapevine/internal/base/sleep"
)

// defaultChecks returns a policy with the default times and probers.
func defaultChecks() health.Policy {
	return health.PolicyOf(&spec.Health{Active: &spec.ActiveHealth{Path: "/alive"}})
}

// starve makes a node starved until the test ends.
func starve(t *testing.T, s *sleep.Starvation) {
	late := func() { s.Woke(time.Now().Add(-time.Second)) }
	late()
	go func() {
		for sleep.For(t.Context(), time.Second) {
			late()
		}
	}()
}

func TestAStarvedNodeDistrustsItsTimeouts(t *testing.T) {
	for name, tt := range map[string]struct {
		starvedAfter time.Duration
		want         health.State
	}{
		"before the check": {0, health.Healthy}, "during the check": {time.Second, health.Healthy}, "later": {3 * time.Second, health.Unhealthy},
	} {
		inFakeTime(t, func(t *testing.T) {
			monitor, s := health.NewMonitor(slog.New(slog.DiscardHandler), nil), newSite("200")
			defer monitor.Close()
			monitor.Starvation = new(sleep.Starvation)
			g := monitor.NewGroup("c", func() {})
			member := g.Member("http://site", func(ctx context.Context) (net.Conn, error) {
				if !sleep.For(ctx, 5*time.Second) {
					return nil, ctx.Err()
				}
				return s.dial(ctx)
			})
			time.AfterFunc(tt.starvedAfter, func() { starve(t, monitor.Starvation) })
			time.Sleep(time.Millisecond)
			g.Enter(defaultChecks(), []*health.Member{member})
			time.Sleep(8 * time.Second)
			if got := member.State(); got != tt.want {
				t.Errorf("starved %s: %v, want %v", name, got, tt.want)
			}
		})
	}
}

func TestStarvedNodesFindAHangingDestinationWithinAMinute(t *testing.T) {
	inFakeTime(t, func(t *testing.T) {
		c := newCluster(t, 5, 10, defaultChecks())
		time.Sleep(time.Minute)
		for _, n := range c.nodes {
			starve(t, n.monitor.Starvation)
		}
		for _, s := range c.sites {
			s.is("hang")
		}
		time.Sleep(time.Minute)
		for i := range c.sites {
			c.want(i, health.Unhealthy)
		}
	})
}
