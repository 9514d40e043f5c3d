package announcing_test

import (
	"testing"
	"time"

	"grapevine/agent/announcing"
)

func TestOnlyAnEndWithoutADrainIsACrash(t *testing.T) {
	for name, row := range map[string]struct {
		before func(*node, *announcing.Lease)
		want   int
	}{
		"nothing":           {func(*node, *announcing.Lease) {}, 1},
		"a drain":           {func(n *node, l *announcing.Lease) { drain(n.t, l, time.Second) }, 0},
		"a withdrawal":      {func(_ *node, l *announcing.Lease) { l.Withdraw() }, 0},
		"an expired token":  {func(_ *node, l *announcing.Lease) { l.Revoke() }, 0},
		"a new connection":  {func(n *node, _ *announcing.Lease) { n.announce("one", "") }, 0},
		"the agent's stop":  {func(n *node, _ *announcing.Lease) { n.Close() }, 0},
		"it became unready": {func(_ *node, l *announcing.Lease) { l.Beat(announcing.Heartbeat{Unready: new(true)}) }, 0},
	} {
		bubble(t, func(t *testing.T, n *node) {
			lease := n.announce("one", "")
			row.before(n, lease)
			lease.Close()
			if len(n.crashes) != row.want {
				t.Errorf("after %s: got the crashes %+v, want %d", name, n.crashes, row.want)
			}
		})
	}
}

func TestProcessThatReconnectsHasSurvived(t *testing.T) {
	const first, second = `,"startedAt":"1999-01-01T00:00:00.5Z"`, `,"startedAt":"1999-01-01T00:00:01.5Z"`
	for again, want := range map[string]bool{first: true, second: false} {
		bubble(t, func(t *testing.T, n *node) {
			n.announce("one", first).Close()
			n.announce("one", again)
			if got := n.crashes[0].Survived(n.store.View()); got != want {
				t.Errorf("announced again with %s: got %t, want %t", again, got, want)
			}
		})
	}
}
