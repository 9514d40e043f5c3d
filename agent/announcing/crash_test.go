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

func (n *node) announcePlaceholder() *announcing.Lease {
	n.t.Helper()
	a, err := announcing.Parse([]byte(`{"routeId":"shop","instanceId":"placeholder","path":"/shop","starting":true,"startedAt":"1999-01-01T00:01:00Z"}`))
	if err != nil {
		n.t.Fatal(err)
	}
	lease, _, err := n.Announce(n.t.Context(), a, "")
	if err != nil {
		n.t.Fatal(err)
	}
	return lease
}

func TestCrashIsReplacedWhenTheServiceHasAsManyInstancesAgain(t *testing.T) {
	bubble(t, func(t *testing.T, n *node) {
		n.announce("one", "")
		n.announce("two", "").Close()
		n.announcePlaceholder()
		crash := n.crashes[0]
		if crash.Instances != 2 || crash.Replaced(n.store.View()) {
			t.Errorf("beside a placeholder: got %d instances before, replaced: %t", crash.Instances, crash.Replaced(n.store.View()))
		}
		n.announce("three", "")
		if !crash.Replaced(n.store.View()) {
			t.Error("another instance has not replaced it")
		}
	})
}

func TestPlaceholderIsReplacedOnlyByALaterInstance(t *testing.T) {
	const earlier, later = `,"startedAt":"1999-01-01T00:00:00Z"`, `,"startedAt":"1999-01-01T00:02:00Z"`
	bubble(t, func(t *testing.T, n *node) {
		n.announce("one", earlier)
		n.announcePlaceholder().Close()
		if start := n.crashes[0]; !start.Starting || start.Replaced(n.store.View()) {
			t.Errorf("beside an older instance: got %+v, which should be a failed start", start)
		}
		n.announce("two", later)
		if !n.crashes[0].Replaced(n.store.View()) {
			t.Error("a later instance has not replaced it")
		}
	})
}
